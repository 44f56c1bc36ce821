/*
 * Makes reads linearizable in a master cluster. A thread fetches the head of the log once for all
 * waiting reads, and each read continues when the index has reached that head.
 *
 * read_index_pass() puts a read on the list `awaiting_head`. Once the head is known, the read moves
 * to `awaiting_index`. Both lists are unordered and are scanned completely. They stay short,
 * because each request adds at most one read, and the number of connections is limited.
 *
 * Reads on the leader wait too, although no other master can write. The reason is that a follower
 * can apply a change while the leader is still waiting for etcd to confirm it. A client that has
 * seen the change on the follower must see it on the leader too.
 */
#include "common/base/loop.h"
#include "master/cluster/member.h"

enum {
    TIMEOUT_MS = 3000, /* how long a read waits */
    HEAD_MS = 2000,    /* the timeout for fetching the head */
    POLL_MS = 100      /* the interval between checks for reads that have timed out */
};

/* Calls the read's callback on its event loop. From here on, the caller owns the struct again. */
static void deliver(void *arg)
{
    struct read_index_wait *wait = arg;
    wait->done(wait->arg, wait->st);
}

/* Posts the result to the read's event loop. The read must be on neither list, and must not be
 * touched afterwards. */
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

/* Finishes the reads whose sequence number the index has reached, and fails those that have timed
 * out. The lock must be held. */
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

/* This runs for every entry, on the thread that applied it. If no read is waiting, it costs only a
 * lock. */
void read_index_applied(void *arg, uint64_t sequence)
{
    struct cluster *cluster = arg;
    (void)pthread_mutex_lock(&cluster->lock);
    if (cluster->awaiting_index)
        finish_ready(cluster, sequence);
    (void)pthread_mutex_unlock(&cluster->lock);
}

/* Only the first read on the list wakes the thread, which then takes the entire list. */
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

/* Makes the reads in `list` wait until the index has reached `head`. They are added before the
 * index's sequence number is read, so an entry that is applied concurrently is noticed either here
 * or in read_index_applied(). */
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

/* The head is not fetched, because the client has named the sequence number that it needs. That
 * number may be wrong, so it is not recorded as the head. This function just wakes the follower
 * thread, so that it checks for new entries at once. */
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

/* The thread fetches one head at a time. A read that arrives during a fetch waits for the next one,
 * because the current result may be older than the read. */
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
            list = NULL;
            head = 0;
        }
        follower_note_head(cluster, head);
        await_index(cluster, list, head); /* This also expires the reads that have timed out. */
    }
    return NULL;
}
