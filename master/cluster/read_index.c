/*
 * What stands before a read that must be linearizable: a thread reads the head of the log once for
 * all that wait, and lets each through when the index has come that far.
 *
 * read_index_pass → `asking` (with all that came while the last read of the head was under way) →
 * head known → `waiting` → applied: through. Both lists are unordered and walked whole: they hold
 * one entry a request at most, and the limit of connections bounds those.
 *
 * The writer asks, too, though its lease says that nobody else writes: a change whose answer from
 * etcd is still on its way here may have been seen through another master already.
 */
#include "common/base/loop.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    TIMEOUT_MS = 3000, /* of one that waits */
    HEAD_MS = 2000,    /* for a read of the head */
    POLL_MS = 100      /* between looks for those whose patience is over */
};

/* On the loop of who waits; the struct is its own again as soon as this runs. */
static void deliver(void *arg)
{
    struct read_index_wait *wait = arg;
    wait->through(wait->arg, wait->st);
}

/* It must be off both lists: from here on the struct belongs to the message, then to its owner. */
static void finish(struct read_index_wait *wait, enum status st)
{
    wait->st = st;
    wait->message = (struct loop_message){.fn = deliver, .arg = wait};
    loop_post(wait->loop, &wait->message);
}

static void fail_all(struct read_index_wait *list)
{
    while (list) {
        struct read_index_wait *wait = list;
        list = wait->next;
        finish(wait, ST_LAGGING);
    }
}

/* Lets those through that the index has come up to, and those off whose patience is over. With the
 * lock held. */
static void finish_ready(struct cluster *cluster, uint64_t sequence)
{
    uint64_t now = loop_now_ms();
    for (struct read_index_wait **at = &cluster->awaiting_index; *at;) {
        struct read_index_wait *wait = *at;
        if (wait->sequence > sequence && now < wait->until_ms) {
            at = &wait->next;
            continue;
        }
        *at = wait->next;
        finish(wait, wait->sequence <= sequence ? ST_OK : ST_LAGGING);
    }
}

/* On the thread that has applied, for every entry: where nobody waits it costs a lock. */
void read_index_applied(void *arg, uint64_t sequence)
{
    struct cluster *cluster = arg;
    (void)pthread_mutex_lock(&cluster->lock);
    if (cluster->awaiting_index)
        finish_ready(cluster, sequence);
    (void)pthread_mutex_unlock(&cluster->lock);
}

/* The thread is woken by the first only; those that follow are found in the list when it takes
 * it. */
void read_index_pass(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence)
{
    wait->sequence = sequence;
    wait->until_ms = loop_now_ms() + TIMEOUT_MS;
    (void)pthread_mutex_lock(&cluster->lock);
    bool first = !cluster->awaiting_head;
    wait->next = cluster->awaiting_head;
    cluster->awaiting_head = wait;
    (void)pthread_mutex_unlock(&cluster->lock);
    if (first)
        thread_wake(&cluster->threads[READ_INDEX]);
}

/* Puts some to those who wait. They are in the list before the index is asked how far it is, so an
 * entry that is applied in between is noticed by one of the two. */
static void await_index(struct cluster *cluster, struct read_index_wait *list, uint64_t head)
{
    (void)pthread_mutex_lock(&cluster->lock);
    while (list) {
        struct read_index_wait *wait = list;
        list = wait->next;
        if (wait->sequence < head)
            wait->sequence = head;
        wait->next = cluster->awaiting_index;
        cluster->awaiting_index = wait;
    }
    finish_ready(cluster, index_sequence(cluster->master->index));
    (void)pthread_mutex_unlock(&cluster->lock);
}

/* Without a read of the head: who asks knows what it wants to see. But clients may be wrong, so the
 * log is only looked at sooner. */
void read_index_reach(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence)
{
    wait->sequence = sequence;
    wait->until_ms = loop_now_ms() + TIMEOUT_MS;
    wait->next = NULL;
    await_index(cluster, wait, 0);
    thread_wake(&cluster->threads[FOLLOWER]);
}

void read_index_end(struct cluster *cluster)
{
    (void)pthread_mutex_lock(&cluster->lock);
    fail_all(cluster->awaiting_head);
    fail_all(cluster->awaiting_index);
    cluster->awaiting_head = cluster->awaiting_index = NULL;
    (void)pthread_mutex_unlock(&cluster->lock);
}

/* One read at a time. Whoever comes while it is under way may not use its result, which may be
 * older than the request; it waits for the next. */
void *read_index_run(void *arg)
{
    struct cluster *cluster = arg;
    while (!thread_pause(&cluster->threads[READ_INDEX], POLL_MS)) {
        (void)pthread_mutex_lock(&cluster->lock);
        struct read_index_wait *list = cluster->awaiting_head;
        cluster->awaiting_head = NULL;
        (void)pthread_mutex_unlock(&cluster->lock);
        uint64_t head = 0;
        if (list && oplog_head(&cluster->keys, cluster->etcds[READ_INDEX], 0, HEAD_MS, &head)) {
            fail_all(list);
            continue;
        }
        follower_note_head(cluster, head);
        await_index(cluster, list, head);
    }
    return NULL;
}
