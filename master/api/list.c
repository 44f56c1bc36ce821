/*
 * GET /prefix?list and ?unlinked, with start= and limit=. The keys stream: each piece of about 64
 * KiB is read from the index on the pool, sent, and forgotten before the next is read. The path:
 *   list_start → list_read (pool) → list_piece_read → list_piece_sent → list_read … → list_end
 * With shards list_merge stands for list_read, but for ?own.
 *
 * `next` stands before the keys, as minikeyvalue has it, though it is known only behind them. So a
 * page with a limit is one piece, read up to its end before it is sent, and ends early where it
 * would need more than 8 MiB (`next` tells where to go on); without a limit `next` is "".
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/pool.h"
#include "common/http/http_server.h"
#include "common/http/http_text.h"
#include "master/api/flows.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/shards/merge.h"

enum {
    PIECE = 64 * 1024,
    MERGED_PIECE = 2000, /* keys */
    PAGE = 8 * 1024 * 1024,
    LIMIT_MAX = 1000000 /* minikeyvalue's own */
};

struct list {
    struct worker *worker;
    struct http_request *req;
    struct pool_job job;
    struct merge merge;
    bool own, rows; /* of this shard alone; for the merge of another master */
    enum key_state wanted;
    uint64_t limit; /* keys of a page; 0: all, in pieces */
    uint64_t count; /* so far */
    uint64_t sent;  /* … of them, before this piece */
    struct buf prefix;
    struct buf start; /* where the piece begins */
    struct buf keys;  /* of the piece: JSON strings with commas between them, or rows */
    struct buf next;  /* where the next one begins; empty: there is none */
    bool started;     /* the answer has begun */
    enum status st;
};

static void list_read(void *arg);
static void list_piece_read(void *arg);
static void list_merge(struct list *list);
static void list_send(void *arg, enum status st, const char *why);
static void list_piece_sent(void *arg, bool alive);
static void list_end(struct list *list);

static enum status parse(struct list *list)
{
    enum status st = input_prefix(list->req, &list->prefix);
    if (!st)
        st = input_text(list->req, "start", &list->start);
    if (!st && !input_number(list->req, "limit", &list->limit))
        st = ST_BAD_REQUEST;
    list->wanted = http_request_has(list->req, "unlinked") ? KEY_UNLINKED : KEY_LIVE;
    list->own = http_request_has(list->req, "own");
    list->rows = list->own && list->limit && http_request_has(list->req, "rows");
    return !st && list->limit > LIMIT_MAX ? ST_TOO_LARGE : st;
}

static bool is_merged(const struct list *list)
{
    return !list->own && shards_active(list->worker->master->shards);
}

void list_start(struct worker *worker, struct http_request *req)
{
    struct list *list = calloc(1, sizeof *list);
    if (!list) {
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    list->worker = worker;
    list->req = req;
    list->job = (struct pool_job){
        .run = list_read, .done = list_piece_read, .arg = list, .loop = worker->loop};
    enum status st = parse(list);
    if (st)
        list_send(list, st,
                  st == ST_TOO_LARGE ? "limit may be 1000000 at most; leave it out for all keys"
                                     : NULL);
    else if (is_merged(list))
        list_merge(list);
    else
        shards_submit_list(worker, &list->job, list_send);
}

/* --- on the pool --- */

static bool add_key(struct list *list, const char *key, size_t len, bool piece_is_full)
{
    if (list->limit ? list->count == list->limit || list->keys.len >= PAGE : piece_is_full) {
        buf_add(&list->next, key, len);
        return false;
    }
    if (list->count++ && !list->rows)
        buf_addc(&list->keys, ',');
    if (list->rows)
        entry_add_op(&list->keys, "", key, len, "", 0);
    else
        json_add_string(&list->keys, key, len);
    return true;
}

static bool take_key(void *arg, const char *key, size_t len, enum key_state state)
{
    struct list *list = arg;
    return state != list->wanted || key_is_internal(key, len) ||
           add_key(list, key, len, list->keys.len >= PIECE);
}

static bool take_row(void *arg, const struct entry_op *row)
{
    struct list *list = arg;
    return add_key(list, row->key, row->key_len, list->count - list->sent == MERGED_PIECE);
}

static void list_read(void *arg)
{
    struct list *list = arg;
    list->st = index_scan_states(list->worker->master->index, &list->prefix, &list->start,
                                 list->limit, take_key, list);
}

/* --- on the loop --- */

static void list_merge(struct list *list)
{
    struct buf path = BUF_INIT;
    key_encode(&path, buf_text(&list->prefix), list->prefix.len);
    if (!strncmp(buf_text(&path), "/admin/", strlen("/admin/"))) { /* that would be a page */
        buf_clear(&path);
        buf_adds(&path, "/%61");
        key_encode(&path, list->prefix.data + 2, list->prefix.len - 2);
    }
    buf_adds(&path, list->wanted == KEY_LIVE ? "?list" : "?unlinked");
    buf_clear(&list->keys);
    buf_clear(&list->next);
    list->count = list->sent;
    list->merge = (struct merge){.start = &list->start,
                                 .expected = list->limit ? list->limit : MERGED_PIECE,
                                 .take = take_row,
                                 .done = list_send,
                                 .arg = list};
    merge_start(&list->merge, list->worker, &path);
}

/* Where the store has got its second shard meanwhile, keys may have left under the scan. */
static void list_piece_read(void *arg)
{
    struct list *list = arg;
    if (is_merged(list))
        list_merge(list);
    else
        list_send(list, list->st, NULL);
}

/* The client of an answer that breaks off sees that. */
static void break_off(struct list *list, enum status st, const char *why)
{
    if (list->started)
        http_reply_end(list->req, false);
    else
        http_reply_status(list->req, st, why);
    list_end(list);
}

static void list_send(void *arg, enum status st, const char *why)
{
    struct list *list = arg;
    struct buf text = BUF_INIT;
    if (st || !buf_ok(&list->keys) || !buf_ok(&list->next)) {
        break_off(list, st ? st : ST_NO_MEMORY, why);
        return;
    }
    if (list->rows) {
        merge_end_rows(&list->keys, &list->next);
        http_text_reply(list->req, 200, MERGE_ROWS, &list->keys);
        list_end(list);
        return;
    }
    if (!list->started) {
        buf_adds(&text, "{\"next\":");
        json_add_string(&text, buf_text(&list->next), list->limit ? list->next.len : 0);
        buf_adds(&text, ",\"keys\":[");
    }
    buf_add(&text, buf_text(&list->keys), list->keys.len);
    if (list->limit || !list->next.len)
        buf_adds(&text, "]}");
    if (!buf_ok(&text)) {
        break_off(list, ST_NO_MEMORY, NULL);
    } else if (list->limit) {
        http_text_reply(list->req, 200, HTTP_TEXT_JSON, &text);
        list_end(list);
    } else {
        if (!list->started) {
            http_reply_header(list->req, "Content-Type", HTTP_TEXT_JSON);
            http_reply_start(list->req, 200);
            list->started = true;
        }
        http_reply_piece(list->req, text.data, text.len, list_piece_sent, list);
    }
    buf_free(&text);
}

static void list_piece_sent(void *arg, bool alive)
{
    struct list *list = arg;
    if (!alive || !list->next.len) {
        http_reply_end(list->req, alive);
        list_end(list);
        return;
    }
    struct buf start = list->next;
    list->next = list->start;
    list->start = start;
    buf_clear(&list->next);
    buf_clear(&list->keys);
    list->sent = list->count;
    if (is_merged(list))
        list_merge(list);
    else
        pool_continue(list->worker->master->pool, &list->job);
}

/* It was answered. */
static void list_end(struct list *list)
{
    buf_free(&list->prefix);
    buf_free(&list->start);
    buf_free(&list->keys);
    buf_free(&list->next);
    free(list);
}
