/* Reads and appends to the log of a master cluster in etcd. oplog.h defines the terms. */
#include "master/cluster/oplog.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/etcd_response.h"
#include "master/cluster/etcd.h"

enum {
    TRY_MS = 1500, /* the timeout for one attempt to append */
    UNKNOWN_RETRY_MS =
        5000,       /* how long to retry after an unknown outcome; covers an election in etcd */
    FETCH_MS = 5000 /* the timeout for a fetch, which is at most 16 MiB */
};

/* --- keys --- */

static bool make_key(char key[OPLOG_KEY_MAX], const char *prefix, const char *name)
{
    int len = snprintf(key, OPLOG_KEY_MAX, "%s/%s", prefix, name);
    return len > 0 && len < OPLOG_KEY_MAX;
}

bool oplog_keys_init(struct oplog_keys *keys, const char *prefix)
{
    /* '0' is the character after '/', so "log0" ends the range of keys that start with "log/". */
    return strlen(prefix) <= OPLOG_PREFIX_MAX && make_key(keys->store, prefix, "store") &&
           make_key(keys->head, prefix, "head") && make_key(keys->leader, prefix, "writer") &&
           make_key(keys->log, prefix, "log/") && make_key(keys->log_end, prefix, "log0") &&
           make_key(keys->members, prefix, "members/") &&
           make_key(keys->members_end, prefix, "members0") &&
           make_key(keys->positions, prefix, "positions/") &&
           make_key(keys->positions_end, prefix, "positions0");
}

/* Twenty digits hold any 64-bit number, so the keys sort by sequence number. */
void oplog_entry_key(const struct oplog_keys *keys, uint64_t first, char key[OPLOG_KEY_MAX])
{
    (void)snprintf(key, OPLOG_KEY_MAX, "%.220s%020" PRIu64, keys->log, first);
}

/* --- the head --- */

/*
 * A head that is not a number means that another program writes under this prefix.
 *
 * A missing or invalid head is logged only if `revision` is 0. This keeps the election thread from
 * filling the master's log with errors: its polls always name a revision, and they begin before the
 * head exists.
 */
enum status oplog_head(const struct oplog_keys *keys, struct etcd *etcd, int64_t revision,
                       unsigned ms, uint64_t *head)
{
    const struct etcd_range range = {.key = keys->head, .revision = revision};
    enum status st = etcd_range(etcd, &range, ms);
    if (st)
        return st;

    const struct etcd_kv *kv = etcd_response_find(etcd_last(etcd), keys->head);
    if (kv && decimal_parse_bytes(kv->value, kv->value_len, head))
        return ST_OK;
    if (!revision)
        log_event(LOG_ERROR, "oplog", "key=%s event=no-head advice=\"was etcd emptied?\"",
                  keys->head);
    return ST_CORRUPT;
}

/* This uses two reads, the second at the revision of the first. A transaction would not do, because
 * some versions of etcd reject even read-only transactions when they are over their quota. */
enum status oplog_update_view(const struct oplog_keys *keys, struct etcd *etcd, unsigned ms,
                              struct oplog_view *view)
{
    const struct etcd_range range = {.key = keys->leader};
    enum status st = etcd_range(etcd, &range, ms);
    int64_t revision = etcd_last(etcd)->revision;
    if (!st && revision && revision == view->revision)
        return ST_OK;

    memset(view, 0, sizeof *view);
    if (st)
        return st;

    const struct etcd_kv *kv = etcd_response_find(etcd_last(etcd), keys->leader);
    if (kv) {
        (void)snprintf(view->leader, sizeof view->leader, "%s", kv->value);
        view->term = kv->create_revision;
        view->lease = kv->lease;
    }

    st = oplog_head(keys, etcd, revision, ms, &view->head);
    if (!st)
        view->revision = revision;
    return st;
}

/* --- appending --- */

/* An append, which is sent unchanged in every attempt. */
struct append {
    const struct oplog_keys *keys;
    const struct oplog_leadership *leadership;
    const struct entry *entry;
    struct buf bytes;
    char key[OPLOG_KEY_MAX];
    char before[24], after[24]; /* the head before and after the append */
    enum status logged; /* the failure that was last logged, which a retry does not repeat */
};

/* Encodes the entry with a new random token. The token later shows whether the entry stored under
 * this key came from this append. */
static enum status prepare(struct append *append, struct entry *entry)
{
    if (getrandom(entry->token, ENTRY_TOKEN, 0) != ENTRY_TOKEN)
        return ST_INTERNAL;

    entry->term = (uint64_t)append->leadership->term;
    append->entry = entry;
    oplog_entry_key(append->keys, entry->first, append->key);
    (void)snprintf(append->before, sizeof append->before, "%" PRIu64, entry->first - 1);
    (void)snprintf(append->after, sizeof append->after, "%" PRIu64, entry_last(entry));
    return entry_encode(&append->bytes, entry);
}

/* Returns true if the response contains the entry of this append, which means that an attempt has
 * succeeded. */
static bool is_ours(const struct append *append, const struct etcd_response *response)
{
    const struct etcd_kv *kv = etcd_response_find(response, append->key);
    struct entry stored;
    return kv && !entry_decode(&stored, kv->value, kv->value_len) &&
           memcmp(stored.token, append->entry->token, ENTRY_TOKEN) == 0;
}

/* Makes one attempt to append. The transaction requires that the head, the leader's term and its
 * lease are unchanged. If one has changed, either an earlier attempt has succeeded, or the append
 * can never succeed. */
static enum status try_append(struct append *append, struct etcd *etcd)
{
    const struct oplog_keys *keys = append->keys;
    const struct etcd_txn txn = {
        .compares = {{keys->head, ETCD_VALUE, .value = append->before},
                     {keys->leader, ETCD_CREATED, .number = append->leadership->term},
                     {keys->leader, ETCD_LEASE, .number = append->leadership->lease}},
        .puts = {{append->key, append->bytes.data, append->bytes.len, 0},
                 {keys->head, append->after, 0, 0}},
        .otherwise = append->key, /* read in the same transaction, so no append can intervene */
    };

    const struct etcd_response *response = etcd_last(etcd);
    enum status st = etcd_txn(etcd, &txn, TRY_MS);
    if (!st)
        return response->succeeded || is_ours(append, response) ? ST_OK : ST_NOT_LEADER;

    if (st != append->logged)
        log_event(LOG_WARN, "oplog", "first=%" PRIu64 " count=%u event=append-%s error=\"%s\"",
                  append->entry->first, append->entry->count,
                  st == ST_OUTCOME_UNKNOWN ? "unanswered" : "refused", response->message);
    append->logged = st;
    if (st != ST_NO_SPACE)
        return st;

    /* At its quota, etcd may report "no space" for a transaction that it has executed, because it
     * checks the quota both before and after applying a change. The outcome is final once etcd has
     * responded, so reading the key reveals it. */
    const struct etcd_range range = {.key = append->key};
    if (etcd_range(etcd, &range, TRY_MS))
        return ST_OUTCOME_UNKNOWN;
    return is_ours(append, response) ? ST_OK : ST_NO_SPACE;
}

enum status oplog_append(const struct oplog_keys *keys, struct etcd *etcd,
                         const struct oplog_leadership *leadership, struct entry *entry)
{
    struct append append = {.keys = keys, .leadership = leadership, .bytes = {}};
    uint64_t unknown_since_ms = 0; /* when an attempt first had an unknown outcome, or 0 */
    enum status st = prepare(&append, entry);
    etcd_return_to_own(etcd);

    for (bool again = false; !st; again = true) {
        /* Check before the first attempt too, because the commit may have been queued for a long
         * time. */
        if (!leadership->may_try(leadership->arg, again)) {
            st = unknown_since_ms ? ST_OUTCOME_UNKNOWN : ST_NOT_LEADER;
            break;
        }

        st = try_append(&append, etcd);
        /* Only these two results also settle an earlier attempt whose outcome is unknown. */
        if (st == ST_OK || st == ST_NOT_LEADER)
            break;

        /* After an attempt with an unknown outcome, any failure is retried, in order to settle that
         * attempt. Before that, only ST_UNAVAILABLE is. Setting ST_OK continues the loop. */
        if (st == ST_OUTCOME_UNKNOWN && !unknown_since_ms)
            unknown_since_ms = loop_now_ms();
        if (st != ST_UNAVAILABLE && !unknown_since_ms)
            break;
        /* Give up after UNKNOWN_RETRY_MS. All other writes wait for this append, and the retries
         * would otherwise continue for as long as the lease is renewed. */
        bool expired = unknown_since_ms && loop_now_ms() - unknown_since_ms >= UNKNOWN_RETRY_MS;
        st = expired ? ST_OUTCOME_UNKNOWN : ST_OK;
    }

    buf_free(&append.bytes);
    return st;
}

/* --- fetching --- */

/* A local read is safe because entries never change. An etcd member that lags has fewer entries,
 * but no wrong ones. */
enum status oplog_fetch(const struct oplog_keys *keys, struct etcd *etcd, uint64_t from, bool local,
                        enum status (*fn)(void *arg, const struct entry *entry, size_t size),
                        void *arg, size_t *count, int64_t *revision)
{
    char key[OPLOG_KEY_MAX];
    oplog_entry_key(keys, from, key);
    const struct etcd_range range = {
        .key = key, .end = keys->log_end, .limit = OPLOG_FETCH, .local = local};
    enum status st = etcd_range(etcd, &range, FETCH_MS);

    const struct etcd_response *response = etcd_last(etcd);
    *count = response->count;
    *revision = response->revision;

    for (size_t i = 0; i < response->count && !st; i++) {
        const struct etcd_kv *kv = &response->kvs[i];
        struct entry entry;
        st = entry_decode(&entry, kv->value, kv->value_len);
        if (st)
            log_event(LOG_ERROR, "oplog", "key=%s event=damaged-entry error=\"%s\"", kv->key,
                      status_text(st));
        else
            st = fn(arg, &entry, kv->value_len);
    }
    return st;
}

/* This first checks whether the log has any entry before `first`. Entries are deleted from the
 * start of the log, so in that case the entry that contains `first` has not been deleted, and a
 * missing key means that no entry starts there. */
enum status oplog_find(const struct oplog_keys *keys, struct etcd *etcd, uint64_t first,
                       struct entry *entry)
{
    char key[OPLOG_KEY_MAX];
    oplog_entry_key(keys, first, key);
    const struct etcd_range earlier = {.key = keys->log, .end = key, .limit = 1};
    enum status st = etcd_range(etcd, &earlier, FETCH_MS);
    if (st)
        return st;
    bool has_earlier = etcd_last(etcd)->count > 0;

    /* Read at the same revision, so that a deletion between the two reads has no effect. */
    const struct etcd_range wanted = {.key = key, .revision = etcd_last(etcd)->revision};
    if (etcd_range(etcd, &wanted, FETCH_MS))
        return ST_UNAVAILABLE;

    const struct etcd_kv *kv = etcd_response_find(etcd_last(etcd), key);
    if (!kv)
        return has_earlier ? ST_CONFLICT : ST_NOT_FOUND;
    return entry_decode(entry, kv->value, kv->value_len);
}
