/*
 * Serves the native routes that return a page of the catalog, which is the list of objects with
 * their sizes (catalog.h):
 *
 * - GET /PREFIX?list&sizes returns the page as JSON. It accepts start=, limit= and delimiter=.
 *   With ?nowait, it leaves pending MD5s empty. With ?hint=TEXT, it may leave out the objects
 *   whose names after PREFIX do not match (name_filter.h), and counts them in `left_out`.
 *   With ?readable, it marks the objects that it knows to be readable.
 * - GET /PREFIX?list&versions does the same for all versions and delete markers. With ?acls, it
 *   also marks those that have the default ACL. For ?headers, see list_headers.c.
 * - GET /admin/catalog and /admin/versions return the local shard's part of such a page, encoded as
 *   rows (merge.h). Another master requests it in order to merge the parts from all shards.
 */
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/json_writer.h"
#include "common/format/json_key.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name_filter.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/reports/version_report.h"
#include "master/api/api.h"
#include "master/http/input.h"
#include "master/objects/catalog.h"

/* A page has at most LIMIT_MAX entries for a client, and ROWS_MAX for another master. */
enum { LIMIT_MAX = 1000, ROWS_MAX = 10000, LOOKUPS_AT_ONCE = 32 };

struct list {
    struct worker *worker;
    struct http_request *req;
    bool rows; /* Another master wants the page as rows instead of JSON. */
    struct catalog page;
    struct parallel acls;            /* The lookups for ?acls. */
    bool has_default_acl[LIMIT_MAX]; /* One flag for each of the page's entries. */
};

static void add_object(struct buf *out, const struct catalog_entry *entry, bool has_default_acl)
{
    char id[VERSION_ID_TEXT];
    json_open_object(out, NULL);
    json_put_key(out, "key", entry->key, entry->len);
    if (entry->version.kind) {
        json_put_text(out, "version", version_id_text(entry->version, id));
        json_put_bool(out, "latest", entry->latest);
        json_put_bool(out, "marker", entry->marker);
    }

    json_put_uint(out, "size", entry->size);
    if (entry->has_store_key) {
        json_put_uint(out, STORED_SIZE_MEMBER, entry->encrypted_size);
        json_put_text(out, STORED_MD5_MEMBER, entry->md5);
    } else if (entry->encrypted_size) {
        json_put_uint(out, ENCRYPTED_SIZE_MEMBER, entry->encrypted_size);
    }

    /* A history shows when each version was stored, because `larder undo --at` relies on that. */
    uint64_t time_ms = entry->version.kind ? entry->time_ms : catalog_client_time_ms(entry);
    json_put_uint(out, "time", time_ms);
    const char *md5 = entry->has_store_key ? entry->plain_md5 : entry->md5;
    json_put_text(out, "md5", entry->marker ? "" : md5);
    if (entry->is_readable)
        json_put_bool(out, "readable", true);
    if (has_default_acl)
        json_put_bool(out, "default_acl", true);
    json_close_object(out);
}

static void add_objects(struct buf *out, const struct list *list)
{
    SCOPED_BUF text = {};
    struct name_hint hint;
    enum status st = input_text(list->req, "hint", &text);
    name_hint_init(&hint, st ? "" : buf_text(&text));

    const struct catalog *page = &list->page;
    uint64_t left_out = 0;
    json_open_array(out, page->versions ? "versions" : "values");
    for (size_t i = 0; i < page->count; i++) {
        const struct catalog_entry *entry = &page->entries[i];
        if (entry->kind != CATALOG_OBJECT)
            continue;

        if (name_hint_admit(&hint, entry->key + page->prefix.len))
            add_object(out, entry, list->has_default_acl[i]);
        else
            left_out++;
    }
    json_close_array(out);

    if (left_out)
        json_put_uint(out, "left_out", left_out);
}

static void add_folders(struct buf *out, const struct catalog *page)
{
    json_open_array(out, "folders");
    for (size_t i = 0; i < page->count; i++)
        if (page->entries[i].kind == CATALOG_FOLDER)
            json_put_key(out, NULL, page->entries[i].key, page->entries[i].len);
    json_close_array(out);
}

static void send_page(void *arg, enum status st)
{
    struct list *list = arg;
    SCOPED_BUF text = {};
    if (st) {
        http_reply_status(list->req, st, catalog_why(&list->page));
    } else if (list->rows) {
        catalog_add_rows(&list->page, &text);
        http_text_reply(list->req, 200, MERGE_ROWS, &text);
    } else {
        json_begin(&text);
        json_put_key(&text, "next", list->page.next.data, list->page.next.len);
        add_objects(&text, list);
        add_folders(&text, &list->page);
        json_close_object(&text);
        http_text_reply(list->req, 200, HTTP_TEXT_JSON, &text);
    }

    catalog_free(&list->page);
    free(list);
}

/* Starts the lookup of entry `i` if it is an object. Returns false if it starts none. */
static bool find_acl(void *arg, size_t i)
{
    struct list *list = arg;
    const struct catalog_entry *entry = &list->page.entries[i];
    struct key key;
    if (entry->kind != CATALOG_OBJECT || entry->marker ||
        key_from_bytes(&key, entry->key, entry->len))
        return false;

    parallel_find_version(&list->acls, i, &key, entry->version);
    return true;
}

static void acl_found(void *arg, size_t i, const struct stored *object)
{
    struct list *list = arg;
    size_t len;
    list->has_default_acl[i] = !stored_headers_find(object->meta.headers, PROPERTY_ACL, &len);
}

/* A failed lookup only leaves versions unmarked, and the client then requests their ACLs. */
static void acls_examined(void *arg, enum status)
{
    send_page(arg, ST_OK);
}

/* Finds out which of the page's versions have the default ACL, and then sends the page. Each
 * version is looked up, because a sidecar can override the metadata that the page was made of. */
static void examine_acls(void *arg, enum status st)
{
    struct list *list = arg;
    if (st) {
        send_page(list, st);
        return;
    }

    list->acls = (struct parallel){.worker = list->worker,
                                   .count = list->page.count,
                                   .width = LOOKUPS_AT_ONCE,
                                   .is_for_listing = true,
                                   .start = find_acl,
                                   .found = acl_found,
                                   .done = acls_examined,
                                   .arg = list};
    parallel_start(&list->acls);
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
    page->checksums = http_request_has(req, "checksums");
    page->internal = http_request_has(req, "hidden");
    return st;
}

static void start(struct worker *worker, struct http_request *req, bool rows, bool versions)
{
    struct list *list = xcalloc(1, sizeof *list);
    uint64_t limit = 0, max = rows ? ROWS_MAX : LIMIT_MAX;

    list->worker = worker;
    list->req = req;
    list->rows = rows;
    list->page.versions = versions;
    list->page.needs_md5 = !rows && !http_request_has(req, "nowait");
    list->page.checks_readable = !rows && http_request_has(req, "readable");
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
    else if (versions && !rows && http_request_has(req, "acls"))
        catalog_start(&list->page, worker, examine_acls, list);
    else
        catalog_start(&list->page, worker, send_page, list);
}

void list_sizes_start(struct worker *worker, struct http_request *req)
{
    bool versions = http_request_has(req, "versions");
    if (versions && http_request_has(req, "headers"))
        list_headers_start(worker, req);
    else
        start(worker, req, false, versions);
}

void list_sizes_part(struct worker *worker, struct http_request *req)
{
    start(worker, req, true, false);
}

void list_versions_part(struct worker *worker, struct http_request *req)
{
    start(worker, req, true, true);
}
