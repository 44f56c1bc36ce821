/*
 * The path:
 *   ask_ranges   what the rings have. Takers first: so "now" has no event of a key without those
 *                before it
 *   ranged       the answer begins, or the client is told that he is behind
 *   tend_feeds   at each tick: a feed from every shard, also from new ones, and again where one
 * broke pump         rows become events, a piece at a time; a feed stands at a mark until its
 * giver's has come that far
 *
 * A feed is read only when its rows are used up: what a slow client has not taken stays in the
 * rings.
 */
#include "master/shards/merged_watch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/pool.h"
#include "common/http/http_client.h"
#include "common/http/http_request.h"
#include "common/http/http_text.h"
#include "master/context.h"
#include "master/index/changes.h"
#include "master/shards/merge.h"

enum {
    TICK_MS = 100,
    STALL_MS = 2 * WATCH_HEARTBEAT_MS,
    OFFLINE_MS = 10000, /* without a shard; then the watch ends, and the next one is told why */
    FEED_MAX = 4 * 1024 * 1024
};

struct feed {
    struct follow *follow;
    unsigned shard;
    struct http_call *call;
    struct buf rows;
    size_t used;
    uint64_t offline_ms; /* since when it is asked for in vain; 0: it is not */
};

struct follow {
    struct worker *worker;
    struct http_request *req;
    struct buf path;                /* of the feeds */
    struct watch_id id;             /* without a `last` until the ranges tell what is now */
    struct feed *feeds[SHARDS_MAX]; /* of id.places; NULL: not asked yet */
    size_t next_feed;               /* the one that is read next */
    struct merge merge;
    struct watch_id oldest, newest;
    struct loop_timer *timer;
    struct loop_later later;
    struct buf text, id_text;
    uint64_t heartbeat_ms;
    enum status st; /* why it is to end; ST_GONE: events cannot be had */
    bool begun, sending, last;
};

static void pump(void *arg);

static void feed_free(struct feed *feed)
{
    if (!feed)
        return;
    if (feed->call)
        http_call_cancel(feed->call);
    buf_free(&feed->rows);
    free(feed);
}

static void stop_feeds(struct follow *follow)
{
    for (size_t i = 0; i < follow->id.count; i++) {
        feed_free(follow->feeds[i]);
        follow->feeds[i] = NULL;
    }
    loop_timer_clear(follow->timer);
    loop_later_clear(follow->worker->loop, &follow->later);
}

/* It was answered. */
static void follow_free(struct follow *follow)
{
    stop_feeds(follow);
    changes_leave(follow->worker->master->changes);
    loop_timer_free(follow->timer);
    buf_free(&follow->path);
    buf_free(&follow->text);
    buf_free(&follow->id_text);
    free(follow);
}

static void fail_request(struct http_request *req, bool begun, enum status st, const char *why)
{
    if (begun)
        http_reply_end(req, false);
    else
        http_reply_status(req, st, why);
}

/* --- to the client --- */

static const char *id_text(struct follow *follow, const struct watch_id *id)
{
    buf_truncate(&follow->id_text, 0);
    watch_id_write(id, &follow->id_text);
    return buf_text(&follow->id_text);
}

static void add_comment(struct follow *follow, const char *text)
{
    buf_addf(&follow->text, ": %s\nid: %s\n\n", text, id_text(follow, &follow->id));
}

static void sent(void *arg, bool alive)
{
    struct follow *follow = arg;
    follow->sending = false;
    buf_clear(&follow->text);
    if (alive && !follow->last) {
        loop_later(follow->worker->loop, &follow->later);
        return;
    }
    http_reply_end(follow->req, alive);
    follow_free(follow);
}

static void send_text(struct follow *follow)
{
    follow->sending = true;
    follow->heartbeat_ms = loop_now_ms() + WATCH_HEARTBEAT_MS;
    if (buf_ok(&follow->text) && buf_ok(&follow->id_text))
        http_reply_piece(follow->req, follow->text.data, follow->text.len, sent, follow);
    else
        sent(follow, false);
}

/* --- what the rings have --- */

struct range {
    struct master *master;
    struct http_request *req;
    struct pool_job job;
    struct buf rows;
};

static void range_read(void *arg)
{
    struct range *range = arg;
    char name[16], text[48];
    uint64_t oldest, newest;
    changes_range(range->master->changes, &oldest, &newest);
    (void)snprintf(name, sizeof name, "%010u", shards_self(range->master->shards));
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, oldest, newest);
    entry_add_op(&range->rows, "", name, strlen(name), text, strlen(text));
    merge_end_rows(&range->rows, &(struct buf)BUF_INIT);
}

static void range_send(void *arg, enum status st, const char *why)
{
    struct range *range = arg;
    if (st)
        http_reply_status(range->req, st, why);
    else
        http_text_reply(range->req, 200, MERGE_ROWS, &range->rows);
    buf_free(&range->rows);
    free(range);
}

static void range_ready(void *range)
{
    range_send(range, ST_OK, NULL);
}

void follow_range(struct worker *worker, struct http_request *req)
{
    struct range *range = malloc(sizeof *range);
    if (!range) {
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    *range = (struct range){
        .master = worker->master,
        .req = req,
        .job = {.run = range_read, .done = range_ready, .arg = range, .loop = worker->loop}};
    shards_submit(worker, &range->job, range_send);
}

static bool add_range_row(void *arg, const struct entry_op *row)
{
    struct follow *follow = arg;
    char text[64], *rest;
    (void)snprintf(text, sizeof text, "%.*s %.*s", (int)row->key_len, row->key, (int)row->value_len,
                   row->value);
    unsigned shard = (unsigned)strtoul(text, &rest, 10);
    follow->oldest.places[follow->oldest.count++] =
        (struct watch_place){shard, strtoull(rest, &rest, 10)};
    follow->newest.places[follow->newest.count++] =
        (struct watch_place){shard, strtoull(rest, NULL, 10)};
    return follow->newest.count < SHARDS_MAX;
}

/* Shards that have joined since are followed from their first change. */
static void add_shards(struct watch_id *id, unsigned last)
{
    while (id->last < last && id->count < SHARDS_MAX)
        id->places[id->count++] = (struct watch_place){++id->last, 0};
}

static bool can_resume(const struct follow *follow)
{
    const struct watch_id *id = &follow->id;
    for (const struct watch_place *position = id->places; position < id->places + id->count;
         position++) {
        const struct watch_place *oldest = watch_id_find(&follow->oldest, position->shard),
                                 *newest = watch_id_find(&follow->newest, position->shard);
        if (!oldest || !newest || position->seen < oldest->seen || position->seen > newest->seen)
            return false;
    }
    unsigned leaves = follow->merge.leaves; /* only that one may have told all */
    bool skips_leaving = leaves && !watch_id_find(id, leaves);
    return id->last == follow->newest.last && id->count + skips_leaving == follow->newest.count;
}

static void add_range(struct follow *follow)
{
    buf_adds(&follow->text, "{\"oldest\":\"");
    watch_id_write(&follow->oldest, &follow->text);
    buf_adds(&follow->text, "\",\"sequence\":\"");
    watch_id_write(&follow->newest, &follow->text);
    buf_adds(&follow->text, "\"}\n");
}

static void ranges_received(void *arg, enum status st, const char *why)
{
    struct follow *follow = arg;
    struct http_request *req = follow->req;
    follow->oldest.last = follow->newest.last = follow->merge.last;
    if (!follow->id.last)
        follow->id = follow->newest;
    add_shards(&follow->id, follow->merge.last);
    if (st) {
        fail_request(req, follow->begun, st, why);
        follow_free(follow);
    } else if (follow->begun) {
        buf_adds(&follow->text, "event: behind\ndata: ");
        add_range(follow);
        buf_addc(&follow->text, '\n');
        follow->last = true;
        send_text(follow);
    } else if (!can_resume(follow)) {
        add_range(follow);
        http_text_reply(req, 410, HTTP_TEXT_JSON, &follow->text);
        follow_free(follow);
    } else {
        http_reply_header(req, "Content-Type", "text/event-stream");
        http_reply_header(req, "Cache-Control", "no-store");
        http_reply_header(req, "Larder-Sequence", id_text(follow, &follow->id));
        http_reply_start(req, 200);
        follow->begun = true;
        follow->last = http_request_method(req) == HTTP_HEAD;
        loop_timer_set(follow->timer, 0);
        add_comment(follow, "watching");
        send_text(follow);
    }
}

static void request_ranges(struct follow *follow)
{
    stop_feeds(follow);
    follow->oldest.count = follow->newest.count = 0;
    follow->merge = (struct merge){.worker = follow->worker,
                                   .takers_first = true,
                                   .take = add_range_row,
                                   .done = ranges_received,
                                   .arg = follow};
    buf_adds(&follow->merge.path, "/admin/events?range");
    merge_start(&follow->merge);
}

/* --- feeds --- */

static bool feed_received(void *arg, const char *data, size_t len)
{
    struct feed *feed = arg;
    struct follow *follow = feed->follow;
    int status = shards_answered(feed->call, feed->shard) ? http_call_status(feed->call) : 0;
    loop_later(follow->worker->loop, &follow->later);
    if (status == 410)
        follow->st = ST_GONE;
    if (status != 200)
        return false;
    feed->offline_ms = 0;
    buf_add(&feed->rows, data, len);
    return buf_ok(&feed->rows) && feed->rows.len <= FEED_MAX;
}

static void feed_ended(void *arg, struct http_call *call UNUSED, enum status st UNUSED)
{
    struct feed *feed = arg;
    feed->call = NULL;
}

/* Its first row that is not used, and how many bytes that has; 0: it has not come yet. */
static size_t feed_peek(const struct feed *feed, struct entry_op *row)
{
    const char *rows = buf_text(&feed->rows), *at = rows + feed->used;
    return entry_next_op(&at, rows + feed->rows.len, row) ? (size_t)(at - rows) - feed->used : 0;
}

/* An error is one that asking again does not help against. */
static enum status feed_open(struct feed *feed, uint64_t since)
{
    struct worker *worker = feed->follow->worker;
    struct buf url = BUF_INIT;
    enum status st = ST_NO_MEMORY;
    bool known = shard_map_find(shards_hold(worker->master->shards), feed->shard) != NULL;
    shards_release(worker->master->shards);
    if (!feed->offline_ms)
        feed->offline_ms = loop_now_ms();
    if (!known || loop_now_ms() - feed->offline_ms > OFFLINE_MS)
        return known ? ST_SHARD_UNAVAILABLE : ST_GONE;
    buf_clear(&feed->rows);
    feed->used = 0;
    buf_addf(&url, "%s&since=%" PRIu64, buf_text(&feed->follow->path), since);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = url.data,
                                        .write = feed_received,
                                        .pause_after_write = true,
                                        .done = feed_ended,
                                        .arg = feed,
                                        .stall_ms = STALL_MS};
    if (buf_ok(&url) && buf_ok(&feed->follow->path))
        feed->call = shards_call(worker, feed->shard, &spec, &st);
    buf_free(&url);
    return st == ST_SHARD_UNAVAILABLE ? ST_OK : st;
}

static void open_feeds(void *arg)
{
    struct follow *follow = arg;
    struct shards *shards = follow->worker->master->shards;
    struct entry_op row;
    add_shards(&follow->id, shards_hold(shards)->last);
    shards_release(shards);
    for (size_t i = 0; i < follow->id.count && !follow->st && !follow->last; i++) {
        struct feed *feed = follow->feeds[i];
        if (!feed && (feed = follow->feeds[i] = malloc(sizeof *feed)))
            *feed = (struct feed){.follow = follow, .shard = follow->id.places[i].shard};
        if (!feed)
            follow->st = ST_NO_MEMORY;
        else if (!feed->call && !feed_peek(feed, &row))
            follow->st = feed_open(feed, follow->id.places[i].seen);
    }
    loop_timer_set(follow->timer, TICK_MS);
    pump(follow);
}

/* --- events --- */

static void drop_shard(struct follow *follow, size_t i)
{
    feed_free(follow->feeds[i]);
    for (follow->id.count--; i < follow->id.count; i++) {
        follow->id.places[i] = follow->id.places[i + 1];
        follow->feeds[i] = follow->feeds[i + 1];
    }
    follow->feeds[i] = NULL;
    add_comment(follow, "a shard has left");
}

/* Whether a taker's mark has to wait for the giver's events up to `needed`. */
static bool must_wait(const struct follow *follow, struct watch_place mark,
                      struct watch_place needed)
{
    const struct watch_place *source = watch_id_find(&follow->id, needed.shard),
                             *source_newest = watch_id_find(&follow->newest, needed.shard),
                             *dest_newest = watch_id_find(&follow->newest, mark.shard);
    if (source_newest && dest_newest && mark.seen <= dest_newest->seen &&
        needed.seen > source_newest->seen)
        return false; /* that is a number of an index that the giver has lost */
    return source ? source->seen < needed.seen : needed.shard > follow->id.last;
}

/* False: that feed has none that can be used now. */
static bool use_row(struct follow *follow, size_t i)
{
    struct feed *feed = follow->feeds[i];
    struct entry_op row;
    char text[64], *rest;
    size_t len = feed ? feed_peek(feed, &row) : 0;
    if (!len)
        return false;
    if (!row.value) {
        drop_shard(follow, i);
        return true;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)row.key_len, row.key);
    struct watch_place place = {feed->shard, strtoull(text, &rest, 10)};
    unsigned source = (unsigned)strtoul(rest, &rest, 10);
    if (source && must_wait(follow, place, (struct watch_place){source, strtoull(rest, NULL, 10)}))
        return false;
    follow->id.places[i] = place;
    feed->used += len;
    if (row.value_len) {
        const char *id = id_text(follow, &follow->id);
        buf_addf(&follow->text, "id: %s\n%.*s,\"sequence\":\"%s\"}\n\n", id, (int)row.value_len,
                 row.value, id);
    }
    return true;
}

static void feed_resume(struct feed *feed)
{
    struct entry_op row;
    if (!feed || !feed->call || !feed->rows.len || feed_peek(feed, &row))
        return;
    memmove(feed->rows.data, feed->rows.data + feed->used, feed->rows.len - feed->used);
    buf_truncate(&feed->rows, feed->rows.len - feed->used);
    feed->used = 0;
    http_call_resume(feed->call);
}

static void pump(void *arg)
{
    struct follow *follow = arg;
    if (follow->sending)
        return;
    if (follow->st == ST_GONE) {
        request_ranges(follow);
        return;
    }
    for (size_t idle = 0; idle < follow->id.count && follow->text.len < WATCH_PIECE;)
        idle = use_row(follow, follow->next_feed++ % follow->id.count) ? 0 : idle + 1;
    for (size_t i = 0; i < follow->id.count; i++)
        feed_resume(follow->feeds[i]);
    follow->last = follow->st || changes_stopped(follow->worker->master->changes);
    if (follow->last || loop_now_ms() >= follow->heartbeat_ms)
        add_comment(follow, follow->st ? status_text(follow->st) : "heartbeat");
    if (follow->text.len || !buf_ok(&follow->text))
        send_text(follow);
}

void follow_start(struct worker *worker, struct http_request *req, const struct buf *prefix,
                  const struct watch_id *since, bool begun)
{
    struct follow *follow = calloc(1, sizeof *follow);
    if (!follow || !(follow->timer = loop_timer_new(worker->loop, open_feeds, follow))) {
        fail_request(req, begun, ST_NO_MEMORY, NULL);
        changes_leave(worker->master->changes);
        free(follow);
        return;
    }
    follow->worker = worker;
    follow->req = req;
    follow->begun = begun;
    follow->later = (struct loop_later){.fn = pump, .arg = follow};
    buf_adds(&follow->path, "/admin/events?rows");
    merge_add_key(&follow->path, "prefix", prefix);
    if (since)
        follow->id = *since;
    if (begun)
        open_feeds(follow);
    else
        request_ranges(follow);
}
