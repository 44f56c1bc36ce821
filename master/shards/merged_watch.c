/*
 * Serves a watch in a store with shards, by merging the feeds of all shards. merged_watch.h defines
 * feeds, rings and markers.
 *
 * 1. request_ranges() asks each shard which changes its ring holds. A watch that starts now begins
 *    at the end of each range. Destination shards are queried first. Otherwise such a watch could
 *    receive a moving key's event from the source, but miss a later one at the destination.
 * 2. ranges_received() begins the response, or reports that the client's position is no longer
 *    available.
 * 3. open_feeds() runs on a timer. It opens a feed from every shard that has none, including new
 *    shards and those whose feed has failed.
 * 4. pump() turns rows into events, and sends them one piece at a time. A feed pauses at a marker
 *    until the source shard's feed has caught up.
 *
 * More data is read from a feed only when its rows have been used up. Events that a slow client has
 * not read therefore stay in the shards' rings.
 */
#include "master/shards/merged_watch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json_writer.h"
#include "common/base/pool.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/index/changes.h"
#include "master/shards/merge.h"

enum {
    TICK_MS = 100,
    STALL_MS = 2 * WATCH_HEARTBEAT_MS,
    /* How long a shard may be unreachable before the watch ends. The client gets the reason when it
     * reconnects. */
    OFFLINE_MS = 10000,
    FEED_MAX = 4 * 1024 * 1024
};

struct feed {
    struct merged_watch *watch;
    unsigned shard;
    struct http_call *call;
    struct buf rows;     /* The data that has arrived. */
    size_t used;         /* The bytes of `rows` that have been consumed. */
    uint64_t offline_ms; /* When the attempts to open the feed began; 0 once data has arrived. */
};

struct merged_watch {
    struct worker *worker;
    struct http_request *req;
    watch_check *is_permitted;
    struct buf path; /* The path and query for requesting a feed. */
    /* How far the client has read each shard's changes (watch_id.h). If the watch starts now,
     * `id.last` is 0 until the ranges arrive. */
    struct watch_id id;
    /* The feed for each element of id.positions, or NULL if it has not been opened. */
    struct feed *feeds[SHARDS_MAX];
    size_t next_feed; /* A counter for reading the feeds in rotation. */
    struct merge merge;
    struct watch_id oldest, newest; /* The range of changes in each shard's ring. */
    struct loop_timer *timer;
    struct loop_later later;  /* Runs pump(). */
    struct buf text, id_text; /* The next piece to send, and the result of id_text(). */
    uint64_t heartbeat_ms;    /* When the next heartbeat is due. */
    enum status st; /* The reason to end the watch, if any. ST_GONE means that events were lost. */
    /* `begun` means that the response headers have been sent, `sending` that a piece is on its way,
     * and `last` that the response ends after the next piece. */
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

static void stop_feeds(struct merged_watch *watch)
{
    for (size_t i = 0; i < watch->id.count; i++) {
        feed_free(watch->feeds[i]);
        watch->feeds[i] = NULL;
    }
    loop_timer_clear(watch->timer);
    loop_later_clear(watch->worker->loop, &watch->later);
}

/* Frees a watch whose response has ended. */
static void watch_free(struct merged_watch *watch)
{
    stop_feeds(watch);
    changes_leave(watch->worker->master->changes);
    loop_timer_free(watch->timer);
    buf_free(&watch->path);
    buf_free(&watch->text);
    buf_free(&watch->id_text);
    free(watch);
}

/* --- Sending to the client --- */

/* Formats an ID. The result is valid until the next call. */
static const char *id_text(struct merged_watch *watch, const struct watch_id *id)
{
    buf_truncate(&watch->id_text, 0);
    watch_id_write(id, &watch->id_text);
    return buf_text(&watch->id_text);
}

static void add_comment(struct merged_watch *watch, const char *text)
{
    buf_addf(&watch->text, ": %s\nid: %s\n\n", text, id_text(watch, &watch->id));
}

static void sent(void *arg, bool alive)
{
    struct merged_watch *watch = arg;
    watch->sending = false;
    buf_clear(&watch->text);
    if (alive && !watch->last) {
        loop_later(watch->worker->loop, &watch->later);
        return;
    }

    http_reply_end(watch->req, alive);
    watch_free(watch);
}

static void send_text(struct merged_watch *watch)
{
    watch->sending = true;
    watch->heartbeat_ms = loop_now_ms() + WATCH_HEARTBEAT_MS;
    if (watch->is_permitted(watch->worker, watch->req))
        http_reply_piece(watch->req, watch->text.data, watch->text.len, sent, watch);
    else
        sent(watch, false);
}

/* --- The range of changes in each ring --- */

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
    merge_end_rows(&range->rows, &(struct buf){});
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

void merged_watch_range(struct worker *worker, struct http_request *req)
{
    struct range *range = xmalloc(sizeof *range);
    *range = (struct range){
        .master = worker->master,
        .req = req,
        .job = {.run = range_read, .done = range_ready, .arg = range, .loop = worker->loop}};
    shards_submit(worker, &range->job, range_send);
}

/* Stores one shard's range. Returns false, which ends the merge, if there is no space for
 * another. */
static bool add_range_row(void *arg, const struct entry_op *row)
{
    struct merged_watch *watch = arg;
    char text[64], *rest;
    (void)snprintf(text, sizeof text, "%.*s %.*s", (int)row->key_len, row->key, (int)row->value_len,
                   row->value);
    unsigned shard = (unsigned)strtoul(text, &rest, 10);
    watch->oldest.positions[watch->oldest.count++] =
        (struct watch_position){shard, strtoull(rest, &rest, 10)};
    watch->newest.positions[watch->newest.count++] =
        (struct watch_position){shard, strtoull(rest, NULL, 10)};
    return watch->newest.count < SHARDS_MAX;
}

/* Extends the ID with the shards that have joined since it was issued. They are read from their
 * first change. */
static void add_shards(struct watch_id *id, unsigned last)
{
    while (id->last < last && id->count < SHARDS_MAX) {
        id->last++;
        id->positions[id->count++] = (struct watch_position){id->last, 0};
    }
}

/* Returns whether the rings still hold every event after the client's position. */
static bool can_resume(const struct merged_watch *watch)
{
    const struct watch_id *id = &watch->id;
    for (const struct watch_position *position = id->positions;
         position < id->positions + id->count; position++) {
        const struct watch_position *oldest = watch_id_find(&watch->oldest, position->shard),
                                    *newest = watch_id_find(&watch->newest, position->shard);
        if (!oldest || !newest || position->seen < oldest->seen || position->seen > newest->seen)
            return false;
    }

    /* The ID must mention every shard. The exception is a shard that is leaving, which is dropped
     * from the ID once all its events have been delivered. */
    unsigned leaves = watch->merge.leaving;
    bool skips_leaving = leaves && !watch_id_find(id, leaves);
    return id->last == watch->newest.last && id->count + skips_leaving == watch->newest.count;
}

static void add_range(struct merged_watch *watch)
{
    json_begin(&watch->text);
    json_put_text(&watch->text, "oldest", id_text(watch, &watch->oldest));
    json_put_text(&watch->text, "sequence", id_text(watch, &watch->newest));
    json_close_object(&watch->text);
    json_break(&watch->text);
}

static void ranges_received(void *arg, enum status st, const char *why)
{
    struct merged_watch *watch = arg;
    struct http_request *req = watch->req;

    watch->oldest.last = watch->newest.last = watch->merge.last;
    if (!watch->id.last)
        watch->id = watch->newest;
    add_shards(&watch->id, watch->merge.last);

    if (st) {
        if (watch->begun)
            http_reply_end(req, false);
        else
            http_reply_status(req, st, why);
        watch_free(watch);
    } else if (watch->begun) {
        /* The watch has lost events while it ran, so end it with the range that is available. */
        buf_adds(&watch->text, "event: behind\ndata: ");
        add_range(watch);
        buf_addc(&watch->text, '\n');
        watch->last = true;
        send_text(watch);
    } else if (!can_resume(watch)) {
        add_range(watch);
        http_text_reply(req, 410, HTTP_TEXT_JSON, &watch->text);
        watch_free(watch);
    } else {
        http_reply_header(req, "Content-Type", "text/event-stream");
        http_reply_header(req, "Cache-Control", "no-store");
        http_reply_header(req, HEADER_SEQUENCE, id_text(watch, &watch->id));
        http_reply_start(req, 200);
        watch->begun = true;
        watch->last = http_request_method(req) == HTTP_HEAD;
        loop_timer_set(watch->timer, 0);
        add_comment(watch, "watching");
        send_text(watch);
    }
}

static void request_ranges(struct merged_watch *watch)
{
    stop_feeds(watch);
    watch->oldest.count = watch->newest.count = 0;
    watch->merge = (struct merge){.worker = watch->worker,
                                  .destinations_first = true,
                                  .add_row = add_range_row,
                                  .done = ranges_received,
                                  .arg = watch};
    buf_adds(&watch->merge.path, ROUTE_EVENTS "?range");
    merge_start(&watch->merge);
}

/* --- Reading the feeds --- */

/* Stores data from a feed. Returning false ends the request, and open_feeds() then opens the feed
 * again. A 410 means that the shard's ring no longer has the position, which ends the watch. */
static bool feed_received(void *arg, const char *data, size_t len)
{
    struct feed *feed = arg;
    struct merged_watch *watch = feed->watch;
    int status =
        shards_response_version(feed->call, feed->shard) ? http_call_status(feed->call) : 0;

    loop_later(watch->worker->loop, &watch->later);
    if (status == 410)
        watch->st = ST_GONE;
    if (status != 200)
        return false;

    feed->offline_ms = 0;
    buf_add(&feed->rows, data, len);
    return feed->rows.len <= FEED_MAX;
}

static void feed_ended(void *arg, struct http_call *, enum status)
{
    struct feed *feed = arg;
    feed->call = NULL;
}

/* Decodes the feed's next row without consuming it. Returns its size in bytes, or 0 if no complete
 * row has arrived. */
static size_t feed_peek(const struct feed *feed, struct entry_op *row)
{
    const char *rows = buf_text(&feed->rows), *at = rows + feed->used;
    return entry_next_op(&at, rows + feed->rows.len, row) ? (size_t)(at - rows) - feed->used : 0;
}

/* Requests the feed from the given position. Returns an error only if retrying would not help. */
static enum status feed_open(struct feed *feed, uint64_t since)
{
    struct worker *worker = feed->watch->worker;
    SCOPED_BUF url = {};

    bool known = shard_map_find(shards_hold(worker->master->shards), feed->shard) != NULL;
    shards_release(worker->master->shards);
    if (!feed->offline_ms)
        feed->offline_ms = loop_now_ms();
    if (!known || loop_now_ms() - feed->offline_ms > OFFLINE_MS)
        return known ? ST_SHARD_UNAVAILABLE : ST_GONE;

    buf_clear(&feed->rows);
    feed->used = 0;
    buf_adds(&url, buf_text(&feed->watch->path));
    url_put_uint(&url, "since", since);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = url.data,
                                        .write = feed_received,
                                        .pause_after_write = true,
                                        .done = feed_ended,
                                        .arg = feed,
                                        .stall_ms = STALL_MS};

    /* If the shard is down, the next tick tries again. */
    feed->call = shards_call(worker, feed->shard, &spec);
    return ST_OK;
}

static void open_feeds(void *arg)
{
    struct merged_watch *watch = arg;
    struct shards *shards = watch->worker->master->shards;
    struct entry_op row;
    add_shards(&watch->id, shards_hold(shards)->last);
    shards_release(shards);

    for (size_t i = 0; i < watch->id.count && !watch->st && !watch->last; i++) {
        struct feed *feed = watch->feeds[i];
        if (!feed) {
            feed = xmalloc(sizeof *feed);
            watch->feeds[i] = feed;
            *feed = (struct feed){.watch = watch, .shard = watch->id.positions[i].shard};
        }

        if (!feed->call && !feed_peek(feed, &row))
            watch->st = feed_open(feed, watch->id.positions[i].seen);
    }

    loop_timer_set(watch->timer, TICK_MS);
    pump(watch);
}

/* --- Turning rows into events --- */

/* Removes a shard that has left the store, after its last event. */
static void drop_shard(struct merged_watch *watch, size_t i)
{
    feed_free(watch->feeds[i]);
    for (watch->id.count--; i < watch->id.count; i++) {
        watch->id.positions[i] = watch->id.positions[i + 1];
        watch->feeds[i] = watch->feeds[i + 1];
    }
    watch->feeds[i] = NULL;
    add_comment(watch, "a shard has left");
}

/* Returns whether a destination shard's marker must wait until the source shard's events up to
 * `needed` have been delivered. */
static bool must_wait(const struct merged_watch *watch, struct watch_position mark,
                      struct watch_position needed)
{
    const struct watch_position *source = watch_id_find(&watch->id, needed.shard),
                                *source_newest = watch_id_find(&watch->newest, needed.shard),
                                *dest_newest = watch_id_find(&watch->newest, mark.shard);

    /* If the marker already existed when the destination reported its range, the source had reached
     * `needed` by then. The source reported its own range afterwards. If that range ends before
     * `needed`, the source must therefore have lost its index, and the events that the marker waits
     * for will never arrive. */
    if (source_newest && dest_newest && mark.seen <= dest_newest->seen &&
        needed.seen > source_newest->seen)
        return false;

    /* If the ID lacks the source, that shard either has left after its last event, or is so new
     * that its feed has not been opened yet. */
    return source ? source->seen < needed.seen : needed.shard > watch->id.last;
}

/* Consumes the next row of feed `i`. Returns false if the feed has no row, or is waiting at a
 * marker. */
static bool use_row(struct merged_watch *watch, size_t i)
{
    struct feed *feed = watch->feeds[i];
    struct entry_op row;
    char text[64], *rest;
    size_t len = feed ? feed_peek(feed, &row) : 0;
    if (!len)
        return false;
    if (!row.value) {
        drop_shard(watch, i);
        return true;
    }

    (void)snprintf(text, sizeof text, "%.*s", (int)row.key_len, row.key);
    struct watch_position place = {feed->shard, strtoull(text, &rest, 10)};
    unsigned source = (unsigned)strtoul(rest, &rest, 10);
    if (source) {
        struct watch_position needed = {source, strtoull(rest, NULL, 10)};
        if (must_wait(watch, place, needed))
            return false;
    }

    watch->id.positions[i] = place;
    feed->used += len;
    if (row.value_len) {
        const char *id = id_text(watch, &watch->id);
        /* The row ends with the event's JSON object, which is still open. */
        buf_addf(&watch->text, "id: %s\n%.*s", id, (int)row.value_len, row.value);
        json_put_text(&watch->text, "sequence", id);
        json_close_object(&watch->text);
        buf_adds(&watch->text, "\n\n");
    }
    return true;
}

/* Reads more from a feed whose complete rows have all been consumed. */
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

/* Sends the client the next piece, if there is anything to send. If events were lost, it instead
 * fetches the ranges, with which ranges_received() ends the watch. */
static void pump(void *arg)
{
    struct merged_watch *watch = arg;
    if (watch->sending)
        return;
    if (watch->st == ST_GONE) {
        request_ranges(watch);
        return;
    }

    /* Take rows from the feeds in turn, until none has a usable row or the piece is full. */
    for (size_t idle = 0; idle < watch->id.count && watch->text.len < WATCH_PIECE;) {
        size_t i = watch->next_feed++ % watch->id.count;
        bool used = use_row(watch, i);
        idle = used ? 0 : idle + 1;
    }
    for (size_t i = 0; i < watch->id.count; i++)
        feed_resume(watch->feeds[i]);

    watch->last = watch->st || changes_stopped(watch->worker->master->changes);
    if (watch->last || loop_now_ms() >= watch->heartbeat_ms)
        add_comment(watch, watch->st ? status_text(watch->st) : "heartbeat");
    if (watch->text.len)
        send_text(watch);
}

void merged_watch_start(struct worker *worker, struct http_request *req, const struct buf *prefix,
                        const struct watch_id *since, bool begun, watch_check *is_permitted)
{
    struct merged_watch *watch = xcalloc(1, sizeof *watch);
    watch->timer = loop_timer_new(worker->loop, open_feeds, watch);
    watch->worker = worker;
    watch->req = req;
    watch->begun = begun;
    watch->is_permitted = is_permitted;
    watch->later = (struct loop_later){.fn = pump, .arg = watch};

    buf_adds(&watch->path, ROUTE_EVENTS "?rows");
    merge_add_key(&watch->path, "prefix", prefix);
    if (since)
        watch->id = *since;

    if (begun)
        open_feeds(watch);
    else
        request_ranges(watch);
}
