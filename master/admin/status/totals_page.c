/*
 * This file writes pages of totals, for three purposes:
 *
 * - GET /admin/totals has all figures. `prefix` is "/", which is the default, or "/BUCKET/".
 *   `figures` limits the page to that many figures, in the order below.
 * - GET /PREFIX?list&totals needs the same permission as the listing, and has only the figures that
 *   the listing would reveal: those of current objects, and with `versions` those of versions.
 * - The member "buckets" of /admin/status is a short first page for "/".
 *
 * GET /admin/totals?quotas returns no page, but this shard's usage of the buckets with quotas.
 *
 * common/protocol/reports/totals_report.h describes a page.
 */
#include "master/admin/status/totals_page.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "master/admin/status/status_shards.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/shards/totals.h"
#include "master/shards/usage_job.h"

enum { PAGE_ROWS = 1000, STATUS_ROWS = 100 };

/* --- Writing a page --- */

static const char *encode(struct wire_memory *memory, const char *prefix)
{
    SCOPED_BUF text = {};
    key_encode(&text, prefix, strlen(prefix));
    return wire_copy(memory, buf_text(&text));
}

static struct totals_report make_report(const struct totals_page *page, struct wire_memory *memory)
{
    struct totals_report report = {.whole = page->complete,
                                   .current = page->current,
                                   .age_seconds = page->age_ms / 1000,
                                   .listed = page->listed,
                                   .next = encode(memory, page->next),
                                   .folders =
                                       wire_allocate(memory, page->count, sizeof *report.folders),
                                   .hidden = TOTAL_FIGURES - page->shown};

    memcpy(report.total, page->total, sizeof report.total);
    for (size_t i = 0; i < page->count; i++) {
        struct totals_folder *folder = &report.folders[report.folder_count++];
        folder->prefix = encode(memory, page->rows[i].prefix);
        memcpy(folder->figures, page->rows[i].figures, sizeof folder->figures);
    }
    return report;
}

static void merge_buckets(const struct shard_statuses *shards, struct totals_page *page,
                          struct wire_memory *memory)
{
    struct totals_report *parts = wire_allocate(memory, shards->count, sizeof *parts);
    for (size_t i = 0; i < shards->count; i++)
        parts[i] = shards->list[i].buckets;
    totals_page_merge(shards->all, parts, page);
}

void totals_page_fill_status(struct master *master, const struct shard_statuses *shards,
                             struct store_status *status)
{
    struct wire_memory *memory = &status->memory;
    struct totals_page page = {
        .prefix = "/", .start = "", .shown = TOTAL_FIGURES, .limit = STATUS_ROWS};
    page.rows = wire_allocate(memory, page.limit, sizeof *page.rows);

    if (shards)
        merge_buckets(shards, &page, memory);
    else
        totals_page_read(master, NULL, &page);
    status->buckets = make_report(&page, memory);
}

/* --- Requests --- */

struct totals_request {
    struct worker *worker;
    struct http_request *req;
    struct buf prefix, start;
    /* How many figures the client may see, counted from the first of enum totals_figure. */
    uint64_t shown;
};

static void request_free(struct totals_request *request)
{
    buf_free(&request->prefix);
    buf_free(&request->start);
    free(request);
}

static void refuse(struct totals_request *request, enum status st, const char *why)
{
    http_reply_status(request->req, st, why);
    request_free(request);
}

static struct totals_page page_of(const struct totals_request *request)
{
    return (struct totals_page){.prefix = buf_text(&request->prefix),
                                .start = buf_text(&request->start),
                                .shown = (size_t)request->shown,
                                .limit = PAGE_ROWS};
}

static void reply(struct totals_request *request, const struct shard_responses *all)
{
    struct totals_page page = page_of(request);
    SCOPED_BUF text = {};
    struct wire_memory memory = {};

    page.rows = wire_allocate(&memory, page.limit, sizeof *page.rows);
    totals_page_read(request->worker->master, all, &page);

    struct totals_report report = make_report(&page, &memory);
    struct wire wire = wire_writer(&text);
    wire_totals_report(&wire, &report);
    wire_end_line(&wire);
    wire_memory_free(&memory);

    http_text_reply(request->req, 200, HTTP_TEXT_JSON, &text);
    request_free(request);
}

static void shards_responded(void *request, const struct shard_responses *all)
{
    if (all->why[0])
        refuse(request, ST_SHARD_UNAVAILABLE, all->why);
    else
        /* A master that has not joined the store yet reports only its own totals. */
        reply(request, all->map->self ? all : NULL);
}

static void ask_shards(struct totals_request *request)
{
    const struct totals_page page = page_of(request);
    totals_page_ask_shards(request->worker, &page, shards_responded, request);
}

static bool is_store_or_bucket(const struct buf *prefix)
{
    const char *text = buf_text(prefix);
    return text[0] == '/' && (prefix->len == 1 || strchr(text + 1, '/') == text + prefix->len - 1);
}

/* `st` is the result of reading the prefix. */
static void serve(struct totals_request *request, enum status st)
{
    if (!st)
        st = input_text(request->req, "start", &request->start);

    if (st)
        refuse(request, st, NULL);
    else if (!is_store_or_bucket(&request->prefix))
        refuse(request, ST_BAD_REQUEST, "totals exist only for the prefixes / and /BUCKET/");
    else if (shards_should_broadcast(request->worker, request->req))
        ask_shards(request);
    else
        reply(request, NULL);
}

static struct totals_request *request_new(struct worker *worker, struct http_request *req,
                                          size_t shown)
{
    struct totals_request *request = xmalloc(sizeof *request);
    *request = (struct totals_request){.worker = worker, .req = req, .shown = shown};
    return request;
}

static void reply_usage(struct worker *worker, struct http_request *req)
{
    SCOPED_BUF text = {};
    usage_json(worker->master->ledger, &text);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
}

void totals_page_admin(struct worker *worker, struct http_request *req)
{
    if (http_request_has(req, USAGE_PARAMETER)) {
        reply_usage(worker, req);
        return;
    }

    struct totals_request *request = request_new(worker, req, TOTAL_FIGURES);

    enum status st = input_text(req, "prefix", &request->prefix);
    if (!request->prefix.len)
        buf_addc(&request->prefix, '/');
    if (!input_number(req, "figures", &request->shown) || request->shown > TOTAL_FIGURES)
        st = ST_BAD_REQUEST;
    serve(request, st);
}

/* Handles ?list&totals. A delimiter is refused, because a policy may allow only listings with a
 * delimiter, to hide what is in the folders. */
void totals_page_list(struct worker *worker, struct http_request *req)
{
    /* The first figure that a listing does not reveal is also the number of figures that it
     * does. */
    struct totals_request *request =
        request_new(worker, req, http_request_has(req, "versions") ? TOTAL_PARTS : TOTAL_VERSIONS);

    if (http_request_has(req, "delimiter"))
        refuse(request, ST_BAD_REQUEST, "totals cannot be combined with a delimiter; leave it out");
    else
        serve(request, input_prefix(req, &request->prefix));
}
