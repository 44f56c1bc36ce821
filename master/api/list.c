/*
 * Serves GET /PREFIX?list and GET /PREFIX?unlinked, which list keys as JSON. Both accept start= and
 * limit=.
 *
 * Without a limit, the keys are streamed in pieces of about 64 KiB, so that only one piece is in
 * memory at a time:
 *
 * 1. The pager (pager.h) calls list_read() to read a piece from the local index, or merges the
 *    piece from all shards.
 * 2. list_send() sends the piece.
 * 3. list_piece_sent() starts the next piece, or ends the response.
 *
 * For compatibility with minikeyvalue, the `next` field precedes the keys, although its value is
 * known only after they have been read. A page with a limit is therefore read as a single piece.
 * The page ends early once it reaches 8 MiB, and `next` then gives the key to continue from.
 * Without a limit, `next` is always "".
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "master/api/api.h"
#include "master/api/permit.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/shards/pager.h"

enum {
    PIECE = 64 * 1024,
    MERGED_PIECE = 2000, /* The number of keys in a piece that is merged from shards. */
    PAGE = 8 * 1024 * 1024,
    LIMIT_MAX = 1000000 /* minikeyvalue has this maximum too. */
};

struct list {
    struct http_request *req;
    struct pager pager;
    /* True if another master will merge the page, and wants rows (merge.h) instead of JSON. */
    bool rows;
    enum key_state wanted;
    uint64_t limit; /* The maximum number of keys, or 0 to stream all keys. */
    uint64_t count; /* The number of keys listed so far. */
    uint64_t sent;  /* The number of keys in earlier pieces. */
    struct buf prefix;
    struct buf start; /* The key at which the current piece begins. */
    struct buf keys;  /* The current piece, as comma-separated JSON strings or as rows. */
    /* The key at which the next piece begins, or empty if this piece is the last. */
    struct buf next;
    bool started; /* True once the response headers have been sent. */
};

static enum status list_read(void *arg);
static void prepare_merge(void *arg, struct buf *path);
static bool add_merged_key(void *arg, const struct entry_op *row);
static void list_send(void *arg, enum status st, const char *why);
static void list_piece_sent(void *arg, bool alive);
static void list_free(struct list *list);

static enum status parse(struct list *list)
{
    enum status st = input_prefix(list->req, &list->prefix);
    if (!st)
        st = input_text(list->req, "start", &list->start);
    if (!st && !input_number(list->req, "limit", &list->limit))
        st = ST_BAD_REQUEST;

    /* With ?own, only this shard's keys are listed. A master that merges a page adds ?rows. */
    list->wanted = http_request_has(list->req, "unlinked") ? KEY_UNLINKED : KEY_LIVE;
    list->pager.local = http_request_has(list->req, "own");
    list->pager.merge.expected = list->limit ? list->limit : MERGED_PIECE;
    list->rows = list->pager.local && list->limit && http_request_has(list->req, "rows");
    return !st && list->limit > LIMIT_MAX ? ST_TOO_LARGE : st;
}

void list_start(struct worker *worker, struct http_request *req)
{
    struct list *list = xcalloc(1, sizeof *list);
    list->req = req;
    list->pager = (struct pager){.merge = {.worker = worker,
                                           .start = &list->start,
                                           .add_row = add_merged_key,
                                           .done = list_send,
                                           .arg = list},
                                 .read = list_read,
                                 .prepare_merge = prepare_merge};

    enum status st = parse(list);
    if (st)
        list_send(list, st,
                  st == ST_TOO_LARGE ? "limit must not exceed 1000000; omit it to list all keys"
                                     : NULL);
    else
        pager_start(&list->pager);
}

/* --- On the thread pool --- */

/* Appends a key to the current piece. If the piece is full, saves the key as the start of the next
 * piece, and returns false. `piece_is_full` applies only to a listing without a limit. */
static bool add_key(struct list *list, const char *key, size_t len, bool piece_is_full)
{
    bool is_full =
        list->limit ? list->count == list->limit || list->keys.len >= PAGE : piece_is_full;
    if (is_full) {
        buf_add(&list->next, key, len);
        return false;
    }

    /* The writer cannot place this comma, because a later piece begins in an empty buffer. */
    if (list->count && !list->rows)
        buf_addc(&list->keys, ',');
    list->count++;

    if (list->rows)
        entry_add_op(&list->keys, "", key, len, "", 0);
    else
        json_add_string(&list->keys, key, len);
    return true;
}

static bool add_local_key(void *arg, const char *key, size_t len, enum key_state state)
{
    struct list *list = arg;
    if (state != list->wanted || key_is_internal(key, len))
        return true;
    return add_key(list, key, len, list->keys.len >= PIECE);
}

static bool add_merged_key(void *arg, const struct entry_op *row)
{
    struct list *list = arg;
    return add_key(list, row->key, row->key_len, list->count - list->sent == MERGED_PIECE);
}

static enum status list_read(void *arg)
{
    struct list *list = arg;
    return index_scan_states(list->pager.merge.worker->master->index, &list->prefix, &list->start,
                             list->limit, add_local_key, list);
}

/* --- On the event loop --- */

/* Writes the path and query with which each shard is asked for its part, and discards what a local
 * read has added to the current piece. */
static void prepare_merge(void *arg, struct buf *path)
{
    struct list *list = arg;
    /* Encode the 'a' of "/admin/", so that the shard does not treat the path as an admin route. */
    size_t skip = key_is_admin(buf_text(&list->prefix), list->prefix.len) ? strlen("/a") : 0;
    buf_adds(path, skip ? "/%61" : "");
    key_encode(path, buf_text(&list->prefix) + skip, list->prefix.len - skip);
    buf_adds(path, list->wanted == KEY_LIVE ? "?list" : "?unlinked");

    buf_clear(&list->keys);
    buf_clear(&list->next);
    list->count = list->sent;
}

/* Appends the current piece to `text`. The first piece is preceded by the start of the JSON object,
 * and the last piece is followed by its end. */
static void add_json(const struct list *list, struct buf *text)
{
    if (!list->started) {
        json_begin(text);
        json_put_bytes(text, "next", buf_text(&list->next), list->limit ? list->next.len : 0);
        json_open_array(text, "keys");
    }
    buf_add(text, buf_text(&list->keys), list->keys.len);
    if (list->limit || !list->next.len) {
        json_close_array(text);
        json_close_object(text);
    }
}

/* Sends the piece that has been read, or the error. Frees `list`, unless the piece is streamed. */
static void list_send(void *arg, enum status st, const char *why)
{
    struct list *list = arg;
    SCOPED_BUF text = {};
    if (!st && list->started && !permit_still_holds(list->pager.merge.worker, list->req))
        st = ST_DENIED;
    if (!st && !list->rows)
        add_json(list, &text);

    /* A streamed piece stays in `keys` and in the connection until the client has read it. */
    if (!st && !list->limit && !http_memory_reserve(list->req, 2 * text.len))
        st = ST_BUSY;

    bool streams = !st && !list->limit;
    if (streams) {
        if (!list->started) {
            http_reply_header(list->req, "Content-Type", HTTP_TEXT_JSON);
            http_reply_start(list->req, 200);
            list->started = true;
        }
        http_reply_piece(list->req, text.data, text.len, list_piece_sent, list);
    } else if (list->started) {
        log_event(LOG_WARN, "list", "request=%s event=incomplete status=%d error=\"%s\"",
                  http_request_id(list->req), status_http(st), why ? why : status_text(st));
        http_reply_end(list->req, false); /* The client can detect that the list is incomplete. */
    } else if (st) {
        http_reply_status(list->req, st, why);
    } else if (list->rows) {
        merge_end_rows(&list->keys, &list->next);
        http_text_reply(list->req, 200, MERGE_ROWS, &list->keys);
    } else {
        http_text_reply(list->req, 200, HTTP_TEXT_JSON, &text);
    }

    if (!streams)
        list_free(list);
}

static void list_piece_sent(void *arg, bool alive)
{
    struct list *list = arg;
    if (!alive || !list->next.len) {
        http_reply_end(list->req, alive);
        list_free(list);
        return;
    }

    /* The next piece starts at `next`. The buffers are swapped so that their memory is reused. */
    struct buf start = list->next;
    list->next = list->start;
    list->start = start;
    buf_clear(&list->next);
    buf_clear(&list->keys);
    list->sent = list->count;

    if (!pager_merge(&list->pager))
        pool_continue(list->pager.merge.worker->master->pool, pager_job(&list->pager));
}

static void list_free(struct list *list)
{
    buf_free(&list->prefix);
    buf_free(&list->start);
    buf_free(&list->keys);
    buf_free(&list->next);
    free(list);
}
