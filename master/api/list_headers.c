/*
 * Serves GET /PREFIX?list&versions&headers, which gives a backup each version with its stored
 * headers (version_report.h). It accepts start=, limit= and nowait, like other listings.
 *
 * 1. list_headers_start() reads a page of the catalog.
 * 2. find_version() looks up each version, because the catalog has no headers, and a sidecar can
 *    override them. The page ends early if the headers become too large.
 * 3. version_found() adds the headers if the sender may read them.
 * 4. send_page() responds.
 *
 * A version whose headers are withheld says so itself, so that it cannot stop the backup of all
 * others. The other shards only serve ordinary lookups, so they may run the previous release.
 */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/access/accounts/offsite_key.h"
#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/modified_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/reports/version_report.h"
#include "common/store_key/masked_digests.h"
#include "master/api/permit.h"
#include "master/buckets/access.h"
#include "master/context.h"
#include "master/http/client_address.h"
#include "master/http/input.h"
#include "master/objects/catalog_scan.h"
#include "master/objects/versions/sidecar.h"
#include "master/repair/late_md5.h"

/* No further lookup starts once a page has PAGE_BYTES of encoded headers. */
enum { LIMIT_MAX = 1000, LOOKUPS_AT_ONCE = 32, PAGE_BYTES = 1024 * 1024 };

struct listing {
    struct worker *worker;
    struct http_request *req;
    struct account *sender;
    struct catalog page;
    struct parallel lookups;
    size_t end;                    /* The number of the page's entries that will be sent. */
    struct version_entry *entries; /* One for each of the page's entries. */
    size_t header_bytes;
    struct wire_memory memory;
};

struct lookup {
    struct listing *listing;
    size_t i;
    struct stored object;
};

/* --- Responding --- */

static const char *encoded_copy(struct listing *listing, const char *bytes, size_t len)
{
    SCOPED_BUF text = {};
    key_encode(&text, bytes, len);
    return wire_copy(&listing->memory, buf_text(&text));
}

/* Makes the next page start at the first entry that this page leaves out, if there is one. */
static void shorten_page(struct listing *listing)
{
    struct catalog *page = &listing->page;
    if (listing->end == page->count)
        return;

    const struct catalog_entry *first = &page->entries[listing->end];
    buf_clear(&page->next);
    buf_add(&page->next, first->key, first->len);
    catalog_add_suffix(&page->next, first);
}

static void describe(struct listing *listing, const struct catalog_entry *from,
                     struct version_entry *entry)
{
    char id[VERSION_ID_TEXT];
    entry->key = encoded_copy(listing, from->key, from->len);
    entry->version = wire_copy(&listing->memory, version_id_text(from->version, id));
    entry->latest = from->latest;
    entry->marker = from->marker;

    entry->size = from->size;
    entry->time_ms = from->time_ms;

    bool seems_plain = from->has_store_key && !account_is_offsite_key(listing->sender);
    const char *md5 = seems_plain ? from->plain_md5 : from->md5;
    entry->encrypted_size = seems_plain ? 0 : from->encrypted_size;
    entry->md5 = from->marker ? "" : md5;
}

static void write_page(struct listing *listing, struct buf *text)
{
    const struct catalog *page = &listing->page;
    shorten_page(listing);
    struct version_report report = {.next = encoded_copy(listing, page->next.data, page->next.len),
                                    .entries = listing->entries};

    /* As in other listings, a key without metadata is left out (CATALOG_NAME). */
    for (size_t i = 0; i < listing->end; i++) {
        if (page->entries[i].kind != CATALOG_OBJECT)
            continue;
        describe(listing, &page->entries[i], &listing->entries[i]);
        report.entries[report.count++] = listing->entries[i];
    }

    struct wire wire = wire_writer(text);
    wire_version_report(&wire, &report);
    wire_close(&wire);
}

static void send_page(void *arg, enum status st)
{
    struct listing *listing = arg;
    SCOPED_BUF text = {};
    if (st) {
        http_reply_status(listing->req, st,
                          st == ST_BUSY ? LATE_MD5_TIMEOUT : catalog_why(&listing->page));
    } else {
        write_page(listing, &text);
        http_text_reply(listing->req, 200, HTTP_TEXT_JSON, &text);
    }

    account_release(listing->sender);
    catalog_free(&listing->page);
    wire_memory_free(&listing->memory);
    free(listing);
}

/* --- Examining a version --- */

/* Returns whether a request that names the version could perform the action on it. */
static bool may_perform(const struct listing *listing, const struct stored *object,
                        enum action action)
{
    char id[VERSION_ID_TEXT], query[sizeof "versionId=" + VERSION_ID_TEXT];
    struct http_head head = *http_request_head(listing->req);
    head.query = query;
    head.query_len =
        (size_t)snprintf(query, sizeof query, "versionId=%s", version_id_text(object->version, id));

    const struct access access = {.account = listing->sender,
                                  .action = action,
                                  .right = actions[action].right,
                                  .key = object->key.bytes,
                                  .len = object->key.len,
                                  .head = &head,
                                  .native = true,
                                  .peer = client_address(listing->req),
                                  .object = object->meta.headers};
    return access_decide(listing->worker->master, &access) == ACCESS_ALLOWED;
}

/* The access key of an offsite copy gets the headers of every version that it may read. Any other
 * sender gets only what it could also request piece by piece. */
static bool may_read_headers(const struct listing *listing, const struct stored *object)
{
    static const enum action on_properties[] = {
        ACTION_GetObjectVersionTagging, ACTION_GetObjectVersionAcl, ACTION_GetObjectRetention,
        ACTION_GetObjectLegalHold};

    if (!may_perform(listing, object, ACTION_GetObjectVersion))
        return false;

    bool sees_ciphertext = listing->sender && account_may(listing->sender, RIGHT_CIPHERTEXT,
                                                          object->key.bytes, object->key.len);
    bool shows_label =
        !meta_has_store_key(&object->meta) || account_is_offsite_key(listing->sender);
    if (meta_is_encrypted(&object->meta) && shows_label && !sees_ciphertext)
        return false;
    if (account_is_offsite_key(listing->sender))
        return true;

    for (size_t i = 0; i < countof(on_properties); i++)
        if (!may_perform(listing, object, on_properties[i]))
            return false;
    return true;
}

static bool has_lost_headers(const struct stored *object)
{
    size_t len;
    const char *tags = stored_headers_find(object->meta.headers, PROPERTY_TAGS, &len);
    return (tags && text_equals(tags, len, TAGS_LOST)) || sidecar_lock_is_lost(object) ||
           lost_label_is_in(object->meta.headers);
}

static const char *keep_headers(struct listing *listing, const char *lines, size_t len)
{
    const char *encoded = encoded_copy(listing, lines, len);
    listing->header_bytes += strlen(encoded);
    return encoded;
}

/* Returns the encoded headers, without the two lines that only the index has. Only an offsite copy
 * gets those of an object with the store's key as they are stored. */
static const char *copy_headers(struct listing *listing, const struct meta *meta)
{
    bool seems_plain = meta_has_store_key(meta) && !account_is_offsite_key(listing->sender);
    SCOPED_CLIENT_META shown = {.meta = *meta};
    if (seems_plain)
        shown = client_meta_of(meta, "");
    const char *lines = shown.meta.headers;

    SCOPED_BUF kept = {};
    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1)
        if (!text_after_prefix(lines, IMPORT_STAMP ": ") &&
            !text_after_prefix(lines, INDEXED_LABEL ": ") &&
            !(seems_plain && text_after_prefix(lines, STORED_ENCRYPTED ": ")))
            buf_add(&kept, lines, (size_t)(end + 1 - lines));

    return keep_headers(listing, buf_text(&kept), kept.len);
}

static enum version_headers examine(struct listing *listing, size_t i, const struct stored *object)
{
    /* The null version may have been overwritten since the page was read. The new object can take
     * its place only at the top of the key's history. */
    struct catalog_entry *listed = &listing->page.entries[i];
    if (!listed->latest && listed->generation != object->rec.generation)
        return HEADERS_CHANGED;
    catalog_describe(listed, &object->meta, object->rec.md5);

    if (!may_read_headers(listing, object))
        return HEADERS_DENIED;
    listing->entries[i].headers = copy_headers(listing, &object->meta);
    return has_lost_headers(object) ? HEADERS_LOST : HEADERS_COMPLETE;
}

/* An error that concerns more than this version, such as an offline shard, fails the page. */
static void version_found(void *arg, enum status st)
{
    struct lookup *lookup = arg;
    struct listing *listing = lookup->listing;
    struct version_entry *entry = &listing->entries[lookup->i];
    if (!st)
        entry->state = examine(listing, lookup->i, &lookup->object);
    else if (st == ST_NOT_FOUND)
        entry->state = HEADERS_CHANGED;
    else if (st == ST_UNAVAILABLE || st == ST_CORRUPT)
        entry->state = HEADERS_UNAVAILABLE;
    else if (!listing->lookups.st)
        listing->lookups.st = st;

    stored_free(&lookup->object);
    free(lookup);
    parallel_finish(&listing->lookups);
}

/* Starts the lookup of entry `i` if it is an object, and the page has space for it. Returns false
 * if it starts none. */
static bool find_version(void *arg, size_t i)
{
    struct listing *listing = arg;
    const struct catalog_entry *listed = &listing->page.entries[i];
    if (listing->header_bytes >= PAGE_BYTES)
        return false;

    listing->end = i + 1;
    listing->entries[i].state = listed->marker ? HEADERS_COMPLETE : HEADERS_UNAVAILABLE;
    listing->entries[i].headers = "";
    if (listed->marker && listed->kept_ms) {
        char line[sizeof STORED_MODIFIED + 24];
        (void)snprintf(line, sizeof line, STORED_MODIFIED ": %" PRIu64 "\n", listed->kept_ms);
        listing->entries[i].headers = keep_headers(listing, line, strlen(line));
    }

    struct key key;
    if (listed->kind != CATALOG_OBJECT || listed->marker ||
        key_from_bytes(&key, listed->key, listed->len))
        return false;

    struct lookup *lookup = xmalloc(sizeof *lookup);
    *lookup = (struct lookup){
        listing, i, {.key = key, .version = listed->version, .needs_md5 = listing->page.needs_md5}};
    stored_find_eager(listing->worker, &lookup->object, version_found, lookup);
    return true;
}

/* --- Reading the page --- */

static void page_read(void *arg, enum status st)
{
    struct listing *listing = arg;
    listing->entries =
        wire_allocate(&listing->memory, listing->page.count, sizeof *listing->entries);

    listing->lookups = (struct parallel){.worker = listing->worker,
                                         .count = listing->page.count,
                                         .width = LOOKUPS_AT_ONCE,
                                         .start = find_version,
                                         .done = send_page,
                                         .arg = listing,
                                         .st = st};
    parallel_start(&listing->lookups);
}

static enum status parse_query(const struct http_request *req, struct catalog *page)
{
    uint64_t limit = 0;
    if (!input_number(req, "limit", &limit))
        return ST_BAD_REQUEST;

    page->versions = true;
    page->limit = (size_t)(limit && limit < LIMIT_MAX ? limit : LIMIT_MAX);
    page->needs_md5 = !http_request_has(req, "nowait");
    enum status st = input_prefix(req, &page->prefix);
    return st ? st : input_text(req, "start", &page->start);
}

void list_headers_start(struct worker *worker, struct http_request *req)
{
    struct account *sender;
    if (http_request_has(req, "delimiter")) {
        http_reply_status(req, ST_BAD_REQUEST,
                          "a listing with headers has no folders. Leave out the delimiter");
        return;
    }
    if (!permit_find_sender(worker, req, &sender))
        return;

    struct listing *listing = xmalloc(sizeof *listing);
    *listing = (struct listing){.worker = worker, .req = req, .sender = sender};
    enum status st = parse_query(req, &listing->page);
    if (st)
        send_page(listing, st);
    else
        catalog_start(&listing->page, worker, page_read, listing);
}
