/*
 * Builds a page of the catalog (catalog.h).
 *
 * A page is read from the local index in two steps:
 *
 * 1. On the thread pool, read_page() scans the index (catalog_scan.h).
 * 2. Back on the event loop, the completion callback page_read() asks the volume servers for any
 *    metadata that the index lacks.
 *
 * In a store with shards, each shard takes these steps when it receives GET /admin/catalog or
 * /admin/versions, and returns its part of the page as rows. add_merged_row() builds the page from
 * those rows.
 */
#include "master/objects/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/objects/catalog_scan.h"
#include "master/repair/late_md5.h"

enum { LOOKUPS_AT_ONCE = 32 };

static void clear(struct catalog *page)
{
    page->count = 0;
    buf_clear(&page->names);
    buf_clear(&page->next);
    buf_clear(&page->why);
}

/* Reads the local index, on the thread pool. */
static enum status read_page(void *arg)
{
    struct catalog *page = arg;
    struct index *index = page->pager.merge.worker->master->index;
    return page->versions ? catalog_scan_versions(page, index) : catalog_scan(page, index);
}

/* --- Rows for merging across shards --- */

/* The value of a row is "SIZE TIME MD5,ETAG" for an object, "/" for a folder, and empty for a key
 * without metadata. In a listing of versions, a row's key is its position, and the value starts
 * with '+' if the version is the latest that its shard has. If the request asks for checksums, an
 * object that has one ends with " ALGORITHM TYPE". An encrypted object, which no earlier release
 * can meet, ends with ";STORED-SIZE", and with the store's key also "~PLAIN-MD5". A kept time
 * follows the MD5 as "@TIME", where earlier releases skip it. */
enum { ROW_MAX = 96 + 2 * MD5_HEX + META_ETAG };

void catalog_add_rows(const struct catalog *page, struct buf *rows)
{
    SCOPED_BUF key = {};
    for (const struct catalog_entry *entry = page->entries; entry < page->entries + page->count;
         entry++) {
        char text[ROW_MAX] = "", kept[24] = "";
        if (entry->kept_ms)
            (void)snprintf(kept, sizeof kept, "@%" PRIu64, entry->kept_ms);
        if (entry->kind == CATALOG_FOLDER)
            text[0] = '/';
        else if (entry->latest)
            text[0] = '+';
        if (entry->kind == CATALOG_OBJECT)
            (void)snprintf(text + entry->latest, sizeof text - 1, "%" PRIu64 " %" PRIu64 " %s%s,%s",
                           entry->size, entry->time_ms, entry->md5, kept, entry->etag);
        if (page->checksums && entry->algorithm)
            (void)snprintf(text + strlen(text), sizeof text - strlen(text), " %s %s",
                           checksum_name(entry->algorithm),
                           checksum_type_name(entry->checksum_type));
        if (entry->encrypted_size)
            (void)snprintf(text + strlen(text), sizeof text - strlen(text), ";%" PRIu64,
                           entry->encrypted_size);
        if (entry->has_store_key)
            (void)snprintf(text + strlen(text), sizeof text - strlen(text), "~%s",
                           entry->plain_md5);

        buf_truncate(&key, 0);
        buf_add(&key, entry->key, entry->len);
        if (entry->version.kind)
            catalog_add_suffix(&key, entry);
        entry_add_op(rows, "", buf_text(&key), key.len, text, strlen(text));
    }

    merge_end_rows(rows, &page->next);
}

/* Returns whether the page's last two entries have the same key. */
static bool repeats_key(const struct catalog *page)
{
    if (page->count < 2)
        return false;
    size_t len = page->entries[page->count - 1].len;
    const char *name = page->names.data + page->names.len - len - 1;
    return page->entries[page->count - 2].len == len && !memcmp(name - len - 1, name, len);
}

/* Parses the end of a row's value, which is "ETAG" or "ETAG ALGORITHM TYPE". */
static void read_etag_and_checksum(struct catalog_entry *entry, const char *text)
{
    const char *algorithm = strchrnul(text, ' ');
    const char *type = *algorithm ? strchr(algorithm + 1, ' ') : NULL;
    (void)snprintf(entry->etag, sizeof entry->etag, "%.*s", (int)(algorithm - text), text);
    if (type) {
        entry->algorithm = checksum_named(algorithm + 1, (size_t)(type - algorithm - 1));
        entry->checksum_type = checksum_type_named(type + 1, strlen(type + 1));
    }
}

/* Adds a row from a shard to the page. Returns false if the page is full. */
static bool add_merged_row(void *arg, const struct entry_op *row)
{
    struct catalog *page = arg;
    char text[ROW_MAX];
    (void)snprintf(text, sizeof text, "%.*s", (int)row->value_len, row->value);
    const char *comma = strchr(text, ',');

    bool folder = *text == '/';
    struct catalog_entry *entry = page->versions
                                      ? catalog_add_version(page, row->key, row->key_len, folder)
                                      : catalog_add_entry(page, row->key, row->key_len, folder);
    if (!entry)
        return false;

    char *tilde = strchr(text, '~');
    if (tilde) {
        entry->has_store_key = true;
        (void)snprintf(entry->plain_md5, sizeof entry->plain_md5, "%s", tilde + 1);
        *tilde = 0;
    }

    char *semicolon = strchr(text, ';');
    if (semicolon && decimal_parse(semicolon + 1, &entry->encrypted_size))
        *semicolon = 0;
    /* While a key is moving, two shards may each have some of its versions. */
    entry->latest = *text == '+' && !repeats_key(page);
    if (comma && sscanf(text + (*text == '+'), "%" SCNu64 " %" SCNu64 " %32[^,@]", &entry->size,
                        &entry->time_ms, entry->md5) >= 2) {
        entry->kind = CATALOG_OBJECT;
        read_etag_and_checksum(entry, comma + 1);
    }

    const char *kept = strchr(text, '@');
    if (kept && !decimal_parse_bytes(kept + 1, strcspn(kept + 1, ","), &entry->kept_ms))
        entry->kept_ms = 0;
    return true;
}

static void prepare_merge(void *arg, struct buf *path)
{
    struct catalog *page = arg;
    buf_adds(path, page->versions ? ROUTE_VERSIONS : ROUTE_CATALOG);
    url_put_uint(path, "tail", page->tail);
    if (page->names_only)
        url_put_flag(path, "names");
    if (page->checksums)
        url_put_flag(path, "checksums");
    if (page->internal)
        url_put_flag(path, "hidden");

    merge_add_key(path, "prefix", &page->prefix);
    /* Omit a delimiter that is too long to occur in any key after the prefix. */
    if (page->prefix.len + page->delimiter.len <= KEY_CAPACITY)
        merge_add_key(path, "delimiter", &page->delimiter);
    clear(page);
}

/* --- On the event loop --- */

/* Looks up an entry whose metadata is not in the index. An index from minikeyvalue may contain
 * invalid keys, which no client can request. Such a key stays in the page without metadata. */
static bool find_object(void *arg, size_t i)
{
    struct catalog *page = arg;
    const struct catalog_entry *entry = &page->entries[i];
    struct key key;
    if (entry->kind != CATALOG_NAME || key_from_bytes(&key, entry->key, entry->len))
        return false;

    parallel_find_version(&page->lookups, i, &key, entry->version);
    return true;
}

static void object_found(void *arg, size_t i, const struct stored *object)
{
    struct catalog *page = arg;
    catalog_describe(&page->entries[i], &object->meta, object->rec.md5);
}

/* Starts to look up entry `i` if its MD5 may be pending. Returns false if it starts no lookup. */
static bool find_md5(void *arg, size_t i)
{
    struct catalog *page = arg;
    const struct catalog_entry *entry = &page->entries[i];
    bool may_be_pending =
        entry->kind == CATALOG_OBJECT && !entry->md5[0] && entry->size >= LATE_MD5_SIZE_MIN;
    struct key key;
    if (!may_be_pending || key_from_bytes(&key, entry->key, entry->len))
        return false;

    parallel_find_version(&page->lookups, i, &key, entry->version);
    return true;
}

static void md5s_done(void *arg, enum status st)
{
    struct catalog *page = arg;
    if (st == ST_BUSY)
        buf_adds(&page->why, LATE_MD5_TIMEOUT);
    page->done(page->arg, st);
}

/* Ends the request, after looking up the objects whose MD5 may be pending, on whichever shard. */
static void page_complete(void *arg, enum status st)
{
    struct catalog *page = arg;
    if (st || !page->needs_md5) {
        page->done(page->arg, st);
        return;
    }

    page->lookups = (struct parallel){.worker = page->pager.merge.worker,
                                      .count = page->count,
                                      .width = LOOKUPS_AT_ONCE,
                                      .needs_md5 = true,
                                      .start = find_md5,
                                      .found = object_found,
                                      .done = md5s_done,
                                      .arg = page};
    parallel_start(&page->lookups);
}

static void lookups_done(void *arg, enum status st)
{
    struct catalog *page = arg;
    /* If the store has gained a second shard during the lookups, read the page again from all
     * shards. */
    if (pager_merge(&page->pager))
        return;

    if (st == ST_LAGGING) {
        char text[TRUST_WHY];
        const char *why = trust_why(page->lookups.worker->master, text);
        buf_adds(&page->why, why ? why : status_text(st));
    } else if (st) {
        const struct catalog_entry *entry = &page->entries[page->lookups.failed];
        buf_adds(&page->why, "cannot determine the size of ");
        key_encode(&page->why, entry->key, entry->len);
        buf_adds(&page->why, ": the index does not record the size, and no volume "
                             "server reported it. Check "
                             "'larder status', or delete the key");
    }
    page_complete(page, st);
}

static void page_read(void *arg, enum status st, const char *why)
{
    struct catalog *page = arg;
    if (why)
        buf_adds(&page->why, why);

    /* `names` no longer grows, so the entries can now point into it. */
    const char *name = page->names.data;
    for (size_t i = 0; i < page->count && !st; i++) {
        page->entries[i].key = name;
        name += page->entries[i].len + 1;
    }

    /* The lookups run in parallel (parallel.h). If there is nothing to look up, start an empty run
     * anyway, so that `done` is called later from the event loop, and not from within this call. */
    struct worker *worker = page->pager.merge.worker;
    if (st || page->names_only || page->pager.merged)
        page->lookups =
            (struct parallel){.worker = worker, .done = page_complete, .arg = page, .st = st};
    else
        page->lookups = (struct parallel){.worker = worker,
                                          .count = page->count,
                                          .width = LOOKUPS_AT_ONCE,
                                          .is_for_listing = true,
                                          .start = find_object,
                                          .found = object_found,
                                          .done = lookups_done,
                                          .arg = page};
    parallel_start(&page->lookups);
}

void catalog_start(struct catalog *page, struct worker *worker,
                   void (*done)(void *arg, enum status st), void *arg)
{
    page->done = done;
    page->arg = arg;
    page->pager = (struct pager){.merge = {.worker = worker,
                                           .start = &page->start,
                                           .expected = page->limit,
                                           .add_row = add_merged_row,
                                           .done = page_read,
                                           .arg = page},
                                 .local = page->local,
                                 .read = read_page,
                                 .prepare_merge = prepare_merge};

    clear(page);
    page->entries = xreallocarray(page->entries, page->limit + 1, sizeof *page->entries);
    pager_start(&page->pager);
}

void catalog_free(struct catalog *page)
{
    buf_free(&page->prefix);
    buf_free(&page->start);
    buf_free(&page->delimiter);
    buf_free(&page->names);
    buf_free(&page->next);
    buf_free(&page->why);
    free(page->entries);
    *page = (struct catalog){.count = 0};
}
