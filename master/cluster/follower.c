/*
 * The follower thread keeps this master's index up to date with the log in etcd. It first attaches
 * the index, which means checking that the index belongs to the log. It then fetches and applies
 * entries, and pauses when there are none. If entries that it needs have been deleted from the log,
 * it replaces the index with a checkpoint, which is a copy of another master's index.
 *
 * The thread polls instead of using etcd's watch. A watch that hangs looks the same as one that has
 * no events, so polling would be needed anyway, and polling alone is cheaper.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/checkpoint/checkpoint_load.h"
#include "common/format/network/scheme.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"
#include "master/cluster/positions.h"
#include "master/index/lineage.h"

enum {
    IDLE_MS = 50,      /* the pause once the index has caught up, with --stale-reads */
    BATCH_MS = 150,    /* the same without that option, because a read then wakes the thread */
    BUSY_MS = 2000,    /* how long after the last entry BATCH_MS applies */
    QUIET_MS = 10000,  /* the pause after that; a new head ends it */
    FAILED_MS = 500,   /* the pause after a failure of etcd or the disk */
    PAUSE_MAX_MS = 50, /* the longest pause while catching up */
    REQUEST_MS = 3000, /* the timeout for a request to etcd */
    TRIES = 5,         /* attempts to attach while other masters race to create the log */
    MASTERS_MAX = 16,
    URL_MAX = 300
};

struct follower {
    struct cluster *cluster;
    struct etcd *etcd;
    uint64_t began_ms;   /* when the current piece of work began */
    uint64_t fetched_ms; /* when the last entry arrived */
    bool awaits_source;  /* true if the last search found no master that has a checkpoint */
};

static bool is_ending(const struct follower *follower)
{
    return thread_is_stopping(&follower->cluster->threads[FOLLOWER]);
}

static void pause_for(const struct follower *follower, unsigned ms)
{
    (void)thread_pause(&follower->cluster->threads[FOLLOWER], ms);
}

/* Pauses after a failure. Wake-ups are ignored, because an early retry would only fail again. */
static void back_off(const struct follower *follower)
{
    uint64_t until_ms = loop_now_ms() + FAILED_MS;
    while (!is_ending(follower)) {
        uint64_t now = loop_now_ms();
        if (now >= until_ms)
            break;
        pause_for(follower, (unsigned)(until_ms - now));
    }
}

/* Pauses for as long as the last piece of work took, up to PAUSE_MAX_MS. This keeps a follower that
 * is catching up from slowing down etcd, or a leader on the same machine. It is also called between
 * the pieces of a checkpoint. Returns true if the thread must stop. */
static bool throttle(void *arg)
{
    struct follower *follower = arg;
    uint64_t worked_ms = loop_now_ms() - follower->began_ms;
    if (worked_ms) {
        pause_for(follower, worked_ms < PAUSE_MAX_MS ? (unsigned)worked_ms : PAUSE_MAX_MS);
        follower->began_ms = loop_now_ms();
    }
    return is_ending(follower);
}

/* --- state shared with other threads --- */

/* Changes the state only if it is still `from`, because another thread may have set
 * FOLLOWER_REFUSED. Returns true if the state was changed. */
static bool change_state(struct cluster *cluster, enum follower_state from, enum follower_state to)
{
    cluster->caught_up = false;
    return atomic_compare_exchange_strong(&cluster->state, &from, to);
}

void follower_note_head(struct cluster *cluster, uint64_t head)
{
    if (head > cluster->head)
        cluster->head = head;
    if (head > index_sequence(cluster->master->index))
        thread_wake(&cluster->threads[FOLLOWER]);
}

enum cluster_role follower_role(struct cluster *cluster)
{
    static const enum cluster_role roles[] = {[FOLLOWER_ATTACHING] = CLUSTER_ROLE_ATTACHING,
                                              [FOLLOWER_ACTIVE] = CLUSTER_ROLE_FOLLOWER,
                                              [FOLLOWER_JOINING] = CLUSTER_ROLE_JOINING,
                                              [FOLLOWER_EMPTY] = CLUSTER_ROLE_JOINING,
                                              [FOLLOWER_REFUSED] = CLUSTER_ROLE_REFUSED};
    enum follower_state state = cluster->state;
    return cluster_may_write(cluster) || election_is_parked(cluster) ? CLUSTER_ROLE_LEADER
                                                                     : roles[state];
}

/* Logs that the index is refused because it is ahead of the log, which ends at `head`. */
static void log_rollback(const struct cluster *cluster, uint64_t head)
{
    struct index *index = cluster->master->index;
    uint64_t ours = index_sequence(index);
    if (ours < index_recorded(index))
        ours = index_recorded(index);

    const char *remedy =
        cluster->config->cluster_maintain
            ? "Continue from the master with the highest index= value; " ETCD_MANAGED_ADVICE
            : "Stop all masters. Start the one with the highest index= value with a new "
              "--cluster-prefix, which starts a new log. Then start the others with empty "
              "directories";
    log_event(
        LOG_ERROR, "cluster",
        "event=index-refused error=\"the index is ahead of the log in etcd\" index=%" PRIu64
        " log=%" PRIu64 " advice=\"was etcd restored from an old backup? Keep this "
        "directory: it has changes that etcd lacks. If other masters accept writes, the store has "
        "gone on without those changes, so move the directory away and restart this master. "
        "If none does: %s\"",
        ours, head, remedy);
}

/* Every poll detects the rollback again, but it is logged only once. */
void follower_note_rollback(struct cluster *cluster, uint64_t head)
{
    if (change_state(cluster, FOLLOWER_ACTIVE, FOLLOWER_REFUSED))
        log_rollback(cluster, head);
}

/* --- attaching --- */

/* Creates the log, with the current contents of the index as its base. Only the first master of a
 * store does this. Returns ST_CONFLICT if another master was faster, or if the outcome is
 * unknown. */
static enum status publish(struct index *index, const struct oplog_keys *keys, struct etcd *etcd)
{
    char id[IDENTITY_SIZE + 1];
    SCOPED_BUF store = {};
    char head[24];
    bool blank = index_is_blank(index);

    /* Before creating the log, record in the index that it follows a log. In the other order, a
     * crash between the two steps would leave an index that seems to have been used without the
     * cluster, and check_index() would refuse it. */
    enum status st = index_note_log(index);
    if (st)
        return st;

    index_id(index, id);
    uint64_t base = index_sequence(index);
    (void)snprintf(head, sizeof head, "%" PRIu64, base);
    json_begin(&store);
    json_put_text(&store, "id", id);
    json_put_uint(&store, "base", base);
    json_put_uint(&store, "born", index_created_ms(index));
    if (blank)
        json_put_bool(&store, "blank", true);
    json_close_object(&store);

    const struct etcd_txn txn = {
        .compares = {{keys->store, ETCD_CREATED, .number = 0},
                     {keys->head, ETCD_CREATED, .number = 0}},
        .puts = {{keys->store, buf_text(&store), 0, 0}, {keys->head, head, 0, 0}},
    };
    st = etcd_txn(etcd, &txn, REQUEST_MS);

    /* After ST_CONFLICT, the caller reads PREFIX/store again. If that key has this index's ID, this
     * master did create the log. */
    if (st == ST_OUTCOME_UNKNOWN || (!st && !etcd_last(etcd)->succeeded))
        return ST_CONFLICT;
    if (!st)
        log_event(LOG_INFO, "cluster", "event=store-published id=%s base=%s", id, head);
    return st;
}

/* Logs why the index is refused. The caller decides whether the process exits. */
static enum follower_state refuse(const char *why, const char *advice)
{
    log_event(LOG_ERROR, "cluster", "event=index-refused error=\"%s\" advice=\"%s\"", why, advice);
    return FOLLOWER_REFUSED;
}

static bool is_same_store(struct index *index, const struct json *store)
{
    const char *id = json_text(json_member(store, "id"));
    char ours[IDENTITY_SIZE + 1];
    index_id(index, ours);
    return id && strcmp(id, ours) == 0;
}

/* Compares the index with the log, and returns the follower's new state. The index must belong to
 * this store, must have followed the log without interruption, and must not be ahead of the log. */
static enum follower_state check_index(const struct cluster *cluster, const struct json *store,
                                       uint64_t head)
{
    struct index *index = cluster->master->index;
    const char *id = json_text(json_member(store, "id"));
    bool same = is_same_store(index, store);

    /* An empty index can be replaced without loss. If the store also began with an empty index, the
     * log describes its entire history, so this index can adopt the store's ID and follow the log
     * from the start. */
    if (!same && index_is_blank(index)) {
        int64_t born = json_int(json_member(store, "born"), 0);
        bool blank = json_bool(json_member(store, "blank"), false);
        if (!blank || !id)
            return FOLLOWER_EMPTY;
        return index_adopt(index, id, (uint64_t)born) == ST_OK ? FOLLOWER_ACTIVE : FOLLOWER_EMPTY;
    }

    if (!same)
        return refuse(
            "the index belongs to another store, not the one in etcd",
            cluster->config->cluster_maintain
                ? "check that every machine has its disks mounted. Only if this index is the wrong "
                  "one, move the directory away; an empty one will be filled from another master"
                : "correct --db or --cluster-prefix, or use an empty directory, which will be "
                  "filled from another master");
    if (!index_follows_log(index))
        return refuse("the index was used without --cluster after it last followed the log",
                      "move the directory away; an empty one will be filled from another master");

    if (index_recorded(index) <= head)
        return FOLLOWER_ACTIVE;
    log_rollback(cluster, head);
    return FOLLOWER_REFUSED;
}

/* Sets *state to FOLLOWER_REFUSED if the last entry that the index has applied differs from the one
 * in the log. Sequence numbers do not show that: after etcd was rolled back, the other masters use
 * the same numbers for other changes. The log normally still has the entry, because it is kept from
 * this master's last published position, which the rollback took back too.
 *
 * The result is ST_OK even if the index is refused, or if the entry is gone or corrupt. An error
 * means that etcd could not be read. */
static enum status check_history(struct cluster *cluster, struct etcd *etcd,
                                 enum follower_state *state)
{
    struct entry_mark ours;
    struct entry logged;
    if (!lineage_last_entry(cluster->master->index, &ours))
        return ST_OK;

    enum status st = oplog_find(&cluster->keys, etcd, ours.first, &logged);
    if (st == ST_CONFLICT || (!st && lineage_mark(&logged).hash != ours.hash))
        *state =
            refuse("the index has changes that the log in etcd lacks, and the store has gone "
                   "on without them",
                   "was etcd restored from an old backup? Move the directory away and keep it; "
                   "an empty one will be filled from another master. Repeat any revocations "
                   "of access keys and any deletions that were lost");
    return st == ST_CONFLICT || st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

/* Lists the other masters whose positions show a refused release, in CLUSTER_ADDRESS_MAX bytes
 * each. They may be offline. */
static enum status list_old_masters(const struct cluster *cluster, struct etcd *etcd,
                                    struct buf *addresses)
{
    const struct etcd_range range = {.key = cluster->keys.positions,
                                     .end = cluster->keys.positions_end};
    enum status st = etcd_range(etcd, &range, REQUEST_MS);
    if (st)
        return st;

    const struct etcd_response *positions = etcd_last(etcd);
    for (size_t i = 0; i < positions->count; i++) {
        const struct etcd_kv *kv = &positions->kvs[i];
        char address[CLUSTER_ADDRESS_MAX] = "";
        (void)snprintf(address, sizeof address, "%s", kv->key + strlen(range.key));
        if (position_release(kv->value) == RELEASE_REFUSED &&
            strcmp(address, cluster->address) != 0)
            buf_add(addresses, address, sizeof address);
    }
    return ST_OK;
}

/* Returns ST_UNAVAILABLE while a master of a refused release is running. This master waits instead
 * of exiting, because the member key of a stopped master remains until its lease has expired. */
static enum status check_releases(struct cluster *cluster, struct etcd *etcd)
{
    SCOPED_BUF addresses = {};
    enum status st = list_old_masters(cluster, etcd, &addresses);
    if (st)
        return st;

    for (size_t at = 0; at < addresses.len; at += CLUSTER_ADDRESS_MAX) {
        const char *address = addresses.data + at;
        char member[OPLOG_KEY_MAX];
        (void)snprintf(member, sizeof member, "%.220s%.280s", cluster->keys.members, address);
        st = etcd_range(etcd, &(struct etcd_range){.key = member}, REQUEST_MS);
        if (st)
            return st;
        if (!etcd_last(etcd)->count)
            continue;

        bool was_waiting = atomic_exchange(&cluster->awaits_upgrade, true);
        if (!was_waiting)
            log_event(
                LOG_WARN, "cluster",
                "event=waiting-for-upgrade error=\"the master %s " RELEASE_REFUSAL
                ", or has only just stopped\" advice=\"if it is running, " RELEASE_UPGRADE_STEP
                "\"",
                address);
        return ST_UNAVAILABLE;
    }

    cluster->awaits_upgrade = false;
    return ST_OK;
}

/* ST_CONFLICT means that another master may have created the log first. The next attempt then finds
 * PREFIX/store, and compares the index with it.
 *
 * Under `larder server`, a second store with the same secret may run its etcd at the other
 * machines' addresses. Only the first endpoint, which is on this machine, can therefore show that a
 * log is gone or belongs to another store. A master stays with the etcd cluster in which it has
 * found its log, beginning with the very next request. */
enum status follower_attach(struct cluster *cluster, struct etcd *etcd, enum follower_state *state)
{
    struct index *index = cluster->master->index;
    const struct oplog_keys *keys = &cluster->keys;
    const struct etcd_range range = {.key = keys->store};
    bool is_managed = cluster->config->cluster_maintain;

    enum status st = ST_CONFLICT;
    for (unsigned i = 0; i < TRIES && st == ST_CONFLICT; i++) {
        uint64_t head = index_sequence(index);
        st = etcd_range(etcd, &range, REQUEST_MS);
        const struct etcd_kv *kv = etcd_response_find(etcd_last(etcd), keys->store);
        SCOPED_JSON *store = !st && kv ? json_parse(kv->value, kv->value_len, NULL) : NULL;

        if (!st && !kv && cluster->config->cluster_join) {
            /* There is no log yet, and another master must create it. */
            if (!atomic_exchange(&cluster->awaits_log, true))
                log_event(LOG_INFO, "cluster",
                          "event=waiting-for-log advice=\"start the master that has the index%s\"",
                          cluster->config->cluster_maintain ? "" : ", without --cluster-join");
            st = ST_UNAVAILABLE;
        } else if (!st && is_managed && index_follows_log(index) && etcd_selected(etcd) &&
                   !is_same_store(index, store)) {
            /*
             * Another machine's member does not have this store's log, so ask this machine's
             * member.
             */
            etcd_select(etcd, 0);
            st = ST_UNAVAILABLE;
        } else if (!st && !kv) {
            /* There is no log yet, so this master creates it. */
            *state = FOLLOWER_ACTIVE;
            st = publish(index, keys, etcd);
            if (!st && is_managed)
                etcd_pin_cluster(etcd);
        } else if (!st) {
            if (is_managed)
                etcd_pin_cluster(etcd);
            st = check_releases(cluster, etcd);
            if (!st)
                st = oplog_head(keys, etcd, 0, REQUEST_MS, &head);
            if (!st)
                *state = check_index(cluster, store, head);
            if (!st && *state == FOLLOWER_ACTIVE)
                st = check_history(cluster, etcd, state);
        }

        cluster->head = head;
    }
    return st == ST_CONFLICT ? ST_UNAVAILABLE : st;
}

/* Attaches the index. cluster_start() may already have done so, but attaching twice is harmless. */
static void attach(struct follower *follower)
{
    struct cluster *cluster = follower->cluster;
    enum follower_state state;
    if (follower_attach(cluster, follower->etcd, &state)) {
        back_off(follower);
        return;
    }

    (void)change_state(cluster, FOLLOWER_ATTACHING, state);
    cluster->awaits_log = false;
    log_event(LOG_INFO, "follow", "event=%s sequence=%" PRIu64,
              cluster_role_name(follower_role(cluster)), index_sequence(cluster->master->index));
}

/* --- replacing an index that has missed entries --- */

/* The masters from which a checkpoint can be fetched. urls[count] is NULL. */
struct sources {
    char text[MASTERS_MAX][URL_MAX];
    const char *urls[MASTERS_MAX + 1];
    size_t count;
};

/* Adds the other masters that have this role. */
static void add_sources(struct sources *sources, const struct cluster *cluster,
                        const struct etcd_response *members, enum cluster_role role)
{
    for (size_t i = 0; i < members->count && sources->count < MASTERS_MAX; i++) {
        const struct etcd_kv *member = &members->kvs[i];
        const char *address = member->key + strlen(cluster->keys.members);
        SCOPED_JSON *json = json_parse(member->value, member->value_len, NULL);
        if (cluster_role_read(json) == role && strcmp(address, cluster->address) != 0) {
            char *text = sources->text[sources->count];
            (void)snprintf(text, URL_MAX, "%s%s", url_scheme(), address);
            sources->urls[sources->count++] = text;
        }
    }
}

/* Lists the masters that can provide a checkpoint, which excludes those that are waiting for one
 * themselves. Followers come first, to spare the leader. */
static enum status find_sources(struct sources *sources, const struct follower *follower)
{
    const struct cluster *cluster = follower->cluster;
    const struct etcd_range range = {.key = cluster->keys.members,
                                     .end = cluster->keys.members_end};
    memset(sources, 0, sizeof *sources);
    enum status st = etcd_range(follower->etcd, &range, REQUEST_MS);
    if (st)
        return st;
    add_sources(sources, cluster, etcd_last(follower->etcd), CLUSTER_ROLE_FOLLOWER);
    add_sources(sources, cluster, etcd_last(follower->etcd), CLUSTER_ROLE_LEADER);
    return ST_OK;
}

/* Pauses until another master may be able to provide a checkpoint. Masters that start together may
 * not have published themselves yet, so the wait is not logged as an error. */
static void await_source(struct follower *follower)
{
    if (!follower->awaits_source)
        log_event(LOG_INFO, "catchup",
                  "event=waiting-for-checkpoint reason=\"no other master with the index is "
                  "running yet\"");
    follower->awaits_source = true;
    back_off(follower);
}

/* The callback of index_replace(), which puts the fetched checkpoint in the place of the index. */
static enum status swap(void *arg, const char *path)
{
    return checkpoint_load_swap(path, arg);
}

static bool load_volume(void *arg, const char *name, const char *value)
{
    const struct index_log *log = arg;
    log->volume(log->arg, name, value);
    return true;
}

/* Replaces the index with a checkpoint from another master. Stale reads use the old index until the
 * swap, which is atomic. A crash before the swap leaves the old index, and the next run starts
 * over. After a failure, the thread retries indefinitely. */
static void load_checkpoint(struct follower *follower, enum follower_state state)
{
    struct cluster *cluster = follower->cluster;
    struct index *index = cluster->master->index;
    struct sources sources;
    struct checkpoint_header head;
    SCOPED_BUF why = {};
    enum status st = find_sources(&sources, follower);
    if (!st && !sources.count) {
        await_source(follower);
        return;
    }

    follower->awaits_source = false;
    follower->began_ms = loop_now_ms();
    if (st)
        buf_adds(&why, etcd_last(follower->etcd)->message);
    else
        st =
            checkpoint_load_fetch(sources.urls, index_path(index), throttle, follower, &head, &why);

    /* Reject a checkpoint that is older than this index. The master that sent it is still catching
     * up itself. */
    if (!st && head.sequence < index_sequence(index)) {
        buf_addf(&why,
                 "the checkpoint is at sequence %" PRIu64 ", but this index is already at %" PRIu64,
                 head.sequence, index_sequence(index));
        st = ST_LAGGING;
    }

    if (!st)
        st = index_replace(index, swap, &why);
    if (!st) {
        log_event(LOG_INFO, "catchup", "event=checkpoint-loaded sequence=%" PRIu64, head.sequence);
        /* Load the volumes of the new index. None has to be dropped, because a removed volume keeps
         * its entry and is only marked as removed. */
        if (index_scan_volumes(index, load_volume, &cluster->log))
            log_event(LOG_ERROR, "cluster", "event=volumes-not-read");
        (void)change_state(cluster, state, FOLLOWER_ACTIVE);
    } else if (!is_ending(follower)) {
        log_event(LOG_ERROR, "catchup",
                  "event=no-checkpoint error=\"%s\" advice=\"retrying; make sure "
                  "that another master is running\"",
                  why.len ? buf_text(&why) : status_text(st));
        back_off(follower);
    }
}

/* --- following --- */

/* Records that the follower has caught up, if the index has reached the last known head. */
static void note_caught_up(struct cluster *cluster)
{
    if (index_sequence(cluster->master->index) >= cluster->head)
        cluster->caught_up = true;
}

/* Applies an entry. It may be one that this master appended but did not apply, because etcd's
 * response was lost or the disk was full. */
static enum status apply(void *arg, const struct entry *entry, size_t size)
{
    struct cluster *cluster = arg;
    enum status st = index_apply(cluster->master->index, entry);
    if (!st)
        log_gc_count(cluster, entry_last(entry), size);
    return st;
}

/* Finds out why no entries arrived although the known head is ahead of the index. Returns
 * ST_CONFLICT if the entries have been deleted. Otherwise etcd was rolled back, and the known head
 * is corrected. */
static enum status check_for_gap(struct follower *follower, uint64_t sequence, int64_t revision)
{
    struct cluster *cluster = follower->cluster;
    uint64_t head;
    enum status st = oplog_head(&cluster->keys, follower->etcd, revision, REQUEST_MS, &head);
    if (st)
        return st;
    if (head > sequence)
        return ST_CONFLICT;

    cluster->head = head;
    return ST_OK;
}

/* Fetches and applies one batch of entries, then pauses if that is appropriate. */
static void fetch(struct follower *follower)
{
    struct cluster *cluster = follower->cluster;
    struct index *index = cluster->master->index;
    size_t count;
    int64_t revision;
    uint64_t sequence = index_sequence(index);

    /* Unless more entries are known to exist, use a local read, which is cheap but may be stale. */
    bool local = cluster->head <= sequence;
    follower->began_ms = loop_now_ms();
    enum status st = oplog_fetch(&cluster->keys, follower->etcd, sequence + 1, local, apply,
                                 cluster, &count, &revision);
    if (!st && !count && !local)
        st = check_for_gap(follower, sequence, revision);

    if (!st)
        note_caught_up(cluster);
    if (count)
        follower->fetched_ms = loop_now_ms();

    /* Pause, unless more entries are known to exist. The pause is long if the log has been quiet
     * for a while. After a full batch, the thread only throttles itself. */
    bool quiet = !cluster->config->stale_reads && cluster->head <= sequence &&
                 loop_now_ms() - follower->fetched_ms >= BUSY_MS;
    if (st == ST_CONFLICT) {
        /* Entries are missing. The old index serves stale reads until a checkpoint replaces it. */
        (void)change_state(cluster, FOLLOWER_ACTIVE,
                           index_is_blank(index) ? FOLLOWER_EMPTY : FOLLOWER_JOINING);
        log_event(LOG_WARN, "follow",
                  "event=entries-trimmed sequence=%" PRIu64 " doing=\"fetching a checkpoint\"",
                  index_sequence(index));
    } else if (st) {
        back_off(follower);
    } else if (!count || (count < OPLOG_FETCH && cluster->head <= index_sequence(index))) {
        unsigned busy_pause_ms = cluster->config->stale_reads ? IDLE_MS : BATCH_MS;
        pause_for(follower, quiet ? QUIET_MS : busy_pause_ms);
    } else if (count == OPLOG_FETCH) {
        (void)throttle(follower);
    }
}

/* The leader has nothing to fetch: no other master appends during its term, and its committer
 * applies its own entries. */
void *follower_run(void *arg)
{
    struct cluster *cluster = arg;
    struct follower follower = {.cluster = cluster, .etcd = cluster->etcds[FOLLOWER]};

    while (!is_ending(&follower)) {
        enum follower_state state = cluster->state;
        if (state == FOLLOWER_ATTACHING) {
            attach(&follower);
        } else if (state == FOLLOWER_JOINING || state == FOLLOWER_EMPTY) {
            load_checkpoint(&follower, state);
        } else if (state == FOLLOWER_ACTIVE && !index_term(cluster->master->index)) {
            fetch(&follower);
        } else {
            if (state == FOLLOWER_ACTIVE)
                note_caught_up(cluster);
            pause_for(&follower,
                      cluster->caught_up && !cluster->config->stale_reads ? QUIET_MS : IDLE_MS);
        }
    }
    return NULL;
}
