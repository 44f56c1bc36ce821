/*
 * GET /prefix?list and ?unlinked, with start= and limit=. The keys stream: each piece of about 64
 * KiB is read from the index on the pool, sent, and forgotten before the next is read. The path:
 *   list_start → list_read (pool) → list_piece_read → list_piece_sent → list_read … → list_end
 *
 * `next` stands before the keys, as minikeyvalue has it, though it is known only behind them. So a
 * page with a limit is one piece, read up to its end before it is sent, and ends early where it
 * would need more than 8 MiB (`next` tells where to go on); without a limit `next` is "".
 */
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/pool.h"
#include "common/http/http_server.h"
#include "common/http/http_text.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/requests/flows.h"
#include "master/requests/input.h"

enum {
    PIECE = 64 * 1024,
    PAGE = 8 * 1024 * 1024,
    LIMIT_MAX = 1000000 /* minikeyvalue's own */
};

struct list {
    struct worker *worker;
    struct http_request *req;
    struct pool_job job;
    enum key_state wanted;
    uint64_t limit; /* keys of a page; 0: all, in pieces */
    uint64_t count; /* so far */
    struct buf prefix;
    struct buf start; /* where the piece begins */
    struct buf keys;  /* of the piece: JSON strings with commas between them */
    struct buf next;  /* where the next one begins; empty: there is none */
    bool started;     /* the answer has begun */
    enum status st;
};

static void list_read(void *arg);
static void list_piece_read(void *arg);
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
    return !st && list->limit > LIMIT_MAX ? ST_TOO_LARGE : st;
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
    if (!st && !pool_submit(worker->master->pool, &list->job))
        st = ST_BUSY;
    if (st) {
        http_reply_status(
            req, st,
            st == ST_TOO_LARGE ? "limit may be 1000000 at most; leave it out for all keys" : NULL);
        list_end(list);
    }
}

/* --- on the pool --- */

static bool take_key(void *arg, const char *key, size_t len, enum key_state state)
{
    struct list *list = arg;
    if (state != list->wanted || key_is_own(key, len))
        return true;
    if (list->limit ? list->count == list->limit || list->keys.len >= PAGE
                    : list->keys.len >= PIECE) {
        buf_add(&list->next, key, len);
        return false;
    }
    if (list->count++)
        buf_addc(&list->keys, ',');
    json_add_string(&list->keys, key, len);
    return true;
}

static void list_read(void *arg)
{
    struct list *list = arg;
    list->st = index_scan_states(list->worker->master->index, &list->prefix, &list->start,
                                 list->limit, take_key, list);
    if (!list->st && (!buf_ok(&list->keys) || !buf_ok(&list->next)))
        list->st = ST_NO_MEMORY;
}

/* --- on the loop --- */

/* The client of an answer that breaks off sees that. */
static void break_off(struct list *list, enum status st)
{
    if (list->started)
        http_reply_end(list->req, false);
    else
        http_reply_status(list->req, st, NULL);
    list_end(list);
}

static void list_piece_read(void *arg)
{
    struct list *list = arg;
    struct buf text = BUF_INIT;
    if (!list->started) {
        buf_adds(&text, "{\"next\":");
        json_add_string(&text, buf_text(&list->next), list->limit ? list->next.len : 0);
        buf_adds(&text, ",\"keys\":[");
    }
    buf_add(&text, buf_text(&list->keys), list->keys.len);
    if (list->limit || !list->next.len)
        buf_adds(&text, "]}");
    if (list->st || !buf_ok(&text)) {
        break_off(list, list->st ? list->st : ST_NO_MEMORY);
    } else if (list->limit) {
        http_text_reply(list->req, 200, HTTP_TEXT_JSON, &text);
        list_end(list);
    } else {
        if (!list->started) {
            http_reply_field(list->req, "Content-Type", HTTP_TEXT_JSON);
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
