/*
 * Handles the requests that stream a JSON listing: GET /dir/, /admin/tombstones and
 * /admin/quarantine. For a directory, `?meta` adds the attributes of each file, and `?meta&below`
 * also adds the contents of subdirectories. `&headers` adds each file's stored headers, and
 * replaces `mtime` with `time` (listing.c). `&unsorted` gives up the order of the names.
 *
 *   list_fill      (on the pool) produces the next piece
 *   list_filled    sends the piece
 *   list_drained   goes back to list_fill once the piece has been sent
 *   list_close     (on the pool) closes the directories
 *   list_finish    ends the response
 *
 * An error before the first piece gets an error response. A later error closes the connection, so
 * that the client cannot mistake a partial listing for a complete one.
 */
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/http/server/http_server.h"
#include "volume/objects/tombstone.h"
#include "volume/requests/flow.h"
#include "volume/requests/listing.h"
#include "volume/scrub/quarantine.h"
#include "volume/service.h"

enum list_kind { LIST_DIRECTORY, LIST_TOMBSTONES, LIST_QUARANTINE };

/* The loop and the pool never use this struct at the same time, because the next piece is filled
 * only after the previous one has been sent. */
struct list {
    struct flow flow;
    enum list_kind kind;
    enum listing_form form; /* Used only for LIST_DIRECTORY. */
    bool with_headers, unsorted;
    /* Only one of the next three members is used, depending on `kind`. The first call of
     * list_fill() creates it. */
    struct listing *listing;
    struct tombstone_walk *tombstones;
    struct quarantine_walk *quarantine;
    bool started; /* True once the response headers have been sent. */
    struct buf piece;
    bool more; /* True if another piece follows this one. */
};

static void list_fill(void *arg); /* on the pool */
static void list_filled(void *arg);
static void list_drained(void *arg, bool alive);
static void list_close(void *arg); /* on the pool */
static void list_finish(void *arg);

static void begin(struct service *service, struct http_request *req, struct path *path,
                  enum list_kind kind)
{
    struct list *list = flow_new(sizeof *list, service, req, path);
    list->kind = kind;
    /* Without `meta`, the output has nginx's format, and `below` is ignored. */
    if (!http_request_has(req, "meta"))
        list->form = LISTING_BASIC;
    else if (http_request_has(req, "below"))
        list->form = LISTING_BELOW;
    else
        list->form = LISTING_META;
    list->with_headers = http_request_has(req, "headers");
    list->unsorted = http_request_has(req, "unsorted");

    atomic_fetch_add(&service->counters.lists, 1);
    flow_run(&list->flow, flow_admit(&list->flow, SUBVOLUME_READ, 0), list_fill, list_filled);
}

void list_start(struct service *service, struct http_request *req, struct path *path)
{
    begin(service, req, path, LIST_DIRECTORY);
}

/* Starts a listing for the disk that the `place` parameter names, such as "/svXX". The default is
 * the volume's top directory (--dir). */
static void begin_for_disk(struct service *service, struct http_request *req, enum list_kind kind)
{
    char location[PATH_LIMIT] = "";
    long location_len = flow_query(req, "place", location, sizeof location);
    struct path *path = xmalloc(sizeof *path);

    enum status st;
    if (location_len < -1)
        st = ST_BAD_REQUEST;
    else if (location_len > 0)
        st = path_parse(path, location, (size_t)location_len);
    else
        st = path_parse(path, "/", 1);
    if (st) {
        free(path);
        flow_refuse(req, st);
        return;
    }

    begin(service, req, path, kind);
}

void admin_tombstones_start(struct service *service, struct http_request *req)
{
    begin_for_disk(service, req, LIST_TOMBSTONES);
}

void admin_quarantine_start(struct service *service, struct http_request *req)
{
    begin_for_disk(service, req, LIST_QUARANTINE);
}

/* Produces the next piece. The directory stays open until list_close(), so a slow client ties up a
 * descriptor. */
static void list_fill(void *arg)
{
    struct list *list = arg;
    const struct store_op *op = &list->flow.op;
    enum status st = ST_OK;

    buf_clear(&list->piece);
    switch (list->kind) {
    case LIST_DIRECTORY:
        if (!list->listing)
            st = listing_begin(&list->listing, op, list->form);
        if (!st && list->with_headers)
            listing_include_headers(list->listing);
        if (!st && list->unsorted)
            listing_use_inode_order(list->listing);
        if (!st)
            st = listing_next(list->listing, &list->piece, &list->more);
        break;
    case LIST_TOMBSTONES:
        if (!list->tombstones)
            st = tombstone_walk_begin(&list->tombstones, op);
        if (!st)
            st = tombstone_walk_next(list->tombstones, &list->piece, &list->more);
        break;
    case LIST_QUARANTINE:
        if (!list->quarantine)
            st = quarantine_walk_begin(&list->quarantine, op, listing_describe);
        if (!st)
            st = quarantine_walk_next(list->quarantine, &list->piece, &list->more);
        break;
    }

    list->flow.result = st;
}

/* Sends a piece. The headers are sent only with the first piece, so that an earlier error can still
 * set the status code. */
static void list_filled(void *arg)
{
    struct list *list = arg;
    struct http_request *req = list->flow.req;
    if (list->flow.result) {
        flow_continue(&list->flow, list_close, list_finish);
        return;
    }

    if (!list->started) {
        http_reply_header(req, "Content-Type", "application/json");
        http_reply_start(req, 200);
        list->started = true;
        list->more = list->more && http_request_method(req) != HTTP_HEAD;
    }
    http_reply_piece(req, list->piece.data, list->piece.len, list_drained, list);
}

static void list_drained(void *arg, bool alive)
{
    struct list *list = arg;
    if (alive && list->more)
        flow_continue(&list->flow, list_fill, list_filled);
    else
        flow_continue(&list->flow, list_close, list_finish);
}

/* Closes the directories. This runs on the pool because closedir() may block. */
static void list_close(void *arg)
{
    struct list *list = arg;
    listing_free(list->listing);
    tombstone_walk_free(list->tombstones);
    quarantine_walk_free(list->quarantine);
}

static void list_finish(void *arg)
{
    struct list *list = arg;
    if (list->started)
        http_reply_end(list->flow.req, list->flow.result == ST_OK);
    else
        flow_refuse(list->flow.req, list->flow.result);
    buf_free(&list->piece);
    flow_free(&list->flow);
}
