/*
 * Makes reads linearizable in a master cluster. A thread fetches the head of the log once for all
 * waiting reads, and each read continues when the index has reached that head.
 *
 * read_index_pass() puts a read on the list `awaiting_head`. Once the head is known, the read moves
 * to `awaiting_index`. The lists are unordered and are scanned completely. They stay short,
 * because each request adds at most one read, and the number of connections is limited.
 *
 * There are three ways to learn the head:
 *
 * - A leader with a read lease (election.c) knows that only its own append can be ahead of its
 *   index. It must wait for that append, because a follower can apply a change while the leader is
 *   still waiting for etcd to confirm it. A client that has seen the change on the follower must
 *   see it on the leader too.
 * - A follower asks the leader, which responds with its sequence number after a linearizable read.
 *   That read began after the follower's reads did, so it covers everything that they must see.
 * - If neither works at once, the master asks etcd.
 *
 * A read of one object needs only the last change of its slot (read_slots.h), which the leader
 * knows while it has a read lease. On a follower, such a read starts on the list `awaiting_slot`.
 * A second thread asks the leader about those slots, and the leader responds without waiting. If a
 * slot is just being changed, its read moves to `awaiting_head`, so that it delays no other read.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/idle.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/cluster/member.h"

enum {
    TIMEOUT_MS = 3000,  /* how long a read waits for the index */
    ELECTION_MS = 5000, /* how long a read waits for etcd, which may be electing a leader */
    HEAD_MS = 2000,     /* the timeout for fetching the head from etcd */
    LEADER_MS = 250,    /* how long a read waits for the leader, or for the leader's own append */
    AVOID_MS = 3000,    /* how long the leader is not asked after it has failed to respond */
    PROBE_MS = 1000,    /* the shortest interval between extra probes of etcd's members */
    IDLE_MS = 60000,    /* the pause of a thread that only needs to run when it is woken */
    POLL_MS = 100       /* the interval between checks for reads that have timed out */
};

/* Calls the read's callback on its event loop. From here on, the caller owns the struct again. */
static void deliver(void *arg)
{
    struct read_index_wait *wait = arg;
    wait->done(wait->arg, wait->st);
}

void read_index_finish(struct read_index_wait *wait, enum status st)
{
    wait->st = st;
    wait->message = (struct loop_message){.fn = deliver, .arg = wait};
    loop_post(wait->loop, &wait->message);
}

/* Makes a read wait for the next head that is fetched. The lock must be held. */
static void await_head(struct cluster *cluster, struct read_index_wait *wait, uint64_t until_ms)
{
    wait->sequence = wait->requested;
    wait->leased = false;
    wait->until_ms = until_ms;
    wait->next = cluster->awaiting_head;
    cluster->awaiting_head = wait;
}

static void fail_all(struct read_index_wait *list)
{
    while (list) {
        struct read_index_wait *wait = list;
        list = wait->next;
        read_index_finish(wait, ST_LAGGING);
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
        if (wait->leased && wait->sequence > sequence) /* the append has stalled or failed */
            await_head(cluster, wait, now + ELECTION_MS);
        else
            read_index_finish(wait, wait->sequence <= sequence ? ST_OK : ST_LAGGING);
    }
}

/* This runs for every entry, on the thread that applied it. If no read is waiting, it costs only a
 * lock. */
void read_index_applied(void *arg, uint64_t sequence)
{
    struct cluster *cluster = arg;
    SCOPED_LOCK(&cluster->lock);
    if (cluster->awaiting_index)
        finish_ready(cluster, sequence);
}

/* The lock must be held. */
static bool has_waiting_reads(const struct cluster *cluster)
{
    return cluster->awaiting_head || cluster->awaiting_index;
}

/* Makes the reads in `list` wait until the index has reached `head`. They are added before the
 * index's sequence number is read, so an entry that is applied concurrently is noticed either here
 * or in read_index_applied(). */
static void await_index(struct cluster *cluster, struct read_index_wait *list, uint64_t head)
{
    uint64_t now = loop_now_ms();
    (void)pthread_mutex_lock(&cluster->lock);
    while (list) {
        struct read_index_wait *wait = list;
        list = wait->next;
        if (wait->sequence < head)
            wait->sequence = head;
        wait->until_ms = now + (wait->leased ? LEADER_MS : TIMEOUT_MS);
        wait->next = cluster->awaiting_index;
        cluster->awaiting_index = wait;
    }

    finish_ready(cluster, index_sequence(cluster->master->index));
    bool wakes = cluster->read_index_sleeps && has_waiting_reads(cluster);
    (void)pthread_mutex_unlock(&cluster->lock);
    if (wakes)
        thread_wake(&cluster->threads[READ_INDEX]);
}

/* Returns the sequence number that a read must see. This master must have a read lease. `proposed`
 * alone is not the end of the log, because an earlier term's append may fail late and lower it. */
static uint64_t needed_by(struct cluster *cluster, unsigned slot)
{
    uint64_t proposed = cluster->proposed, applied = index_sequence(cluster->master->index);
    return read_slots_needed(&cluster->slots, slot, proposed > applied ? proposed : applied);
}

bool read_index_is_current(struct cluster *cluster, unsigned slot)
{
    if (!election_has_read_lease(cluster))
        return false;
    uint64_t needed = needed_by(cluster, slot);
    return needed <= index_sequence(cluster->master->index);
}

/* Adds a read to the list of the thread that will ask on its behalf. Only the first read on the
 * list wakes the thread, which then takes the entire list. */
static void enqueue(struct cluster *cluster, struct read_index_wait *wait,
                    enum cluster_thread thread)
{
    struct read_index_wait **list =
        thread == SLOT_READS ? &cluster->awaiting_slot : &cluster->awaiting_head;
    (void)pthread_mutex_lock(&cluster->lock);
    bool first = !*list;
    wait->next = *list;
    *list = wait;
    (void)pthread_mutex_unlock(&cluster->lock);
    if (first)
        thread_wake(&cluster->threads[thread]);
}

static struct read_index_wait *take_all(struct cluster *cluster, struct read_index_wait **list)
{
    SCOPED_LOCK(&cluster->lock);
    struct read_index_wait *taken = *list;
    *list = NULL;
    return taken;
}

/* If the index lacks `sequence`, the read asks for the head, which makes the follower catch up. */
void read_index_pass(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence)
{
    wait->sequence = wait->requested = sequence;
    wait->next = NULL;
    wait->leased = election_has_read_lease(cluster);
    if (wait->leased) {
        await_index(cluster, wait, needed_by(cluster, wait->slot));
        return;
    }

    bool by_slot = wait->slot != READ_SLOT_STORE && !cluster_may_write(cluster) &&
                   sequence <= index_sequence(cluster->master->index);
    wait->until_ms = loop_now_ms() + ELECTION_MS;
    enqueue(cluster, wait, by_slot ? SLOT_READS : READ_INDEX);
}

/* The head is not fetched, because the client has named the sequence number that it needs. That
 * number may be wrong, so it is not recorded as the head. This function just wakes the follower
 * thread, so that it checks for new entries at once. */
void read_index_reach(struct cluster *cluster, struct read_index_wait *wait, uint64_t sequence)
{
    wait->sequence = sequence;
    wait->leased = false;
    wait->next = NULL;
    await_index(cluster, wait, 0);
    thread_wake(&cluster->threads[FOLLOWER]);
}

void read_index_end(struct cluster *cluster)
{
    SCOPED_LOCK(&cluster->lock);
    fail_all(cluster->awaiting_slot);
    fail_all(cluster->awaiting_head);
    fail_all(cluster->awaiting_index);
    cluster->awaiting_slot = cluster->awaiting_head = cluster->awaiting_index = NULL;
}

/* The lease shows that the response comes from the leader of this log, and not from another master
 * that now has its address. */
const char *read_index_describe(struct cluster *cluster, char text[HEAD_TEXT])
{
    (void)snprintf(text, HEAD_TEXT, "%" PRId64 " %" PRIu64, (int64_t)cluster->lease,
                   index_sequence(cluster->master->index));
    return text;
}

bool read_index_describe_slots(struct cluster *cluster, const char *list, struct buf *out)
{
    uint64_t numbers[READ_SLOTS_ASKED];
    size_t count = read_slots_parse_request(list, numbers);
    if (!count || !election_has_read_lease(cluster))
        return false;

    for (size_t i = 0; i < count; i++) {
        uint64_t needed = needed_by(cluster, (unsigned)numbers[i]);
        numbers[i] = needed <= index_sequence(cluster->master->index) ? needed : READ_SLOT_BUSY;
    }

    buf_addf(out, "%" PRId64 " ", (int64_t)cluster->lease);
    read_slots_write(out, numbers, count);
    return true;
}

/* Asks the leader for `count` sequence numbers, and returns true if it has sent them. After a
 * failure, this returns false without asking for AVOID_MS. A release before read leases responds
 * without any numbers, and one before slots responds with the head. */
static bool ask_leader(struct cluster *cluster, struct http_fetcher *fetcher, const char *path,
                       size_t count, uint64_t needed[READ_SLOTS_ASKED])
{
    char leader[CLUSTER_ADDRESS_MAX], expected[HEAD_TEXT];
    int64_t lease = cluster->leader_lease;
    if (!lease || loop_now_ms() < cluster->avoids_leader_ms || !cluster_leader(cluster, leader))
        return false;

    size_t len = (size_t)snprintf(expected, sizeof expected, "%" PRId64 " ", lease);
    int status = handover_ask(fetcher, leader, path, LEADER_MS);
    const char *text = status == 200 ? http_fetch_header(fetcher, HEADER_LOG_HEAD) : NULL;
    if (text && !strncmp(text, expected, len) &&
        read_slots_parse_response(text + len, count, needed))
        return true;

    cluster->avoids_leader_ms = loop_now_ms() + AVOID_MS;
    return false;
}

/* Asks the leader about the slots of the first reads in `list`, and returns how many of these reads
 * have a number in `needed`. */
static size_t ask_for_slots(struct cluster *cluster, const struct read_index_wait *list,
                            uint64_t needed[READ_SLOTS_ASKED])
{
    SCOPED_BUF path = {};
    uint64_t slots[READ_SLOTS_ASKED];
    size_t count = 0;
    for (; list && count < READ_SLOTS_ASKED; list = list->next)
        slots[count++] = list->slot;

    buf_adds(&path, ROUTE_HEALTH "?" HEAD_PARAMETER "=");
    read_slots_write(&path, slots, count);

    bool responded = ask_leader(cluster, cluster->slots_fetcher, path.data, count, needed);
    return responded ? count : 0;
}

/* Lets each read in `list` wait for its slot's last change, or else for the head. */
static void pass_by_slots(struct cluster *cluster, struct read_index_wait *list)
{
    uint64_t needed[READ_SLOTS_ASKED], highest = 0;
    struct read_index_wait *known = NULL;
    size_t count = ask_for_slots(cluster, list, needed);

    for (size_t i = 0; list; i++) {
        struct read_index_wait *wait = list;
        list = wait->next;
        if (i >= count || needed[i] == READ_SLOT_BUSY) {
            enqueue(cluster, wait, READ_INDEX);
            continue;
        }

        if (wait->sequence < needed[i])
            wait->sequence = needed[i];
        if (highest < needed[i])
            highest = needed[i];
        wait->next = known;
        known = wait;
    }

    follower_note_head(cluster, highest);
    await_index(cluster, known, 0);
}

void *slot_reads_run(void *arg)
{
    struct cluster *cluster = arg;
    while (!thread_pause(&cluster->threads[SLOT_READS], IDLE_MS)) {
        struct read_index_wait *list = take_all(cluster, &cluster->awaiting_slot);
        if (list)
            pass_by_slots(cluster, list);
    }
    return NULL;
}

/* Gets the head of the log from the leader. Returns false if the caller must ask etcd instead. */
static bool ask_for_head(struct cluster *cluster, uint64_t *head)
{
    uint64_t needed[READ_SLOTS_ASKED];
    if (!ask_leader(cluster, cluster->head_fetcher, ROUTE_HEALTH "?" HEAD_PARAMETER, 1, needed))
        return false;
    if (needed[0] == READ_SLOT_BUSY)
        return false;

    *head = needed[0];
    return true;
}

/* Reads the head of the log from etcd. It first wakes the probes of etcd's members, because if the
 * leader has failed, its machine's member has probably failed too. */
static enum status ask_etcd(struct cluster *cluster, uint64_t *probed_ms, uint64_t *head)
{
    if (loop_now_ms() - *probed_ms >= PROBE_MS) {
        *probed_ms = loop_now_ms();
        etcd_health_wake(cluster);
    }
    return oplog_head(&cluster->keys, cluster->etcds[READ_INDEX], 0, HEAD_MS, head);
}

/* Lets the reads in `list` wait for the next attempt, after etcd has failed to respond. If it has
 * been failing for longer than an election takes, they fail at once. */
static void retry(struct cluster *cluster, struct read_index_wait *list)
{
    uint64_t polled_ms = cluster->polled_ms, now = loop_now_ms();
    SCOPED_LOCK(&cluster->lock);
    while (list) {
        struct read_index_wait *wait = list;
        list = wait->next;
        if (now < wait->until_ms && now < polled_ms + ELECTION_MS)
            await_head(cluster, wait, wait->until_ms);
        else
            read_index_finish(wait, ST_LAGGING);
    }
}

/* Returns the thread's next pause, and records whether a new read must wake it. A busy master polls
 * even if no read is waiting, so that its reads need not wake the thread. */
static unsigned plan_pause(struct cluster *cluster)
{
    SCOPED_LOCK(&cluster->lock);
    bool sleeps = idle_now() && !has_waiting_reads(cluster);
    cluster->read_index_sleeps = sleeps;
    return sleeps ? IDLE_MS : POLL_MS;
}

/* The thread fetches one head at a time. A read that arrives during a fetch waits for the next one,
 * because the current result may be older than the read. */
void *read_index_run(void *arg)
{
    struct cluster *cluster = arg;
    uint64_t probed_ms = 0;
    while (!thread_pause(&cluster->threads[READ_INDEX], plan_pause(cluster))) {
        cluster->read_index_sleeps = false;
        struct read_index_wait *list = take_all(cluster, &cluster->awaiting_head);

        uint64_t head = 0;
        enum status st = ST_OK;
        if (list) {
            if (!ask_for_head(cluster, &head))
                st = ask_etcd(cluster, &probed_ms, &head);
        }

        if (st == ST_UNAVAILABLE)
            retry(cluster, list);
        else if (st)
            fail_all(list);
        else
            follower_note_head(cluster, head);

        /* This also expires the reads that have timed out. */
        await_index(cluster, st ? NULL : list, head);
    }
    return NULL;
}
