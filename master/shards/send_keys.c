/*
 * Sends keys to other shards during a move, one batch at a time. The keys between the map's
 * positions `given` and `sent` (shard_map.h) are in flight. A batch goes through these steps:
 *
 * 1. begin_batch() checks that all shards have the current shard list. No key moves before that, so
 *    the list under which keys move is not lost if the shard that created it loses its index.
 * 2. choose_end() picks the end of the batch, on the thread pool.
 * 3. close_batch() stops new locks on the keys, and await_locks() waits for existing ones.
 * 4. collect() reads the entries on the thread pool, and builds a delivery for each destination.
 * 5. decide_sent() commits `sent`. From then on, this shard does not serve the keys.
 * 6. deliver_all() sends every destination its delivery, even an empty one, and waits until all
 *    have synced it.
 * 7. decide_given() deletes the entries and commits `given`.
 *
 * An object's history keys (version.h) move right after its own key. A batch ends in the middle of
 * a history only if that history is too large for it.
 *
 * After any failure, the sender starts over from what the map says. A batch that is already in
 * flight resumes at step 3, because a client may hold a lock on one of its keys. That can happen if
 * the commit in step 5 fails: the sender allows locks again, and a client locks a key. When the
 * index is then reopened, the failed commit may take effect after all, which puts the locked key in
 * flight.
 *
 * If a batch ends in the middle of a history, the destination grants no lock on that object's key
 * until its position has passed KEY%02, so writes to the key wait. A version can be read there only
 * if the position has passed both its record and the key of its sidecar, which may hold newer tags,
 * a lock or an ACL. Other reads get 503.
 *
 * An upload to a key of the batch holds up the move until it ends. An S3 upload that sends nothing
 * for 5 seconds lets the move go ahead, and gets 503 if it then continues.
 *
 * While its clients are busy (BUSY_RATE), a source sends smaller batches and pauses after each one.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/log_repeat.h"
#include "common/base/planted.h"
#include "common/base/pool.h"
#include "common/format/entry.h"
#include "common/format/objects/version.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/index/index_cursor.h"
#include "master/index/keylock.h"
#include "master/shards/internal.h"

enum {
    BATCH_KEYS = 2000,
    BATCH_BUSY = 500,            /* the batch size while clients are busy */
    SCAN_MAX = 128000,           /* the most keys that are scanned for one batch */
    BATCH_BYTES = ENTRY_MAX / 2, /* a batch and the map must fit in one log entry */
    /* A batch with history keys ends at the next object once it has reached one of these limits.
     * That leaves space for the rest of an ordinary history. */
    HISTORY_BYTES = BATCH_BYTES / 2,
    HISTORY_KEYS = 8000,
    LOCK_MS = 2,
    LONG_LOCK_MS = 50, /* a key that stays locked this long gets its own batch */
    RESPONSE_MS = 30000,
    RETRY_MS = 200,
    BUSY_RATE = 200, /* clients count as busy above this many requests per second */
    BUSY_SHARE = 5,  /* with busy clients, the sources together work 1/BUSY_SHARE of the time */
    PAUSE_MAX_MS = 2000
};

/* The prefixes of the index entries that move with a key: its record, metadata and work. */
enum { MOVED_KINDS = 3 };
static const char *const moved_kinds[MOVED_KINDS] = {"", INDEX_META, INDEX_WORK};

/* Each kind of entry is read in two ranges, which have the same order of positions. */
enum range { OBJECTS, HISTORIES, RANGES };

const char *moved_key(const char *entry, size_t *len)
{
    for (size_t i = 0; i < MOVED_KINDS; i++) {
        size_t skip = strlen(moved_kinds[i]);
        if (*len > skip && !memcmp(entry, moved_kinds[i], skip) && entry[skip] == '/') {
            *len -= skip;
            return entry + skip;
        }
    }
    return NULL;
}

struct delivery {
    struct key_sender *sender;
    unsigned dest;
    /* True if the destination has reported that it has this batch. The delivery then omits the
     * entries, because clients may have changed those keys at the destination since. A destination
     * normally ignores a repeated batch. But if its index has been rebuilt, the old entries could
     * overwrite the newer records. */
    bool already_stored;
    struct buf ops, body;
    struct http_call *call;
};

struct key_sender {
    struct worker *worker;
    struct shards *shards;
    struct loop_timer *pause, *lock_timer;
    bool pausing, stopped;
    bool busy;         /* true if clients were busy when this batch began */
    uint64_t began_ms; /* the time when this batch began */

    /* The current batch: */
    struct shard_map *map; /* a copy of the map from the start of the batch; NULL between batches */
    struct delivery *deliveries; /* one element for each of map->shards */
    char end[SHARD_POSITION];    /* the position at which the batch ends */
    char locked[SHARD_POSITION]; /* the first locked key in the batch, or `end` */
    uint64_t term, closed_ms; /* the term at the start of the batch, and when locks were stopped */
    uint64_t reopenings;      /* index_reopenings() at the start of the batch */
    uint64_t passed, moved;   /* the keys that were scanned, and those that are sent away */
    size_t pending;           /* the number of deliveries that await a response */
    enum status st;
    struct pool_job job;
    struct map_change change;
};

static void set_position(char to[SHARD_POSITION], const char *key, size_t len)
{
    memcpy(to, key, len);
    to[len] = 0;
}

/* Returns true if the key can be used as a position. An index from minikeyvalue may contain invalid
 * keys, which move in the same batch as their neighbors. */
static bool is_position(const char *key, size_t len)
{
    return len <= KEY_CAPACITY && !memchr(key, 0, len);
}

static bool is_in_flight(const struct shard_map *map)
{
    return strcmp(map->given, map->sent) != 0;
}

/* Stops new locks on the keys before `position` that are due to move away. With "", all keys can be
 * locked again. */
static void deny_locks_before(struct shards *shards, const char *position)
{
    (void)pthread_rwlock_wrlock(&shards->lock);
    set_position(shards->closed, position, strlen(position));
    shards_release(shards);
}

static void on_pool(struct key_sender *sender, void (*run)(void *arg), void (*done)(void *arg))
{
    sender->job =
        (struct pool_job){.run = run, .done = done, .arg = sender, .loop = sender->worker->loop};
    pool_continue(sender->worker->master->pool, &sender->job);
}

static void warn(struct key_sender *sender, unsigned shard, const char *why)
{
    if (sender->stopped || log_is_repeat("shards", "move-held-up"))
        return;
    log_event(LOG_WARN, "shards", "event=move-held-up shard=%u error=\"%.*s\"", shard,
              (int)strcspn(why, "\"\r\n"), why);
}

/* Ends the batch, allows locks again, and schedules the next batch. With busy clients, the pause is
 * so long that all sources together work 1/BUSY_SHARE of the time. Every other shard is a source if
 * one joins. */
static void end_batch(void *arg, enum status st)
{
    struct key_sender *sender = arg;
    uint64_t sources = sender->map->joins ? sender->map->count - 1 : 1;
    uint64_t pause =
        sender->busy ? (loop_now_ms() - sender->began_ms) * (BUSY_SHARE * sources - 1) : 0;

    if (st)
        warn(sender, sender->map->self, status_text(st));
    deny_locks_before(sender->shards, "");

    for (size_t i = 0; i < sender->map->count; i++) {
        buf_free(&sender->deliveries[i].ops);
        buf_free(&sender->deliveries[i].body);
    }
    free(sender->deliveries);
    free(sender->map);
    sender->map = NULL;

    sender->pausing = true;
    if (pause > PAUSE_MAX_MS)
        pause = PAUSE_MAX_MS;
    loop_timer_set(sender->pause, st ? RETRY_MS : pause);
}

/* --- choosing the keys --- */

/* Iterates over one kind of entry in one range, from the map's `given` on. */
struct reader {
    struct index_cursor cursor;
    const char *kind;
    enum range range;
    const char *position; /* the position of the current entry; NULL at the end */
    size_t len;
};

/* Moves to the next entry. The range OBJECTS leaves out the history keys, which are those whose
 * position differs from their key. */
static void reader_next(struct reader *reader)
{
    struct index_cursor *cursor = &reader->cursor;
    size_t skip = strlen(reader->kind);
    for (bool found = index_cursor_next(cursor); found;) {
        reader->len = cursor->key_len - skip;
        reader->position = shard_position_of(cursor->key + skip, &reader->len);
        if (reader->range == HISTORIES || reader->position == cursor->key + skip)
            return;

        /* The range OBJECTS has reached the history keys, so skip all of them. */
        SCOPED_BUF after = {};
        buf_addf(&after, "%s" KEY_HISTORY SHARD_END, reader->kind);
        found = index_cursor_seek(cursor, &after);
    }
    reader->position = NULL;
}

static void reader_begin(struct key_sender *sender, struct reader *reader, const char *kind,
                         enum range range)
{
    SCOPED_BUF start = {};
    char prefix[sizeof INDEX_WORK + sizeof KEY_HISTORY];
    int len = snprintf(prefix, sizeof prefix, "%s%s/", kind, range == HISTORIES ? KEY_HISTORY : "");
    buf_addf(&start, "%.*s%s", len - 1, prefix, sender->map->given);

    *reader = (struct reader){.kind = kind, .range = range};
    index_cursor_begin(&reader->cursor, sender->worker->master->index, prefix, (size_t)len, &start);
    reader_next(reader);
}

static void reader_end(struct key_sender *sender, struct reader *reader)
{
    enum status st = index_cursor_end(&reader->cursor);
    if (!sender->st)
        sender->st = st;
}

/* Picks the end of the batch by counting keys, without computing the destination of each. If a
 * shard is leaving, every key moves. If one is joining, about one key in `map->count` moves, so the
 * batch spans that many times more keys. */
static void choose_end(void *arg)
{
    struct key_sender *sender = arg;
    struct reader at;
    size_t keys =
        (sender->busy ? BATCH_BUSY : BATCH_KEYS) * (sender->map->joins ? sender->map->count : 1);
    set_position(sender->end, SHARD_END, strlen(SHARD_END));

    reader_begin(sender, &at, "", OBJECTS);
    for (size_t n = 0; at.position; n++, reader_next(&at))
        if ((n >= keys || n >= SCAN_MAX) && is_position(at.position, at.len)) {
            set_position(sender->end, at.position, at.len);
            break;
        }
    reader_end(sender, &at);
}

static void collect(void *arg);
static void collected(void *arg);

/* Lowers `locked` to this locked key if the key is in the batch and moves away. A lock on a history
 * key counts as a lock on its object, so that the batch is not cut between the two. */
static void note_lock(void *arg, const char *key, size_t len)
{
    struct key_sender *sender = arg;
    const char *given = sender->map->given;
    struct version_parts object;
    (void)version_key_split(key, len, &object);
    if (!shard_is_before(key, len, sender->end) || shard_is_before(key, len, given) ||
        !shard_is_before(object.key, object.len, sender->locked) ||
        !shard_map_destination(sender->map, key, len))
        return;
    set_position(sender->locked, object.key, object.len);
}

/* Ends the batch before the locked object or, if that is its first, after the object's history. */
static void cut_at_lock(struct key_sender *sender)
{
    char end[SHARD_POSITION];
    if (strcmp(sender->locked, sender->map->given) > 0)
        memcpy(end, sender->locked, SHARD_POSITION);
    else
        shard_position_after(end, sender->locked, strlen(sender->locked));
    if (strcmp(end, sender->end) < 0)
        memcpy(sender->end, end, SHARD_POSITION);
    deny_locks_before(sender->shards, sender->end);
}

/* Waits until no key in the batch is locked. If a lock is held for long, for example by an upload,
 * the batch is cut short before that key, and the next batch contains only that key. The lock then
 * delays the move, but not requests for other keys. */
static void await_locks(void *arg)
{
    struct key_sender *sender = arg;
    memcpy(sender->locked, sender->end, SHARD_POSITION);
    keylock_each(sender->worker->master->locks, note_lock, sender);
    if (strcmp(sender->locked, sender->end) != 0 && !is_in_flight(sender->map) &&
        loop_now_ms() - sender->closed_ms >= LONG_LOCK_MS)
        cut_at_lock(sender);

    if (sender->stopped)
        end_batch(sender, ST_CLOSED);
    else if (strcmp(sender->locked, sender->end) != 0)
        loop_timer_set(sender->lock_timer, LOCK_MS);
    else
        on_pool(sender, collect, collected);
}

static void close_batch(void *arg)
{
    struct key_sender *sender = arg;
    if (sender->st) {
        end_batch(sender, sender->st);
        return;
    }
    deny_locks_before(sender->shards, sender->end);
    sender->closed_ms = loop_now_ms();
    await_locks(sender);
}

/* --- collecting the entries --- */

struct collection {
    struct reader readers[RANGES][MOVED_KINDS];
    struct buf position; /* the position that is being collected */
    size_t bytes;        /* the size of the deliveries so far */
    size_t history_keys; /* the number of history keys that were scanned */
};

/* Returns the reader with the lowest position, or NULL if all are at their end. */
static const struct reader *least_reader(const struct collection *found)
{
    const struct reader *least = NULL;
    for (size_t i = 0; i < (size_t)RANGES * MOVED_KINDS; i++) {
        const struct reader *at = &found->readers[i / MOVED_KINDS][i % MOVED_KINDS];
        if (at->position &&
            (!least || key_order(at->position, at->len, least->position, least->len) < 0))
            least = at;
    }
    return least;
}

/* Returns the length of the prefix of next->position at which the batch must end, or 0 if the batch
 * has space for that entry. */
static size_t full_at(const struct collection *found, const struct reader *next)
{
    size_t skip = strlen(next->kind);
    struct version_parts object;
    (void)version_key_split(next->cursor.key + skip, next->cursor.key_len - skip, &object);

    /* At the soft limits, the batch ends only before a new object. At the hard limits, it ends
     * before the next entry, even within a history. */
    bool is_long = found->history_keys &&
                   (found->bytes >= HISTORY_BYTES || found->history_keys >= HISTORY_KEYS);
    if (is_long && object.key == next->position &&
        key_order(object.key, object.len, found->position.data, found->position.len) > 0)
        return object.len;

    bool is_full = found->bytes >= BATCH_BYTES || found->history_keys >= (size_t)2 * HISTORY_KEYS;
    return is_full ? next->len : 0;
}

/* Adds the entries that one range has at the current position to their delivery. */
static void collect_key(struct key_sender *sender, struct collection *found, enum range range)
{
    const struct shard_map *map = sender->map;
    unsigned dest = 0;
    bool routed = false;
    for (size_t i = 0; i < MOVED_KINDS; i++) {
        struct reader *at = &found->readers[range][i];
        const struct index_cursor *entry = &at->cursor;
        size_t skip = strlen(at->kind);
        if (!at->position ||
            key_order(at->position, at->len, found->position.data, found->position.len))
            continue;

        if (!routed) {
            dest = shard_map_destination(map, entry->key + skip, entry->key_len - skip);
            found->history_keys += range == HISTORIES;
        }
        routed = true;

        /* Kind 0 is the record, so each key is counted once. */
        sender->passed += i == 0;
        sender->moved += i == 0 && dest;
        if (dest) {
            struct buf *ops = &sender->deliveries[shard_map_find(map, dest) - map->shards].ops;
            size_t before = ops->len;
            entry_add_op(ops, "", entry->key, entry->key_len, entry->value, entry->value_len);
            found->bytes += ops->len - before;
        }
        reader_next(at);
    }
}

/* Reads the entries of the batch. All kinds of entry are read in step, so that a batch that grows
 * too large can end at any key. */
static void collect_entries(struct key_sender *sender)
{
    struct collection found = {.position = {}};
    for (enum range range = OBJECTS; range < RANGES; range++)
        for (size_t i = 0; i < MOVED_KINDS; i++)
            reader_begin(sender, &found.readers[range][i], moved_kinds[i], range);

    for (;;) {
        const struct reader *next = least_reader(&found);
        if (!next || key_order(next->position, next->len, sender->end, strlen(sender->end)) >= 0)
            break;

        /* A batch that is already in flight cannot be shortened, because `sent` has been
         * committed. */
        size_t len = is_in_flight(sender->map) ? 0 : full_at(&found, next);
        if (len && is_position(next->position, len)) {
            set_position(sender->end, next->position, len);
            break;
        }

        buf_clear(&found.position);
        buf_add(&found.position, next->position, next->len);
        for (enum range range = OBJECTS; range < RANGES; range++)
            collect_key(sender, &found, range);
    }

    for (enum range range = OBJECTS; range < RANGES; range++)
        for (size_t i = 0; i < MOVED_KINDS; i++)
            reader_end(sender, &found.readers[range][i]);
    buf_free(&found.position);
}

/* Reads the entries and encodes the deliveries. */
static void collect(void *arg)
{
    struct key_sender *sender = arg;
    const struct shard_map *map = sender->map;
    collect_entries(sender);
    for (struct delivery *delivery = sender->deliveries;
         delivery < sender->deliveries + map->count && !sender->st; delivery++) {
        /* A delivery has the format of a log entry, but its sequence numbers are not used. */
        const struct entry entry = {.first = 1,
                                    .count = 1,
                                    .ops = buf_text(&delivery->ops),
                                    .ops_len = delivery->already_stored ? 0 : delivery->ops.len};
        sender->st = entry_encode(&delivery->body, &entry);
    }
}

/* --- handing over the batch --- */

/* Returns true if the batch is still valid: since it began, this shard has had no other leader, no
 * new list and no index recovery. */
static bool is_current(const struct key_sender *sender, const struct shard_map *map,
                       const struct index_change *change)
{
    const struct shard_map *start = sender->map;
    return change->term == sender->term && map->state == SHARD_NORMAL &&
           map->number == start->number && !strcmp(map->given, start->given) &&
           shard_map_find(map, map->self)->incarnation ==
               shard_map_find(start, map->self)->incarnation;
}

static enum status decide_given(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct key_sender *sender = arg;
    struct entry_op op;
    if (!is_current(sender, map, change))
        return ST_NOT_LEADER;

    for (const struct delivery *delivery = sender->deliveries;
         delivery < sender->deliveries + map->count; delivery++)
        for (const char *at = buf_text(&delivery->ops), *end = at + delivery->ops.len;
             entry_next_op(&at, end, &op);)
            entry_add_op(&change->ops, "", op.key, op.key_len, NULL, 0);

    /* Add a marker to this shard's feed of events (merged_watch.h). A watch that is waiting at the
     * destination's marker for this batch then sees how far this shard's feed has got. */
    index_change_event(change, CHANGES_MARK, NULL, 0, "");

    memcpy(map->given, sender->end, SHARD_POSITION);
    map->passed += sender->passed;
    map->moved += sender->moved;
    return ST_OK;
}

/* Commits the next step of the batch, or ends the batch if an earlier step failed. */
static void commit_step(struct key_sender *sender,
                        enum status (*decide)(void *, struct shard_map *, struct index_change *),
                        void (*done)(void *arg, enum status st))
{
    sender->change = (struct map_change){
        .decide = decide, .done = done, .arg = sender, .loop = sender->worker->loop};
    if (sender->st)
        end_batch(sender, sender->st);
    else
        map_change(sender->shards, &sender->change);
}

static void count_response(struct key_sender *sender, enum status st)
{
    if (!sender->st)
        sender->st = st;
    if (--sender->pending == 0)
        commit_step(sender, decide_given, end_batch);
}

static void on_response(void *arg, struct http_call *call, enum status st)
{
    struct delivery *delivery = arg;
    size_t len;
    bool stored =
        !st && http_call_status(call) == 204 && shards_response_version(call, delivery->dest);
    delivery->call = NULL;
    if (!stored)
        warn(delivery->sender, delivery->dest,
             st ? "it does not respond" : http_call_body(call, &len));
    count_response(delivery->sender, stored ? ST_OK : ST_SHARD_UNAVAILABLE);
}

static enum status deliver(struct key_sender *sender, struct delivery *delivery,
                           const struct shard *dest)
{
    const struct shard_map *map = sender->map;
    SCOPED_BUF url = {}, range = {};

    buf_addf(&url, ROUTE_TAKE "?list=%" PRIu64 "&from=%u.%" PRIu64 "&to=%u.%" PRIu64, map->number,
             map->self, shard_map_find(map, map->self)->incarnation, dest->name, dest->incarnation);
    uint64_t oldest, newest;
    changes_range(sender->worker->master->changes, &oldest, &newest);
    buf_addf(&url, "&after=%" PRIu64, newest);

    buf_adds(&range, HEADER_BATCH ": begin=");
    /* If the entries are omitted, send an empty range, which cannot advance the destination's
     * position. The destination's index may have been rolled back since it reported that it has the
     * batch. With the full range, it would then take over keys whose entries it lacks. */
    const char *begin = delivery->already_stored ? sender->end : map->given;
    key_encode(&range, begin, strlen(begin));
    buf_adds(&range, "&end=");
    key_encode(&range, sender->end, strlen(sender->end));

    const char *const headers[] = {range.data, NULL};
    const struct http_call_spec spec = {.method = "PUT",
                                        .url = url.data,
                                        .headers = headers,
                                        .has_body = true,
                                        .body = delivery->body.data,
                                        .body_length = (int64_t)delivery->body.len,
                                        .done = on_response,
                                        .arg = delivery,
                                        .timeout_ms = RESPONSE_MS};

    delivery->sender = sender;
    delivery->dest = dest->name;
    delivery->call = shards_call(sender->worker, dest->name, &spec);
    if (!delivery->call)
        return ST_SHARD_UNAVAILABLE;
    sender->pending++;
    return ST_OK;
}

static void deliver_all(void *arg, enum status st)
{
    struct key_sender *sender = arg;
    const struct shard_map *map = sender->map;

    /* The extra count keeps the step from ending before the call of count_response() below. */
    sender->pending = 1;
    for (size_t i = 0; i < map->count && !st; i++) {
        if (!shard_map_sends(map, map->self, map->shards[i].name))
            continue;
        if (sender->stopped)
            st = ST_CLOSED;
        else
            st = deliver(sender, &sender->deliveries[i], &map->shards[i]);
    }
    count_response(sender, st);
}

/*
 * Commits `sent`, unless the index of any shard has been replaced since the batch began, which
 * gives that shard a new incarnation.
 *
 * A destination with a new index assumes that it has all keys up to the `sent` in this shard's
 * report. But this batch is addressed to the old incarnation. If `sent` advanced, the new index
 * would never receive the batch's keys.
 */
static enum status decide_sent(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct key_sender *sender = arg;
    if (!is_current(sender, map, change) || strcmp(map->sent, sender->map->sent) != 0)
        return ST_NOT_LEADER;
    /* If the index was reopened after the batch began, a client's failed write may have taken
     * effect after all, and the collected entry may be outdated. Readers may have seen that write,
     * so the destination must not get the older entry. Fail, so that the batch starts over. */
    if (index_reopenings(sender->worker->master->index) != sender->reopenings)
        return ST_IO;

    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].incarnation != sender->map->shards[i].incarnation)
            return ST_SHARD_UNAVAILABLE;

    memcpy(map->sent, sender->end, SHARD_POSITION);
    return ST_OK;
}

static void collected(void *arg)
{
    struct key_sender *sender = arg;
    deny_locks_before(sender->shards, sender->end); /* collect() may have shortened the batch */
    commit_step(sender, decide_sent, deliver_all);
}

/* --- scheduling batches --- */

static void measure_load(struct key_sender *sender)
{
    sender->busy = sender->worker->master->client_rate > BUSY_RATE;
    sender->began_ms = loop_now_ms();
}

/* Returns true if this shard may send keys without the risk that the move is cancelled afterwards.
 * The first shard can cancel a join as long as it has not sent any keys. The other shards therefore
 * wait until the first shard has started sending. The lock must be held. */
static bool is_final(const struct shards *shards)
{
    const struct shard_map *map = shards->map;
    unsigned first = shard_map_first(map);
    return !map->joins || first == map->self || shards_peer(shards, first)->status.sent[0];
}

/* Starts the next batch if all shards are ready. A batch that is already in flight blocks clients,
 * so it resumes without that check. */
static void begin_batch(void *arg)
{
    struct key_sender *sender = arg;
    struct master *master = sender->worker->master;
    sender->pausing = false;
    sender->term = index_reading_term(master->index);
    sender->reopenings = index_reopenings(master->index);
    if (sender->stopped || !master_may_write(master) || index_health(master->index))
        return;
    measure_load(sender);

    bool ready = report_is_ready(sender->shards);
    const struct shard_map *map = shards_hold(sender->shards);
    bool has_keys = shards_serves(sender->shards) && !shard_map_sent_all(map);
    bool may_begin = has_keys && (is_in_flight(map) || (ready && !shards_laggard(sender->shards) &&
                                                        is_final(sender->shards)));
    if (!may_begin) {
        shards_release(sender->shards);
        return;
    }

    sender->map = shard_map_copy(map, map->count);
    sender->deliveries = xcalloc(map->count, sizeof *sender->deliveries);
    for (size_t i = 0; is_in_flight(map) && i < map->count; i++) {
        const struct peer_status *news = &sender->shards->peers[i].status;
        sender->deliveries[i].already_stored = news->number == map->number && !news->stale &&
                                               !strcmp(news->taken, map->sent) &&
                                               !planted("take-twice");
    }
    shards_release(sender->shards);

    sender->st = ST_OK;
    sender->passed = sender->moved = 0;
    memcpy(sender->end, sender->map->sent, SHARD_POSITION);

    if (is_in_flight(sender->map))
        close_batch(sender);
    else
        on_pool(sender, choose_end, close_batch);
}

void key_sender_wake(struct key_sender *sender)
{
    if (!sender->map && !sender->pausing)
        begin_batch(sender);
}

struct key_sender *key_sender_new(struct worker *worker)
{
    struct key_sender *sender = xcalloc(1, sizeof *sender);
    sender->worker = worker;
    sender->shards = worker->master->shards;
    sender->pause = loop_timer_new(worker->loop, begin_batch, sender);
    sender->lock_timer = loop_timer_new(worker->loop, await_locks, sender);
    return sender;
}

void key_sender_stop(struct key_sender *sender)
{
    sender->stopped = true;
    if (!sender->pending)
        return;
    for (size_t i = 0; i < sender->map->count; i++)
        if (sender->deliveries[i].call)
            http_call_cancel(sender->deliveries[i].call);
    sender->pending = 0;
    end_batch(sender, ST_CLOSED);
}

bool key_sender_idle(const struct key_sender *sender)
{
    return !sender->map;
}

void key_sender_free(struct key_sender *sender)
{
    if (!sender)
        return;
    loop_timer_free(sender->pause);
    loop_timer_free(sender->lock_timer);
    free(sender);
}
