/*
 * Keeps the index of one of several masters up to date, by a thread: attach it to the store →
 * fetch, apply, fetch, … → pause where there was nothing, until somebody wants more. Where entries
 * that it needs are gone a checkpoint of another master takes its place.
 *
 * etcd's watch is not used: one that hangs looks like one that has nothing to tell, so a poll would
 * be needed beside it, and the poll alone costs less than either.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/checkpoint/checkpoint_load.h"
#include "common/format/scheme.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    IDLE_MS = 50,      /* between two looks where there was nothing */
    FAILED_MS = 500,   /* after etcd or the disk failed */
    REST_MOST_MS = 50, /* between two pieces of work */
    ASK_MS = 3000,     /* for an answer of etcd */
    TRIES = 5,         /* to publish the store, against others who do */
    MASTERS_MAX = 16,
    URL_MAX = 300
};

struct replica {
    struct cluster *cluster;
    struct etcd *etcd;
    uint64_t began_ms; /* the present piece of work */
};

static bool is_ending(const struct replica *replica)
{
    return thread_is_ending(&replica->cluster->threads[REPLICA]);
}

static void rest(const struct replica *replica, unsigned ms)
{
    (void)thread_pause(&replica->cluster->threads[REPLICA], ms);
}

/* Not ended by a wake-up, which is no reason to fail again. */
static void back_off(const struct replica *replica)
{
    uint64_t until_ms = loop_now_ms() + FAILED_MS;
    for (uint64_t now; !is_ending(replica) && (now = loop_now_ms()) < until_ms;)
        rest(replica, (unsigned)(until_ms - now));
}

/* While an index that was away catches up, whoever writes shall notice little of it, on a machine
 * that they share, and at etcd: so it rests as long as it works. Also what a checkpoint asks
 * between its pieces; true where it is to end. */
static bool take_turns(void *arg)
{
    struct replica *replica = arg;
    uint64_t worked_ms = loop_now_ms() - replica->began_ms;
    if (worked_ms) {
        rest(replica, worked_ms < REST_MOST_MS ? (unsigned)worked_ms : REST_MOST_MS);
        replica->began_ms = loop_now_ms();
    }
    return is_ending(replica);
}

/* --- what others see, and say --- */

/* From the state that the caller has found: REPLICA_REFUSED may have come in between. */
static bool enter(struct cluster *cluster, enum replica_state from, enum replica_state to)
{
    cluster->caught_up = false;
    return atomic_compare_exchange_strong(&cluster->state, &from, to);
}

void replica_want(struct cluster *cluster, uint64_t head)
{
    if (head <= cluster->head)
        return;
    cluster->head = head;
    if (head > index_sequence(cluster->master->index))
        thread_wake(&cluster->threads[REPLICA]);
}

const char *replica_role(struct cluster *cluster)
{
    static const char *const roles[] = {"attaching", "follower", "joining", "joining", "refused"};
    enum replica_state state = cluster->state;
    return cluster_may_write(cluster) ? "writer" : roles[state];
}

static void explain_set_back(struct index *index, uint64_t head)
{
    uint64_t ours = index_sequence(index);
    if (ours < index_recorded(index))
        ours = index_recorded(index);
    log_event(LOG_ERROR, "cluster",
              "event=index-refused error=\"the index is ahead of the log in etcd\" index=%" PRIu64
              " log=%" PRIu64
              " advice=\"was etcd restored from an old backup? Keep this directory: it has changes "
              "that etcd has not. Stop all masters; start the one with the highest index= first, "
              "with another --cluster-prefix, which makes it the store again, then the others with "
              "empty directories\"",
              ours, head);
}

/* Seen at each look, and said once. */
void replica_set_back(struct cluster *cluster, uint64_t head)
{
    if (enter(cluster, REPLICA_GOING, REPLICA_REFUSED))
        explain_set_back(cluster->master->index, head);
}

/* --- attaching --- */

/* The first master publishes its index: what it holds now is the base of the log. ST_CONFLICT:
 * another was faster, or perhaps we were. */
static enum status publish(struct index *index, const struct oplog_keys *keys, struct etcd *etcd)
{
    char id[IDENTITY_SIZE + 1];
    char store[160];
    char head[24];
    bool blank = index_is_blank(index);
    /* Noted first: after a crash between the two it would look like one that went its own way. */
    enum status st = index_note_log(index);
    if (st)
        return st;
    index_id(index, id);
    (void)snprintf(head, sizeof head, "%" PRIu64, index_sequence(index));
    (void)snprintf(store, sizeof store, "{\"id\":\"%s\",\"base\":%s,\"born\":%" PRIu64 "%s}", id,
                   head, index_born_ms(index), blank ? ",\"blank\":true" : "");
    const struct etcd_txn txn = {
        .compares = {{keys->store, ETCD_CREATED, .number = 0},
                     {keys->head, ETCD_CREATED, .number = 0}},
        .puts = {{keys->store, store, 0, 0}, {keys->head, head, 0, 0}},
    };
    st = etcd_txn(etcd, &txn, ASK_MS);
    /* Who was it? The next look at PREFIX/store tells: with our own identity, we were. */
    if (st == ST_OUTCOME_UNKNOWN || (!st && !etcd_last(etcd)->succeeded))
        return ST_CONFLICT;
    if (!st)
        log_event(LOG_INFO, "cluster", "event=store-published id=%s base=%s", id, head);
    return st;
}

/* The one place that says no; the caller decides whether the process ends. */
static enum replica_state refuse(const char *why, const char *advice)
{
    log_event(LOG_ERROR, "cluster", "event=index-refused error=\"%s\" advice=\"%s\"", why, advice);
    return REPLICA_REFUSED;
}

/* From what is certain to what is doubtful: whose it is, whether it has followed without a
 * break, whether etcd has all that it has. */
static enum replica_state compare(struct index *index, const struct json *store, uint64_t head)
{
    const char *id = json_text(json_member(store, "id"));
    char ours[IDENTITY_SIZE + 1];
    index_id(index, ours);
    bool same = id && strcmp(id, ours) == 0;
    /* Nothing can be lost with an index that holds nothing. If the store began with nothing as
     * well, all there ever was is in the log, or was. */
    if (!same && index_is_blank(index)) {
        int64_t born = json_int(json_member(store, "born"), 0);
        bool blank = json_bool(json_member(store, "blank"), false);
        bool adopted = blank && id && index_adopt(index, id, (uint64_t)born) == ST_OK;
        return adopted ? REPLICA_GOING : REPLICA_EMPTY;
    }
    if (!same)
        return refuse("the index is of another store than the one in etcd",
                      "give the right --db, another --cluster-prefix, or an empty directory, which "
                      "is filled from another master");
    if (!index_follows_log(index))
        return refuse("the index was used without --cluster since it followed the log",
                      "move the directory away: an empty one is filled from another master");
    if (index_recorded(index) <= head)
        return REPLICA_GOING;
    explain_set_back(index, head);
    return REPLICA_REFUSED;
}

/* Once more after a conflict, which settles who the store is. */
enum status replica_attach(struct cluster *cluster, struct etcd *etcd, enum replica_state *state)
{
    struct index *index = cluster->master->index;
    const struct oplog_keys *keys = &cluster->keys;
    const struct etcd_range range = {.key = keys->store};
    enum status st = ST_CONFLICT;
    for (unsigned i = 0; i < TRIES && st == ST_CONFLICT; i++) {
        uint64_t head = index_sequence(index);
        st = etcd_range(etcd, &range, ASK_MS);
        const struct etcd_kv *kv = etcd_answer_find(etcd_last(etcd), keys->store);
        if (!st && !kv) {
            *state = REPLICA_GOING;
            st = publish(index, keys, etcd);
        } else if (!st) {
            struct json *store = json_parse(kv->value, kv->value_len, NULL);
            st = oplog_head(keys, etcd, 0, ASK_MS, &head);
            if (!st)
                *state = compare(index, store, head);
            json_free(store);
        }
        cluster->head = head;
    }
    return st == ST_CONFLICT ? ST_UNAVAILABLE : st;
}

/* Also where it was done at the start already: it changes nothing the second time. */
static void attach(struct replica *replica)
{
    struct cluster *cluster = replica->cluster;
    enum replica_state state;
    if (replica_attach(cluster, replica->etcd, &state)) {
        back_off(replica);
        return;
    }
    (void)enter(cluster, REPLICA_ATTACHING, state);
    log_event(LOG_INFO, "follow", "event=%s sequence=%" PRIu64, replica_role(cluster),
              index_sequence(cluster->master->index));
}

/* --- a checkpoint in place of an index that has missed entries --- */

/* Where one can be had; urls[count] is NULL. */
struct sources {
    char text[MASTERS_MAX][URL_MAX];
    const char *urls[MASTERS_MAX + 1];
    size_t count;
};

/* Members of this role, but ourselves. */
static void add_sources(struct sources *sources, const struct cluster *cluster,
                        const struct etcd_answer *members, const char *role)
{
    for (size_t i = 0; i < members->count && sources->count < MASTERS_MAX; i++) {
        const struct etcd_kv *member = &members->kvs[i];
        const char *address = member->key + strlen(cluster->keys.members);
        struct json *json = json_parse(member->value, member->value_len, NULL);
        const char *its = json_text(json_member(json, "role"));
        if (its && strcmp(its, role) == 0 && strcmp(address, cluster->address) != 0) {
            char *text = sources->text[sources->count];
            (void)snprintf(text, URL_MAX, "%s%s", url_scheme(), address);
            sources->urls[sources->count++] = text;
        }
        json_free(json);
    }
}

/* One that waits for a checkpoint itself has none to give. Followers first: who writes has enough
 * to do. */
static enum status find_sources(struct sources *sources, const struct replica *replica)
{
    const struct cluster *cluster = replica->cluster;
    const struct etcd_range range = {.key = cluster->keys.members,
                                     .end = cluster->keys.members_end};
    memset(sources, 0, sizeof *sources);
    enum status st = etcd_range(replica->etcd, &range, ASK_MS);
    if (st)
        return st;
    add_sources(sources, cluster, etcd_last(replica->etcd), "follower");
    add_sources(sources, cluster, etcd_last(replica->etcd), "writer");
    return sources->count ? ST_OK : ST_UNAVAILABLE;
}

static enum status swap(void *arg, const char *path)
{
    return checkpoint_load_swap(path, arg);
}

static bool take_volume(void *arg, const char *name, const char *value)
{
    const struct index_log *log = arg;
    log->volume(log->arg, name, value);
    return true;
}

/* The old index is served to stale readers until the swap, which is one step: a crash before it
 * leaves the old one, and the next start begins anew; a crash after it leaves the new one. A
 * failure is tried again for as long as this process lives. */
static void join(struct replica *replica, enum replica_state state)
{
    struct cluster *cluster = replica->cluster;
    struct index *index = cluster->master->index;
    struct sources sources;
    struct checkpoint_head head;
    struct buf why = BUF_INIT;
    enum status st = find_sources(&sources, replica);
    replica->began_ms = loop_now_ms();
    if (!st)
        st = checkpoint_load_fetch(sources.urls, index_path(index), take_turns, replica, &head,
                                   &why);
    /* Whose index is older than ours is catching up himself. */
    if (!st && head.sequence < index_sequence(index)) {
        buf_addf(&why, "the checkpoint is of %" PRIu64 ", and the index here of %" PRIu64,
                 head.sequence, index_sequence(index));
        st = ST_LAGGING;
    }
    if (!st)
        st = index_replace(index, swap, &why);
    if (!st) {
        log_event(LOG_INFO, "catchup", "event=checkpoint-loaded sequence=%" PRIu64, head.sequence);
        /* Only what the new index has is looked at. A volume that it does not have any more cannot
         * be: volumes are marked as removed, and stay. */
        if (index_scan_volumes(index, take_volume, &cluster->log))
            log_event(LOG_ERROR, "cluster", "event=volumes-not-read");
        (void)enter(cluster, state, REPLICA_GOING);
    } else if (!is_ending(replica)) {
        log_event(LOG_ERROR, "catchup",
                  "event=no-checkpoint status=\"%s\" error=\"%s\" advice=\"trying again; another "
                  "master has to be up\"",
                  status_text(st), buf_text(&why));
        back_off(replica);
    }
    buf_free(&why);
}

/* --- following --- */

/* At the end, as far as that is known. */
static void note_end(struct cluster *cluster)
{
    if (index_sequence(cluster->master->index) >= cluster->head)
        cluster->caught_up = true;
}

/* An entry that our own committer has put into the log, and not applied (its answer was lost,
 * or our disk was full), comes back this way. */
static enum status apply(void *arg, const struct entry *entry, size_t size)
{
    struct cluster *cluster = arg;
    enum status st = index_apply(cluster->master->index, entry);
    if (!st)
        log_gc_count(cluster, entry_last(entry), size);
    return st;
}

/* Nothing came where the log has gone on: entries that we need were deleted, unless etcd was set
 * back, and it has not gone on any more. */
static enum status look_for_gap(struct replica *replica, uint64_t sequence, int64_t revision)
{
    struct cluster *cluster = replica->cluster;
    uint64_t head;
    enum status st = oplog_head(&cluster->keys, replica->etcd, revision, ASK_MS, &head);
    if (st || head > sequence)
        return st ? st : ST_CONFLICT;
    cluster->head = head;
    return ST_OK;
}

/* One round trip, and what follows from it. */
static void fetch(struct replica *replica)
{
    struct cluster *cluster = replica->cluster;
    struct index *index = cluster->master->index;
    size_t count;
    int64_t revision;
    uint64_t sequence = index_sequence(index);
    /* What the nearest etcd has is cheap to ask for, and may be old. */
    bool local = cluster->head <= sequence;
    replica->began_ms = loop_now_ms();
    enum status st = oplog_fetch(&cluster->keys, replica->etcd, sequence + 1, local, apply, cluster,
                                 &count, &revision);
    if (!st && !count && !local)
        st = look_for_gap(replica, sequence, revision);
    if (!st)
        note_end(cluster);
    if (st == ST_CONFLICT) { /* what we have stays for stale reads meanwhile */
        (void)enter(cluster, REPLICA_GOING,
                    index_is_blank(index) ? REPLICA_EMPTY : REPLICA_JOINING);
        log_event(LOG_WARN, "follow",
                  "event=entries-trimmed sequence=%" PRIu64 " doing=\"fetching a checkpoint\"",
                  index_sequence(index));
    } else if (st) {
        back_off(replica);
    } else if (!count) {
        rest(replica, IDLE_MS);
    } else if (count == OPLOG_FETCH) {
        (void)take_turns(replica);
    }
}

/* One thing after the other, until the end. While this master has a term nobody else appends, and
 * the committer applies what it appends itself: there is nothing to fetch. */
void *replica_run(void *arg)
{
    struct cluster *cluster = arg;
    struct replica replica = {.cluster = cluster, .etcd = cluster->etcds[REPLICA]};
    while (!is_ending(&replica)) {
        enum replica_state state = cluster->state;
        if (state == REPLICA_ATTACHING) {
            attach(&replica);
        } else if (state == REPLICA_JOINING || state == REPLICA_EMPTY) {
            join(&replica, state);
        } else if (state == REPLICA_GOING && !index_term(cluster->master->index)) {
            fetch(&replica);
        } else {
            if (state == REPLICA_GOING)
                note_end(cluster);
            rest(&replica, IDLE_MS);
        }
    }
    return NULL;
}
