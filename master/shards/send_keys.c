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
    LOOK_MAX = 128000,           /* keys that are gone through for one */
    BATCH_BYTES = ENTRY_MAX / 2, /* it is one entry of a log, with the map */
    LOCK_MS = 2,
    LONG_LOCK_MS = 50, /* then a key is left for a batch of its own */
    ANSWER_MS = 30000,
    AGAIN_MS = 200,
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

struct part {
    struct key_sender *giver;
    unsigned taker;
    bool has_it; /* he gets no entries: a rebuilt index has all that he has written there since */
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
    struct shard_map *map; /* as it was at its beginning; NULL: there is none */
    struct part *parts;    /* for map->shards */
    char end[SHARD_POSITION];
    char locked[SHARD_POSITION]; /* its first key that has a lock, or `end` */
    uint64_t term, closed_ms;
    uint64_t reopenings; /* index_reopenings() at its beginning */
    uint64_t passed, moved;
    size_t unanswered;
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

static void close_before(struct shards *shards, const char *position)
{
    (void)pthread_rwlock_wrlock(&shards->lock);
    set_position(shards->closed, position, strlen(position));
    shards_release(shards);
}

static void on_pool(struct key_sender *giver, void (*run)(void *arg), void (*done)(void *arg))
{
    giver->job =
        (struct pool_job){.run = run, .done = done, .arg = giver, .loop = giver->worker->loop};
    pool_continue(giver->worker->master->pool, &giver->job);
}

static void warn(struct key_sender *giver, unsigned shard, const char *why)
{
    if (giver->stopped || loop_now_ms() < giver->warned_ms + 10000)
        return;
    giver->warned_ms = loop_now_ms();
    log_event(LOG_WARN, "shards", "event=move-held-up shard=%u error=\"%.*s\"", shard,
              (int)strcspn(why, "\"\r\n"), why);
}

static void end_batch(void *arg, enum status st)
{
    struct key_sender *giver = arg;
    uint64_t givers = giver->map->joins ? giver->map->count - 1 : 1;
    uint64_t pause =
        giver->busy ? (loop_now_ms() - giver->began_ms) * (BUSY_SHARE * givers - 1) : 0;
    if (st)
        warn(giver, giver->map->self, status_text(st));
    close_before(giver->shards, "");
    for (size_t i = 0; giver->parts && i < giver->map->count; i++) {
        buf_free(&giver->parts[i].ops);
        buf_free(&giver->parts[i].body);
    }
    free(giver->parts);
    free(giver->map);
    giver->map = NULL;
    giver->pausing = true;
    loop_timer_set(giver->pause, st ? AGAIN_MS : pause < PAUSE_MAX_MS ? pause : PAUSE_MAX_MS);
}

/* --- which keys --- */

static void begin_at(struct key_sender *giver, struct index_cursor *cursor, const char *kind)
{
    struct buf start = BUF_INIT;
    char prefix[8];
    (void)snprintf(prefix, sizeof prefix, "%s/", kind);
    buf_addf(&start, "%s%s", kind, giver->map->given);
    if (!buf_ok(&start))
        giver->st = ST_NO_MEMORY;
    index_cursor_begin(cursor, giver->worker->master->index, prefix, strlen(prefix), &start);
    buf_free(&start);
}

static void end_cursor(struct key_sender *giver, struct index_cursor *cursor)
{
    enum status st = index_cursor_end(cursor);
    giver->st = giver->st ? giver->st : st;
}

/* A new shard takes an even share, so none of the keys has to be scored for this. */
static void choose(void *arg)
{
    struct key_sender *giver = arg;
    struct index_cursor at;
    size_t keys =
        (giver->busy ? BATCH_BUSY : BATCH_KEYS) * (giver->map->joins ? giver->map->count : 1);
    set_position(giver->end, SHARD_END, strlen(SHARD_END));
    begin_at(giver, &at, "");
    for (size_t n = 0; index_cursor_next(&at); n++)
        if ((n >= keys || n >= LOOK_MAX) && is_position(at.key, at.key_len)) {
            set_position(giver->end, at.key, at.key_len);
            break;
        }
    end_cursor(giver, &at);
}

static void collect(void *arg);
static void collected(void *arg);

static void note_lock(void *arg, const char *key, size_t len)
{
    struct key_sender *giver = arg;
    if (shard_is_before(key, len, giver->locked) && !shard_is_before(key, len, giver->map->given) &&
        shard_map_destination(giver->map, key, len))
        set_position(giver->locked, key, len);
}

/* A long upload holds up the move, and nobody else: the batch ends before its key, and the next one
 * has that alone. */
static void await_locks(void *arg)
{
    struct key_sender *giver = arg;
    memcpy(giver->locked, giver->end, SHARD_POSITION);
    keylock_each(giver->worker->master->locks, note_lock, giver);
    if (strcmp(giver->locked, giver->end) != 0 && !is_in_flight(giver->map) &&
        loop_now_ms() - giver->closed_ms >= LONG_LOCK_MS) {
        char *behind = stpcpy(giver->end, giver->locked);
        if (!strcmp(giver->locked, giver->map->given))
            set_position(behind, "\1", 1);
        close_before(giver->shards, giver->end);
    }
    if (giver->stopped)
        end_batch(giver, ST_CLOSED);
    else if (strcmp(giver->locked, giver->end) != 0)
        loop_timer_set(giver->lock_timer, LOCK_MS);
    else
        on_pool(giver, collect, collected);
}

static void close_batch(void *arg)
{
    struct key_sender *giver = arg;
    if (giver->st) {
        end_batch(giver, giver->st);
        return;
    }
    close_before(giver->shards, giver->end);
    giver->closed_ms = loop_now_ms();
    await_locks(giver);
}

/* --- their entries --- */

/* The client's key at which a cursor stands. */
struct head {
    const char *key; /* NULL: at none */
    size_t len;
};

static struct head next_head(struct index_cursor *cursor, const char *kind)
{
    if (!index_cursor_next(cursor))
        return (struct head){NULL, 0};
    return (struct head){cursor->key + strlen(kind), cursor->key_len - strlen(kind)};
}

static int compare(struct head a, struct head b)
{
    if (!a.key || !b.key)
        return !a.key - !b.key;
    return key_order(a.key, a.len, b.key, b.len);
}

/* The kinds are read side by side, so that a batch that grows too large can end at any key. */
static void collect(void *arg)
{
    struct key_sender *giver = arg;
    const struct shard_map *map = giver->map;
    struct index_cursor at[MOVED_KINDS];
    struct head heads[MOVED_KINDS];
    for (size_t i = 0; i < MOVED_KINDS; i++) {
        begin_at(giver, &at[i], moved_kinds[i]);
        heads[i] = next_head(&at[i], moved_kinds[i]);
    }
    for (size_t bytes = 0;;) {
        struct head least = heads[0];
        bool has[MOVED_KINDS];
        for (size_t i = 1; i < MOVED_KINDS; i++)
            least = compare(heads[i], least) < 0 ? heads[i] : least;
        if (!least.key || !shard_is_before(least.key, least.len, giver->end))
            break;
        if (bytes >= BATCH_BYTES && !is_in_flight(map) && is_position(least.key, least.len)) {
            set_position(giver->end, least.key, least.len);
            break;
        }
        unsigned taker = shard_map_destination(map, least.key, least.len);
        for (size_t i = 0; i < MOVED_KINDS; i++)
            has[i] = !compare(heads[i], least);
        giver->passed += has[0];
        giver->moved += has[0] && taker;
        for (size_t i = 0; i < MOVED_KINDS; i++) {
            if (has[i] && taker) {
                struct buf *ops = &giver->parts[shard_map_find(map, taker) - map->shards].ops;
                size_t before = ops->len;
                entry_add_op(ops, "", at[i].key, at[i].key_len, at[i].value, at[i].value_len);
                bytes += ops->len - before;
            }
            if (has[i])
                heads[i] = next_head(&at[i], moved_kinds[i]);
        }
    }
    for (size_t i = 0; i < MOVED_KINDS; i++)
        end_cursor(giver, &at[i]);
    for (struct part *part = giver->parts; part < giver->parts + map->count && !giver->st; part++) {
        const struct entry entry = {.first = 1,
                                    .count = 1,
                                    .ops = buf_text(&part->ops),
                                    .ops_len = part->has_it ? 0 : part->ops.len};
        giver->st = buf_ok(&part->ops) ? entry_encode(&part->body, &entry) : ST_NO_MEMORY;
    }
}

/* --- handing them over --- */

/* Nothing has come between: no other writer of this shard, and no repair of its index. */
static bool is_current(const struct key_sender *giver, const struct shard_map *map,
                       const struct index_change *change)
{
    const struct shard_map *then = giver->map;
    return change->term == giver->term && map->standing == SHARD_WHOLE &&
           map->number == then->number && !strcmp(map->given, then->given) &&
           shard_map_find(map, map->self)->life == shard_map_find(then, map->self)->life;
}

static enum status decide_given(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct key_sender *giver = arg;
    struct entry_op op;
    if (!is_current(giver, map, change))
        return ST_NOT_LEADER;
    for (const struct part *part = giver->parts; part < giver->parts + map->count; part++)
        for (const char *at = buf_text(&part->ops), *end = at + part->ops.len;
             entry_next_op(&at, end, &op);)
            entry_add_op(&change->ops, "", op.key, op.key_len, NULL, 0);
    /* Watches that stand at the takers' marks learn by this one how far we are. */
    index_change_event(change, CHANGES_MARK, NULL, 0, "");
    memcpy(map->given, giver->end, SHARD_POSITION);
    map->passed += giver->passed;
    map->moved += giver->moved;
    return ST_OK;
}

/* Commits the next step of the batch, or ends the batch if an earlier step failed. */
static void commit_step(struct key_sender *giver,
                        enum status (*decide)(void *, struct shard_map *, struct index_change *),
                        void (*done)(void *arg, enum status st))
{
    giver->change = (struct map_change){
        .decide = decide, .done = done, .arg = giver, .loop = giver->worker->loop};
    if (giver->st)
        end_batch(giver, giver->st);
    else
        map_change(giver->shards, &giver->change);
}

static void count_answer(struct key_sender *giver, enum status st)
{
    giver->st = giver->st ? giver->st : st;
    if (--giver->unanswered == 0)
        commit_step(giver, decide_given, end_batch);
}

static void part_answered(void *arg, struct http_call *call, enum status st)
{
    struct part *part = arg;
    size_t len;
    bool taken = !st && http_call_status(call) == 204 && shards_answered(call, part->taker);
    part->call = NULL;
    if (!taken)
        warn(part->giver, part->taker, st ? "it does not answer" : http_call_body(call, &len));
    count_answer(part->giver, taken ? ST_OK : ST_SHARD_UNAVAILABLE);
}

static enum status send_part(struct key_sender *giver, struct part *part, const struct shard *taker)
{
    const struct shard_map *map = giver->map;
    struct buf url = BUF_INIT, range = BUF_INIT;
    enum status st = ST_NO_MEMORY;
    buf_addf(&url, "/admin/take?list=%" PRIu64 "&from=%u.%" PRIu64 "&to=%u.%" PRIu64, map->number,
             map->self, shard_map_find(map, map->self)->life, taker->name, taker->life);
    uint64_t oldest, newest;
    changes_range(giver->worker->master->changes, &oldest, &newest);
    buf_addf(&url, "&after=%" PRIu64, newest);
    buf_adds(&range, "Larder-Batch: begin=");
    /* Without its entries the part must not advance a taker whose index has been set back. */
    const char *begin = part->has_it ? giver->end : map->given;
    key_encode(&range, begin, strlen(begin));
    buf_adds(&range, "&end=");
    key_encode(&range, giver->end, strlen(giver->end));
    const char *const fields[] = {range.data, NULL};
    const struct http_call_spec spec = {.method = "PUT",
                                        .url = url.data,
                                        .fields = fields,
                                        .has_body = true,
                                        .body = part->body.data,
                                        .body_length = (int64_t)part->body.len,
                                        .done = part_answered,
                                        .arg = part,
                                        .timeout_ms = ANSWER_MS};
    part->giver = giver;
    part->taker = taker->name;
    if (buf_ok(&url) && buf_ok(&range))
        part->call = shards_call(giver->worker, taker->name, &spec, &st);
    giver->unanswered += !st;
    buf_free(&url);
    buf_free(&range);
    return st;
}

static void send_parts(void *arg, enum status st)
{
    struct key_sender *giver = arg;
    const struct shard_map *map = giver->map;
    giver->unanswered = 1;
    for (size_t i = 0; i < map->count && !st; i++)
        if (shard_map_gives(map, map->self, map->shards[i].name))
            st = giver->stopped ? ST_CLOSED : send_part(giver, &giver->parts[i], &map->shards[i]);
    count_answer(giver, st);
}

/* A taker with a new life has been told `sent`: no later batch may reach its old index. */
static enum status decide_sent(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct key_sender *giver = arg;
    if (!is_current(giver, map, change) || strcmp(map->sent, giver->map->sent) != 0)
        return ST_NOT_LEADER;
    /* A client's failed write may have become visible since the entries were collected. Readers
     * have then seen it here, and the destination must not go back to the older entry. */
    if (index_reopenings(giver->worker->master->index) != giver->reopenings)
        return ST_IO;
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].life != giver->map->shards[i].life)
            return ST_SHARD_UNAVAILABLE;
    memcpy(map->sent, giver->end, SHARD_POSITION);
    return ST_OK;
}

static void collected(void *arg)
{
    struct key_sender *giver = arg;
    close_before(giver->shards, giver->end); /* it may have ended early */
    commit_step(giver, decide_sent, send_parts);
}

/* --- when --- */

static void watch_clients(struct key_sender *giver)
{
    uint64_t requests = master_requests(giver->worker->master), now = loop_now_ms();
    giver->busy = (requests - giver->requests) * 1000 > BUSY_RATE * (now - giver->began_ms);
    giver->requests = requests;
    giver->began_ms = now;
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
    struct key_sender *giver = arg;
    struct master *master = giver->worker->master;
    giver->pausing = false;
    giver->term = index_reading_term(master->index);
    giver->reopenings = index_reopenings(master->index);
    if (giver->stopped || !master_may_write(master) || index_health(master->index))
        return;
    watch_clients(giver);
    bool ready = report_is_ready(giver->shards);
    const struct shard_map *map = shards_hold(giver->shards);
    if (shards_serves(giver->shards) && !shard_map_has_given(map) &&
        (is_in_flight(map) || (ready && !shards_laggard(giver->shards) && is_final(giver->shards))))
        giver->map = shard_map_copy(map, map->count);
    giver->parts = giver->map ? calloc(map->count, sizeof *giver->parts) : NULL;
    for (size_t i = 0; giver->parts && is_in_flight(map) && i < map->count; i++) {
        const struct shard_news *news = &giver->shards->peers[i].news;
        giver->parts[i].has_it = news->number == map->number && !news->astray &&
                                 !strcmp(news->taken, map->sent) && !planted("take-twice");
    }
    shards_release(giver->shards);
    if (!giver->map)
        return;
    giver->st = ST_OK;
    giver->passed = giver->moved = 0;
    memcpy(giver->end, giver->map->sent, SHARD_POSITION);
    if (!giver->parts)
        end_batch(giver, ST_NO_MEMORY);
    else if (is_in_flight(giver->map))
        close_batch(giver);
    else
        on_pool(giver, choose, close_batch);
}

void key_sender_wake(struct key_sender *giver)
{
    if (!giver->map && !giver->pausing)
        begin_batch(giver);
}

struct key_sender *key_sender_new(struct worker *worker)
{
    struct key_sender *giver = calloc(1, sizeof *giver);
    if (!giver)
        return NULL;
    giver->worker = worker;
    giver->shards = worker->master->shards;
    giver->pause = loop_timer_new(worker->loop, begin_batch, giver);
    giver->lock_timer = loop_timer_new(worker->loop, await_locks, giver);
    if (giver->pause && giver->lock_timer)
        return giver;
    key_sender_free(giver);
    return NULL;
}

void key_sender_stop(struct key_sender *giver)
{
    giver->stopped = true;
    if (!giver->unanswered)
        return;
    for (size_t i = 0; i < giver->map->count; i++)
        if (giver->parts[i].call)
            http_call_cancel(giver->parts[i].call);
    giver->unanswered = 0;
    end_batch(giver, ST_CLOSED);
}

bool key_sender_idle(const struct key_sender *giver)
{
    return !giver->map;
}

void key_sender_free(struct key_sender *giver)
{
    if (!giver)
        return;
    loop_timer_free(giver->pause);
    loop_timer_free(giver->lock_timer);
    free(giver);
}
