/*
 * Serves the native routes that return a page of the catalog, which is the list of objects with
 * their sizes (catalog.h):
 *
 * - GET /PREFIX?list&sizes returns the page as JSON. It accepts start=, limit= and delimiter=.
 * - GET /PREFIX?list&versions does the same for all versions and delete markers.
 * - GET /admin/catalog and /admin/versions return the local shard's part of such a page, encoded as
 * rows (merge.h). Another master requests it in order to merge the parts from all shards.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/format/key.h"
#include "common/http/http_request.h"
#include "common/http/http_text.h"
#include "master/api/api.h"
#include "master/http/input.h"
#include "master/objects/catalog.h"

enum { LIMIT_MAX = 1000, ROWS_MAX = 10000 };

struct list {
    struct http_request *req;
    bool rows;
    struct catalog page;
};

static void add_version(struct buf *out, const struct catalog_entry *entry)
{
    char id[VERSION_ID_TEXT];
    buf_addf(out, ",\"version\":\"%s\",\"latest\":%s,\"marker\":%s",
             version_id_text(entry->version, id), entry->latest ? "true" : "false",
             entry->marker ? "true" : "false");
}

static void add_entries(struct buf *out, const struct catalog *page, enum catalog_kind kind)
{
    const char *comma = "";
    for (const struct catalog_entry *entry = page->entries; entry < page->entries + page->count;
         entry++) {
        if (entry->kind != kind)
            continue;
        buf_adds(out, comma);
        buf_adds(out, kind == CATALOG_OBJECT ? "{\"key\":\"" : "\"");
        key_encode(out, entry->key, entry->len);
        buf_addc(out, '"');
        if (entry->version.kind)
            add_version(out, entry);
        if (kind == CATALOG_OBJECT)
            buf_addf(out, ",\"size\":%" PRIu64 ",\"time\":%" PRIu64 ",\"md5\":\"%s\"}", entry->size,
                     entry->time_ms, entry->marker ? "" : entry->md5);
        comma = ",";
    }
}

static void send_page(void *arg, enum status st)
{
    struct list *list = arg;
    struct buf text = BUF_INIT;
    if (st) {
        http_reply_status(list->req, st, catalog_why(&list->page));
    } else if (list->rows) {
        catalog_add_rows(&list->page, &text);
        http_text_reply(list->req, 200, MERGE_ROWS, &text);
    } else {
        buf_adds(&text, "{\"next\":\"");
        key_encode(&text, list->page.next.data, list->page.next.len);
        buf_addf(&text, "\",\"%s\":[", list->page.versions ? "versions" : "values");
        add_entries(&text, &list->page, CATALOG_OBJECT);
        buf_adds(&text, "],\"folders\":[");
        add_entries(&text, &list->page, CATALOG_FOLDER);
        buf_adds(&text, "]}");
        http_text_reply(list->req, 200, HTTP_TEXT_JSON, &text);
    }
    buf_free(&text);
    catalog_free(&list->page);
    free(list);
}

/* Parses the parameters that only the routes for other shards accept. */
static enum status parse_shard_query(const struct http_request *req, struct catalog *page)
{
    uint64_t tail = 0;
    enum status st = input_text(req, "prefix", &page->prefix);
    if (!input_number(req, "tail", &tail) || tail > KEY_CAPACITY || *buf_text(&page->prefix) != '/')
        return st ? st : ST_BAD_REQUEST;
    page->tail = page->versions ? 0 : (size_t)tail;
    page->names_only = http_request_has(req, "names");
    page->internal = http_request_has(req, "hidden");
    return st;
}

static void start(struct worker *worker, struct http_request *req, bool rows, bool versions)
{
    struct list *list = calloc(1, sizeof *list);
    uint64_t limit = 0, max = rows ? ROWS_MAX : LIMIT_MAX;
    if (!list) {
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    list->req = req;
    list->rows = rows;
    list->page.versions = versions;
    list->page.needs_md5 = !rows;
    list->page.local = rows || http_request_has(req, "own");
    enum status st =
        rows ? parse_shard_query(req, &list->page) : input_prefix(req, &list->page.prefix);
    if (!input_number(req, "limit", &limit))
        st = ST_BAD_REQUEST;
    if (!st)
        st = input_text(req, "start", &list->page.start);
    if (!st)
        st = input_text(req, "delimiter", &list->page.delimiter);
    list->page.limit = (size_t)(limit && limit < max ? limit : max);
    if (st)
        send_page(list, st);
    else
        catalog_start(&list->page, worker, send_page, list);
}

void list_sizes_start(struct worker *worker, struct http_request *req)
{
    start(worker, req, false, http_request_has(req, "versions"));
}

void list_sizes_part(struct worker *worker, struct http_request *req)
{
    start(worker, req, true, false);
}

void list_versions_part(struct worker *worker, struct http_request *req)
{
    start(worker, req, true, true);
}
