/*
 * Serves GET /PREFIX?watch[&since=N], which streams changes as server-sent events as soon as they
 * become visible.
 *
 * Events come from the ring, a bounded buffer of recent changes (changes.h). A watch runs as
 * follows:
 *
 * 1. start() finds the starting position: Last-Event-ID, since=, or else the newest change. A
 *    position that is not in the ring gets a 410.
 * 2. watch_pump() sends the available events, in pieces of about WATCH_PIECE bytes.
 *    watch_piece_sent() calls it again after each piece.
 * 3. If there are no events, the watch waits until watch_woken() is called. Meanwhile, watch_tick()
 *    sends heartbeats, which detect clients that have disconnected.
 * 4. watch_finish() ends the response. It replaces the next piece or heartbeat if the client has
 *    lost its permission.
 *
 * Even for a slow client, the watch buffers only one piece, because the unread events stay in the
 * ring. If the ring drops them, the client receives a "behind" event, and the watch ends.
 *
 * An event for an object whose MD5 is pending (repair/late_md5.h) is held back until it has that
 * MD5. The events after it wait too, so that their order is kept.
 *
 * In a store with shards, a watch without ?own is handed to shards/merged_watch.c. That module
 * reads a feed from each shard: a stream of the shard's events, encoded as rows (merged_watch.h).
 * This file also serves those feeds, at GET /admin/events.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/json_key.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/protocol/headers.h"
#include "master/api/api.h"
#include "master/api/permit.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/changes.h"
#include "master/repair/late_md5.h"
#include "master/shards/merge.h"
#include "master/shards/merged_watch.h"

enum watch_kind {
    WATCH_STORE, /* A client's watch of all shards. */
    WATCH_LOCAL, /* A client's watch with ?own, which covers only this shard. */
    /* A feed for a merged watch. It does not count against --max-watchers, because the merged watch
     * is already counted by the master that serves it. admit() applies a separate limit to
     * feeds. */
    WATCH_FEED
};

struct watch {
    struct worker *worker;
    struct http_request *req;
    enum watch_kind kind;
    struct changes_watcher watcher;
    struct buf prefix;
    struct buf text;  /* The piece that is being built or sent. */
    struct buf event; /* Scratch space for the event in a feed's row. */
    struct loop_timer *timer;
    /* True if the timer is set to resume reading, after other connections have run or to check a
     * held event again. False if it is set for a heartbeat. */
    bool yields;
    bool last; /* True if the response ends after the current piece. */
    /* The last event that was held back because its MD5 may be pending. */
    struct {
        uint64_t sequence;
        struct key key;
        bool waiting; /* The watch is stopped in front of the event. */
        /* When the event was first held back, and when the last heartbeat was due since then. */
        uint64_t since_ms, heartbeat_ms;
    } held;
};

static void watch_piece_sent(void *arg, bool alive);
static void watch_woken(void *arg);
static void watch_tick(void *arg);
static void watch_finish(struct watch *watch, bool complete);
static void watch_free(struct watch *watch);

/* --- Starting a watch --- */

/* Parses the starting position and the prefix. Last-Event-ID overrides since=, because a browser
 * that reconnects repeats the original URL and sends its current position in that header. */
static enum status parse(struct watch *watch, struct watch_id *since)
{
    size_t len;
    char text[WATCH_ID_TEXT];
    const char *query = http_request_query(watch->req, &len);
    const char *last = http_request_header(watch->req, "Last-Event-ID");
    long n = key_query(query, len, "since", text, sizeof text);
    /* key_query() returns -1 if the parameter is absent, and -2 if it is invalid. */
    if ((last || n != -1) && (n == -2 || !watch_id_parse(since, last ? last : text)))
        return ST_BAD_REQUEST;

    /* `since->last` is the highest shard number in the ID, so it is 0 if the client has sent no
     * position. */
    if (since->last)
        watch->watcher.seen = since->positions[0].seen;

    enum status st = watch->kind == WATCH_FEED ? input_text(watch->req, "prefix", &watch->prefix)
                                               : input_prefix(watch->req, &watch->prefix);
    watch->watcher.prefix = buf_text(&watch->prefix);
    watch->watcher.prefix_len = watch->prefix.len;
    return st;
}

/* Appends the range of changes that the ring holds. A client that has missed events can list the
 * keys, and then watch from `sequence`. */
static void add_range(const struct watch *watch, struct buf *out)
{
    uint64_t oldest, newest;
    changes_range(watch->worker->master->changes, &oldest, &newest);
    json_begin(out);
    json_put_uint(out, "oldest", oldest);
    json_put_uint(out, "sequence", newest);
    json_close_object(out);
}

static void send_text(struct watch *watch)
{
    if (permit_still_holds(watch->worker, watch->req))
        http_reply_piece(watch->req, buf_text(&watch->text), watch->text.len, watch_piece_sent,
                         watch);
    else
        watch_finish(watch, false);
}

/* Appends a row to a feed. The row has the watch's position, and either a `mark` of keys that moved
 * between shards, or an `event`, or neither. If `event` is NULL, the row means that the shard has
 * left the store and no more events will follow. */
static void add_row(struct watch *watch, const char *mark, size_t mark_len, const char *event)
{
    char seen[24];
    (void)snprintf(seen, sizeof seen, "%" PRIu64, watch->watcher.seen);
    entry_add_op(&watch->text, seen, mark, mark_len, event, event ? strlen(event) : 0);
}

/* Appends a comment line, which clients of server-sent events ignore, and the current ID. A feed
 * gets an empty row instead. */
static void add_comment(struct watch *watch, const char *text)
{
    if (watch->kind == WATCH_FEED)
        add_row(watch, "", 0, "");
    else
        buf_addf(&watch->text, ": %s\nid: %" PRIu64 "\n\n", text, watch->watcher.seen);
}

static bool needs_merge(const struct watch *watch)
{
    return watch->kind == WATCH_STORE && shards_active(watch->worker->master->shards);
}

/* Counts a new watch or feed. Returns false if too many are open. */
static bool admit(struct master *master, enum watch_kind kind)
{
    if (kind != WATCH_FEED)
        return changes_admit(master->changes, master->config->max_watchers);

    if (atomic_fetch_add(&master->feeds, 1) < master->config->max_connections / 2)
        return true;
    atomic_fetch_sub(&master->feeds, 1);
    return false;
}

static void start(struct worker *worker, struct http_request *req, enum watch_kind kind)
{
    struct watch_id since = {.last = 0};
    uint64_t oldest, newest;
    struct watch *watch = xcalloc(1, sizeof *watch);
    watch->timer = loop_timer_new(worker->loop, watch_tick, watch);

    changes_range(worker->master->changes, &oldest, &newest);
    watch->worker = worker;
    watch->req = req;
    watch->kind = kind;
    watch->watcher = (struct changes_watcher){
        .seen = newest, .wake = watch_woken, .arg = watch, .loop = worker->loop};

    enum status st = parse(watch, &since);
    bool merged = needs_merge(watch);
    /* A store without shards accepts only a position in the changes of shard 1. */
    if (!st && !merged && since.last && (since.last > 1 || !since.count))
        st = ST_BAD_REQUEST;

    if (st) {
        const char *expected =
            merged ? "since= must be the ID of an event" : "since= must be a number";
        http_reply_status(req, st, st == ST_BAD_REQUEST ? expected : NULL);
    } else if (!merged && (watch->watcher.seen < oldest || watch->watcher.seen > newest)) {
        add_range(watch, &watch->text);
        buf_addc(&watch->text, '\n');
        http_text_reply(req, 410, HTTP_TEXT_JSON, &watch->text);
    } else if (!admit(worker->master, kind)) {
        http_reply_status(req, ST_BUSY, "too many watches are open; try again later");
    } else if (merged) {
        merged_watch_start(worker, req, &watch->prefix, since.last ? &since : NULL, false,
                           permit_still_holds);
    } else {
        http_reply_header(req, "Content-Type",
                          kind == WATCH_FEED ? MERGE_ROWS : "text/event-stream");
        http_reply_header(req, "Cache-Control", "no-store");
        http_reply_headerf(req, HEADER_SEQUENCE, "%" PRIu64, watch->watcher.seen);
        http_reply_start(req, 200);

        add_comment(watch, "watching");
        watch->last = http_request_method(req) == HTTP_HEAD;
        send_text(watch);
        return;
    }
    watch_free(watch);
}

void watch_start(struct worker *worker, struct http_request *req)
{
    start(worker, req, http_request_has(req, "own") ? WATCH_LOCAL : WATCH_STORE);
}

void watch_feed(struct worker *worker, struct http_request *req)
{
    if (http_request_has(req, "range"))
        merged_watch_range(worker, req);
    else
        start(worker, req, WATCH_FEED);
}

/* --- Sending events --- */

/* Appends an event without its closing brace, so that a merged watch can add its own sequence.
 * If `numbered` is set, the event has this shard's sequence number. */
static void add_event(struct buf *out, const struct changes_item *item, bool numbered)
{
    buf_addf(out, "event: %s\ndata: ", changes_event_text(item->event));
    json_begin(out);
    json_put_key(out, "key", item->key, item->key_len);
    if (numbered)
        json_put_uint(out, "sequence", item->sequence);
    if (item->has_size)
        json_put_uint(out, "size", item->size);
    if (*item->md5)
        json_put_text(out, "md5", item->md5);
}

/* Stops the watch in front of an event whose MD5 may be pending, and returns true if it did. No
 * event is held back twice. */
static bool hold(struct watch *watch, const struct changes_item *item)
{
    if (*item->md5 || !item->has_size || item->size < LATE_MD5_SIZE_MIN ||
        item->sequence == watch->held.sequence ||
        key_from_bytes(&watch->held.key, item->key, item->key_len))
        return false;

    watch->held.sequence = item->sequence;
    watch->held.waiting = true;
    watch->held.since_ms = watch->held.heartbeat_ms = loop_now_ms();
    return true;
}

/* Returns true if the held event must wait longer. The watch is then pumped again later. */
static bool keep_holding(struct watch *watch)
{
    uint64_t now = loop_now_ms();
    if (now - watch->held.since_ms >= LATE_MD5_WAIT_MS)
        watch->held.waiting = false;
    if (watch->held.waiting)
        watch->held.waiting = late_md5_demand(watch->worker->master, &watch->held.key);
    if (!watch->held.waiting)
        return false;

    if (now - watch->held.heartbeat_ms >= WATCH_HEARTBEAT_MS) {
        watch->held.heartbeat_ms = now;
        add_comment(watch, "heartbeat");
        send_text(watch);
    } else {
        watch->yields = true;
        loop_timer_set(watch->timer, LATE_MD5_POLL_MS);
    }
    return true;
}

/* Adds an event from the ring to the current piece. Returns false to stop reading, because the
 * event is held back or the piece is full. */
static bool add_item(void *arg, const struct changes_item *item)
{
    struct watch *watch = arg;
    if (hold(watch, item))
        return false;

    if (item->event == CHANGES_MARK) {
        if (watch->kind == WATCH_FEED)
            add_row(watch, item->key, item->key_len, "");
    } else if (watch->kind == WATCH_FEED) {
        buf_clear(&watch->event);
        add_event(&watch->event, item, false);
        add_row(watch, "", 0, buf_text(&watch->event));
    } else {
        buf_addf(&watch->text, "id: %" PRIu64 "\n", item->sequence);
        add_event(&watch->text, item, true);
        json_close_object(&watch->text);
        buf_adds(&watch->text, "\n\n");
    }

    return watch->text.len < WATCH_PIECE;
}

/* Returns whether this shard has handed over all its keys, or has been removed from the store. */
static bool has_left(struct shards *shards)
{
    const struct shard_map *map = shards_hold(shards);
    bool left = map->self && (map->leaves == map->self ? shard_map_sent_all(map)
                                                       : !shard_map_find(map, map->self));
    shards_release(shards);
    return left;
}

/* Reads the next events, and then sends them, ends the watch, or waits for more. */
static void watch_pump(struct watch *watch)
{
    struct changes *changes = watch->worker->master->changes;
    bool more;
    buf_clear(&watch->text);
    if (keep_holding(watch))
        return;

    uint64_t seen = watch->watcher.seen;
    bool feeds = watch->kind == WATCH_FEED;
    /* Check this before reading. A shard that has left adds no more events to the ring, so the read
     * below is then certain to see its last event. */
    bool left = feeds && has_left(watch->worker->master->shards);
    enum status st = changes_read(changes, &watch->watcher, add_item, watch, &more);

    /* The next read must begin with the held event. */
    if (watch->held.waiting) {
        watch->watcher.seen = watch->held.sequence - 1;
        more = true;
    }

    /*
     * If a shard has just joined the store, this watch must become a merged watch. This check must
     * follow the read, because an earlier check would miss a shard that joins in between.
     *
     * The read may then have skipped markers, which record that keys moved between shards
     * (merged_watch.h). A merged watch needs those markers, so it starts from the position before
     * the read.
     */
    if (needs_merge(watch)) {
        const struct watch_id since = {.last = 1, .count = 1, .positions = {{1, seen}}};
        merged_watch_start(watch->worker, watch->req, &watch->prefix, &since, true,
                           permit_still_holds);
        watch_free(watch);
    } else if (feeds && (st || (!more && (left || changes_stopped(changes))))) {
        /* After an error, just end the feed. If the reader has fallen behind, its next request gets
         * a 410. */
        add_row(watch, "", 0, left && !st ? NULL : "");
        watch->last = true;
        send_text(watch);
    } else if (st == ST_GONE) { /* The ring has dropped events that the client has not seen. */
        buf_clear(&watch->text);
        buf_adds(&watch->text, "event: behind\ndata: ");
        add_range(watch, &watch->text);
        buf_adds(&watch->text, "\n\n");
        watch->last = true;
        send_text(watch);
    } else if (watch->text.len) {
        send_text(watch);
    } else if (changes_stopped(changes) && !watch->held.waiting) {
        watch_finish(watch, true);
    } else {
        bool waits = false;
        if (!more)
            waits = changes_wait(changes, &watch->watcher);
        watch->yields = !waits;
        loop_timer_set(watch->timer, watch->yields ? 0 : WATCH_HEARTBEAT_MS);
    }
}

static void watch_piece_sent(void *arg, bool alive)
{
    struct watch *watch = arg;
    if (alive && !watch->last)
        watch_pump(watch);
    else
        watch_finish(watch, alive);
}

static void watch_woken(void *arg)
{
    struct watch *watch = arg;
    loop_timer_clear(watch->timer);
    watch_pump(watch);
}

static void watch_tick(void *arg)
{
    struct watch *watch = arg;
    if (watch->yields) {
        watch_pump(watch);
        return;
    }
    if (!changes_cancel(watch->worker->master->changes, &watch->watcher))
        return; /* A call to watch_woken() is already queued. */

    buf_clear(&watch->text);
    /* The heartbeat carries the current ID. That keeps a client's position up to date even if few
     * events match its prefix. */
    add_comment(watch, "heartbeat");
    send_text(watch);
}

static void watch_finish(struct watch *watch, bool complete)
{
    http_reply_end(watch->req, complete);
    if (watch->kind == WATCH_FEED)
        atomic_fetch_sub(&watch->worker->master->feeds, 1);
    else
        changes_leave(watch->worker->master->changes);
    watch_free(watch);
}

static void watch_free(struct watch *watch)
{
    loop_timer_free(watch->timer);
    buf_free(&watch->prefix);
    buf_free(&watch->text);
    buf_free(&watch->event);
    free(watch);
}
