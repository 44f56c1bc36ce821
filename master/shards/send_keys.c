/*
 * Gives keys away, a batch at a time. Between `given` and `sent` of the map it is in flight.
 *   begin_batch    all shards have this list, so it cannot be lost with the one who decided it
 *   choose         on the pool: where the batch ends
 *   close_batch    its keys get no more locks
 *   await_locks    … and have none
 *   collect        on the pool: their entries, a part for each taker
 *   decide_sent    synced: they are not served here any more
 *   send_parts     every taker has synced his part, also an empty one
 *   decide_given   synced: they are deleted
 *
 * Whatever fails, it begins anew with what the map says: a batch in flight goes on at
 * `close_batch`: where the write of `sent` had failed, and has come to light since, its keys may
 * have got locks in between.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/planted.h"
#include "common/base/pool.h"
#include "common/format/entry.h"
#include "common/http/http_client.h"
#include "master/index/index_cursor.h"
#include "master/index/keylock.h"
#include "master/shards/parts.h"

enum {
    BATCH_KEYS = 2000,
    BATCH_BUSY = 500,            /* while clients may have to wait for it */
    SCAN_MAX = 128000,           /* keys that are gone through for one */
    BATCH_BYTES = ENTRY_MAX / 2, /* it is one entry of a log, with the map */
    LOCK_MS = 2,
    LONG_LOCK_MS = 50, /* then a key is left for a batch of its own */
    RESPONSE_MS = 30000,
    RETRY_MS = 200,
    BUSY_RATE = 200, /* requests of clients a second: so many are busy, */
    BUSY_SHARE = 5,  /* … and have all but one of so many parts of a taker's time */
    PAUSE_MAX_MS = 2000
};

/* The prefixes of the index entries that move with a key: its record, metadata and work. */
enum { MOVED_KINDS = 3 };
static const char *const moved_kinds[MOVED_KINDS] = {"", INDEX_META, INDEX_WORK};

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
    bool already_stored; /* he gets no entries: a rebuilt index has all that he has written there
                            since */
    struct buf ops, body;
    struct http_call *call;
};

struct key_sender {
    struct worker *worker;
    struct shards *shards;
    struct loop_timer *pause, *lock_timer;
    bool pausing, stopped;
    bool busy;                   /* clients, during the last batch and its pause */
    uint64_t requests, began_ms; /* theirs, when this batch began */
    uint64_t warned_ms;

    /* The batch: */
    struct shard_map *map;       /* as it was at its beginning; NULL: there is none */
    struct delivery *deliveries; /* for map->shards */
    char end[SHARD_POSITION];
    char locked[SHARD_POSITION]; /* its first key that has a lock, or `end` */
    uint64_t term, closed_ms;
    uint64_t reopenings; /* index_reopenings() at its beginning */
    uint64_t passed, moved;
    size_t pending;
    enum status st;
    struct pool_job job;
    struct map_change change;
};

static void set_position(char to[SHARD_POSITION], const char *key, size_t len)
{
    *(char *)mempcpy(to, key, len) = 0;
}

/* An index of minikeyvalue may have keys that are none; they move with those around them. */
static bool is_position(const char *key, size_t len)
{
    return len <= KEY_CAPACITY && !memchr(key, 0, len);
}

static bool is_in_flight(const struct shard_map *map)
{
    return strcmp(map->given, map->sent) != 0;
}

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
    if (sender->stopped || loop_now_ms() < sender->warned_ms + 10000)
        return;
    sender->warned_ms = loop_now_ms();
    log_event(LOG_WARN, "shards", "event=move-held-up shard=%u error=\"%.*s\"", shard,
              (int)strcspn(why, "\"\r\n"), why);
}

static void end_batch(void *arg, enum status st)
{
    struct key_sender *sender = arg;
    uint64_t sources = sender->map->joins ? sender->map->count - 1 : 1;
    uint64_t pause =
        sender->busy ? (loop_now_ms() - sender->began_ms) * (BUSY_SHARE * sources - 1) : 0;
    if (st)
        warn(sender, sender->map->self, status_text(st));
    deny_locks_before(sender->shards, "");
    for (size_t i = 0; sender->deliveries && i < sender->map->count; i++) {
        buf_free(&sender->deliveries[i].ops);
        buf_free(&sender->deliveries[i].body);
    }
    free(sender->deliveries);
    free(sender->map);
    sender->map = NULL;
    sender->pausing = true;
    loop_timer_set(sender->pause, st ? RETRY_MS : pause < PAUSE_MAX_MS ? pause : PAUSE_MAX_MS);
}

/* --- which keys --- */

static void begin_at(struct key_sender *sender, struct index_cursor *cursor, const char *kind)
{
    struct buf start = BUF_INIT;
    char prefix[8];
    (void)snprintf(prefix, sizeof prefix, "%s/", kind);
    buf_addf(&start, "%s%s", kind, sender->map->given);
    if (!buf_ok(&start))
        sender->st = ST_NO_MEMORY;
    index_cursor_begin(cursor, sender->worker->master->index, prefix, strlen(prefix), &start);
    buf_free(&start);
}

static void end_cursor(struct key_sender *sender, struct index_cursor *cursor)
{
    enum status st = index_cursor_end(cursor);
    sender->st = sender->st ? sender->st : st;
}

/* A new shard takes an even share, so none of the keys has to be scored for this. */
static void choose_end(void *arg)
{
    struct key_sender *sender = arg;
    struct index_cursor at;
    size_t keys =
        (sender->busy ? BATCH_BUSY : BATCH_KEYS) * (sender->map->joins ? sender->map->count : 1);
    set_position(sender->end, SHARD_END, strlen(SHARD_END));
    begin_at(sender, &at, "");
    for (size_t n = 0; index_cursor_next(&at); n++)
        if ((n >= keys || n >= SCAN_MAX) && is_position(at.key, at.key_len)) {
            set_position(sender->end, at.key, at.key_len);
            break;
        }
    end_cursor(sender, &at);
}

static void collect(void *arg);
static void collected(void *arg);

static void note_lock(void *arg, const char *key, size_t len)
{
    struct key_sender *sender = arg;
    if (shard_is_before(key, len, sender->locked) &&
        !shard_is_before(key, len, sender->map->given) &&
        shard_map_destination(sender->map, key, len))
        set_position(sender->locked, key, len);
}

/* A long upload holds up the move, and nobody else: the batch ends before its key, and the next one
 * has that alone. */
static void await_locks(void *arg)
{
    struct key_sender *sender = arg;
    memcpy(sender->locked, sender->end, SHARD_POSITION);
    keylock_each(sender->worker->master->locks, note_lock, sender);
    if (strcmp(sender->locked, sender->end) != 0 && !is_in_flight(sender->map) &&
        loop_now_ms() - sender->closed_ms >= LONG_LOCK_MS) {
        char *tail = stpcpy(sender->end, sender->locked);
        if (!strcmp(sender->locked, sender->map->given))
            set_position(tail, "\1", 1);
        deny_locks_before(sender->shards, sender->end);
    }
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

/* --- their entries --- */

/* The client's key at which a cursor stands. */
struct cursor_key {
    const char *key; /* NULL: at none */
    size_t len;
};

static struct cursor_key next_key(struct index_cursor *cursor, const char *kind)
{
    if (!index_cursor_next(cursor))
        return (struct cursor_key){NULL, 0};
    return (struct cursor_key){cursor->key + strlen(kind), cursor->key_len - strlen(kind)};
}

static int compare(struct cursor_key a, struct cursor_key b)
{
    if (!a.key || !b.key)
        return !a.key - !b.key;
    return key_order(a.key, a.len, b.key, b.len);
}

/* The kinds are read side by side, so that a batch that grows too large can end at any key. */
static void collect(void *arg)
{
    struct key_sender *sender = arg;
    const struct shard_map *map = sender->map;
    struct index_cursor at[MOVED_KINDS];
    struct cursor_key keys[MOVED_KINDS];
    for (size_t i = 0; i < MOVED_KINDS; i++) {
        begin_at(sender, &at[i], moved_kinds[i]);
        keys[i] = next_key(&at[i], moved_kinds[i]);
    }
    for (size_t bytes = 0;;) {
        struct cursor_key least = keys[0];
        bool has[MOVED_KINDS];
        for (size_t i = 1; i < MOVED_KINDS; i++)
            least = compare(keys[i], least) < 0 ? keys[i] : least;
        if (!least.key || !shard_is_before(least.key, least.len, sender->end))
            break;
        if (bytes >= BATCH_BYTES && !is_in_flight(map) && is_position(least.key, least.len)) {
            set_position(sender->end, least.key, least.len);
            break;
        }
        unsigned dest = shard_map_destination(map, least.key, least.len);
        for (size_t i = 0; i < MOVED_KINDS; i++)
            has[i] = !compare(keys[i], least);
        sender->passed += has[0];
        sender->moved += has[0] && dest;
        for (size_t i = 0; i < MOVED_KINDS; i++) {
            if (has[i] && dest) {
                struct buf *ops = &sender->deliveries[shard_map_find(map, dest) - map->shards].ops;
                size_t before = ops->len;
                entry_add_op(ops, "", at[i].key, at[i].key_len, at[i].value, at[i].value_len);
                bytes += ops->len - before;
            }
            if (has[i])
                keys[i] = next_key(&at[i], moved_kinds[i]);
        }
    }
    for (size_t i = 0; i < MOVED_KINDS; i++)
        end_cursor(sender, &at[i]);
    for (struct delivery *delivery = sender->deliveries;
         delivery < sender->deliveries + map->count && !sender->st; delivery++) {
        const struct entry entry = {.first = 1,
                                    .count = 1,
                                    .ops = buf_text(&delivery->ops),
                                    .ops_len = delivery->already_stored ? 0 : delivery->ops.len};
        sender->st = buf_ok(&delivery->ops) ? entry_encode(&delivery->body, &entry) : ST_NO_MEMORY;
    }
}

/* --- handing them over --- */

/* Nothing has come between: no other writer of this shard, and no repair of its index. */
static bool is_current(const struct key_sender *sender, const struct shard_map *map,
                       const struct index_change *change)
{
    const struct shard_map *start = sender->map;
    return change->term == sender->term && map->standing == SHARD_WHOLE &&
           map->number == start->number && !strcmp(map->given, start->given) &&
           shard_map_find(map, map->self)->life == shard_map_find(start, map->self)->life;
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
    /* Watches that stand at the takers' marks learn by this one how far we are. */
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
    sender->st = sender->st ? sender->st : st;
    if (--sender->pending == 0)
        commit_step(sender, decide_given, end_batch);
}

static void on_response(void *arg, struct http_call *call, enum status st)
{
    struct delivery *delivery = arg;
    size_t len;
    bool stored = !st && http_call_status(call) == 204 && shards_answered(call, delivery->dest);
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
    struct buf url = BUF_INIT, range = BUF_INIT;
    enum status st = ST_NO_MEMORY;
    buf_addf(&url, "/admin/take?list=%" PRIu64 "&from=%u.%" PRIu64 "&to=%u.%" PRIu64, map->number,
             map->self, shard_map_find(map, map->self)->life, dest->name, dest->life);
    uint64_t oldest, newest;
    changes_range(sender->worker->master->changes, &oldest, &newest);
    buf_addf(&url, "&after=%" PRIu64, newest);
    buf_adds(&range, "Larder-Batch: begin=");
    /* Without its entries the part must not advance a taker whose index has been set back. */
    const char *begin = delivery->already_stored ? sender->end : map->given;
    key_encode(&range, begin, strlen(begin));
    buf_adds(&range, "&end=");
    key_encode(&range, sender->end, strlen(sender->end));
    const char *const headers[] = {range.data, NULL};
    const struct http_call_spec spec = {.method = "PUT",
                                        .url = url.data,
                                        .fields = headers,
                                        .has_body = true,
                                        .body = delivery->body.data,
                                        .body_length = (int64_t)delivery->body.len,
                                        .done = on_response,
                                        .arg = delivery,
                                        .timeout_ms = RESPONSE_MS};
    delivery->sender = sender;
    delivery->dest = dest->name;
    if (buf_ok(&url) && buf_ok(&range))
        delivery->call = shards_call(sender->worker, dest->name, &spec, &st);
    sender->pending += !st;
    buf_free(&url);
    buf_free(&range);
    return st;
}

static void deliver_all(void *arg, enum status st)
{
    struct key_sender *sender = arg;
    const struct shard_map *map = sender->map;
    sender->pending = 1;
    for (size_t i = 0; i < map->count && !st; i++)
        if (shard_map_gives(map, map->self, map->shards[i].name))
            st = sender->stopped ? ST_CLOSED
                                 : deliver(sender, &sender->deliveries[i], &map->shards[i]);
    count_response(sender, st);
}

/* A taker with a new life has been told `sent`: no later batch may reach its old index. */
static enum status decide_sent(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct key_sender *sender = arg;
    if (!is_current(sender, map, change) || strcmp(map->sent, sender->map->sent) != 0)
        return ST_NOT_LEADER;
    /* A client's failed write may have become visible since the entries were collected. Readers
     * have then seen it here, and the destination must not go back to the older entry. */
    if (index_reopenings(sender->worker->master->index) != sender->reopenings)
        return ST_IO;
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].life != sender->map->shards[i].life)
            return ST_SHARD_UNAVAILABLE;
    memcpy(map->sent, sender->end, SHARD_POSITION);
    return ST_OK;
}

static void collected(void *arg)
{
    struct key_sender *sender = arg;
    deny_locks_before(sender->shards, sender->end); /* it may have ended early */
    commit_step(sender, decide_sent, deliver_all);
}

/* --- when --- */

static void measure_load(struct key_sender *sender)
{
    uint64_t requests = master_requests(sender->worker->master), now = loop_now_ms();
    sender->busy = (requests - sender->requests) * 1000 > BUSY_RATE * (now - sender->began_ms);
    sender->requests = requests;
    sender->began_ms = now;
}

/* With the lock held. Until the first shard gives, it can take a join back. */
static bool is_final(const struct shards *shards)
{
    const struct shard_map *map = shards->map;
    unsigned first = shard_map_first(map);
    return !map->joins || first == map->self || shards_peer(shards, first)->news.sent[0];
}

/* A batch in flight keeps clients waiting, so it waits for nobody but its takers. */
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
    if (shards_serves(sender->shards) && !shard_map_has_given(map) &&
        (is_in_flight(map) ||
         (ready && !shards_laggard(sender->shards) && is_final(sender->shards))))
        sender->map = shard_map_copy(map, map->count);
    sender->deliveries = sender->map ? calloc(map->count, sizeof *sender->deliveries) : NULL;
    for (size_t i = 0; sender->deliveries && is_in_flight(map) && i < map->count; i++) {
        const struct shard_news *news = &sender->shards->peers[i].news;
        sender->deliveries[i].already_stored = news->number == map->number && !news->astray &&
                                               !strcmp(news->taken, map->sent) &&
                                               !planted("take-twice");
    }
    shards_release(sender->shards);
    if (!sender->map)
        return;
    sender->st = ST_OK;
    sender->passed = sender->moved = 0;
    memcpy(sender->end, sender->map->sent, SHARD_POSITION);
    if (!sender->deliveries)
        end_batch(sender, ST_NO_MEMORY);
    else if (is_in_flight(sender->map))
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
    struct key_sender *sender = calloc(1, sizeof *sender);
    if (!sender)
        return NULL;
    sender->worker = worker;
    sender->shards = worker->master->shards;
    sender->pause = loop_timer_new(worker->loop, begin_batch, sender);
    sender->lock_timer = loop_timer_new(worker->loop, await_locks, sender);
    if (sender->pause && sender->lock_timer)
        return sender;
    key_sender_free(sender);
    return NULL;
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
