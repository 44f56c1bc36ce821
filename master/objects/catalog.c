/*
 * Builds a page of the catalog (catalog.h).
 *
 * A page is read from the local index in two steps:
 *
 * 1. On the thread pool, read_page() scans the records and their metadata side by side.
 * 2. Back on the event loop, the completion callback page_read() asks the volume servers for any
 *    metadata that the index lacks.
 *
 * In a store with shards, each shard takes these steps when it receives GET /admin/catalog, and
 * returns its part of the page as rows. add_merged_row() builds the page from those rows.
 */
#include "master/objects/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/context.h"
#include "master/index/index_cursor.h"
#include "master/repair/late_md5.h"

enum { LOOKUPS_AT_ONCE = 32 };

static void describe(struct catalog_entry *entry, const struct meta *meta, const char *md5)
{
    entry->kind = CATALOG_OBJECT;
    entry->size = meta->size;
    entry->time_ms = meta->time_ms;
    memcpy(entry->md5, md5, strlen(md5) + 1);
    meta_etag(meta, md5, entry->etag);
}

/* Appends an entry and returns it. If the page is full, saves the key as the start of the next
 * page, and returns NULL. */
static struct catalog_entry *add_entry(struct catalog *page, const char *key, size_t len,
                                       bool folder)
{
    if (page->count == page->limit) {
        buf_add(&page->next, key, len);
        return NULL;
    }
    buf_add(&page->names, key, len);
    buf_addc(&page->names, 0);
    page->entries[page->count] =
        (struct catalog_entry){.kind = folder ? CATALOG_FOLDER : CATALOG_NAME, .len = len};
    return &page->entries[page->count++];
}

static void clear(struct catalog *page)
{
    page->count = 0;
    buf_clear(&page->names);
    buf_clear(&page->next);
    buf_clear(&page->why);
}

/* --- Reading the local index, on the thread pool --- */

struct scan {
    struct catalog *page;
    struct index_cursor keys, metas;
    struct buf seek_key;
    enum status st;
};

/* Fills in the entry from the metadata of the current key, if the index has any. It then advances
 * the metadata cursor by one entry. Most records have metadata, so the cursor is usually at the
 * next key's metadata already, which makes the next seek cheap. */
static void read_metadata(struct scan *scan, struct catalog_entry *entry,
                          const struct record_view *view)
{
    struct index_cursor *cursor = &scan->metas;
    struct buf *key = &scan->seek_key;
    struct meta meta;
    buf_truncate(key, 0);
    buf_adds(key, INDEX_META);
    buf_add(key, scan->keys.key, scan->keys.key_len);
    if (!index_cursor_seek(cursor, key) || cursor->key_len != key->len ||
        memcmp(cursor->key, key->data, key->len) != 0)
        return;
    if (meta_decode(&meta, cursor->value, view->generation, view->md5))
        describe(entry, &meta, view->md5);
    (void)!index_cursor_next(cursor);
}

/* Skips all keys that share their first `len` bytes with the current key. Returns false if no key
 * follows them, or on an error. */
static bool skip_prefix(struct scan *scan, size_t len)
{
    const char *key = scan->keys.key;
    while ((unsigned char)key[len - 1] == 0xff)
        len--;
    buf_truncate(&scan->seek_key, 0);
    buf_add(&scan->seek_key, key, len - 1);
    buf_addc(&scan->seek_key, (char)((unsigned char)key[len - 1] + 1));
    return buf_ok(&scan->seek_key) && index_cursor_seek(&scan->keys, &scan->seek_key);
}

/* Returns the length of the name of the folder that contains the key, or 0 if the key is not in a
 * folder. */
static size_t folder_length(const struct catalog *page, const char *key, size_t len)
{
    const struct buf *delimiter = &page->delimiter;
    size_t skipped = page->prefix.len + page->tail;
    const char *found =
        delimiter->len && len > skipped
            ? memmem(key + page->prefix.len, len - skipped, delimiter->data, delimiter->len)
            : NULL;
    return found ? (size_t)(found - key) + delimiter->len : 0;
}

/* Adds the current key or its folder to the page, unless it must be skipped, and advances the
 * cursor. Returns false at the end of the page, or on an error. */
static bool scan_key(struct scan *scan)
{
    struct catalog *page = scan->page;
    struct index_cursor *cursor = &scan->keys;
    struct record_view view;
    if (key_is_internal(cursor->key, cursor->key_len) && !page->internal)
        return skip_prefix(scan, strlen(KEY_INTERNAL));
    if ((scan->st = record_view_decode(&view, cursor->value, cursor->value_len)))
        return false;
    if (view.state != KEY_LIVE || cursor->key_len < page->prefix.len + page->tail)
        return index_cursor_next(cursor);
    size_t folder = folder_length(page, cursor->key, cursor->key_len);
    if (folder && page->start.len > folder && !memcmp(page->start.data, cursor->key, folder))
        /* The page starts inside this folder. The folder's own name sorts before `start`, so it
         * does not belong on this page. */
        return skip_prefix(scan, folder);
    struct catalog_entry *entry =
        add_entry(page, cursor->key, folder ? folder : cursor->key_len, folder);
    if (!entry)
        return false;
    if (!folder && !page->names_only)
        read_metadata(scan, entry, &view);
    return folder ? skip_prefix(scan, folder) : index_cursor_next(cursor);
}

static enum status read_page(void *arg)
{
    struct catalog *page = arg;
    struct index *index = page->pager.merge.worker->master->index;
    struct scan scan = {.page = page};
    buf_addf(&scan.seek_key, INDEX_META "%s", buf_text(&page->prefix));
    index_cursor_begin(&scan.keys, index, buf_text(&page->prefix), page->prefix.len, &page->start);
    index_cursor_begin(&scan.metas, index, buf_text(&scan.seek_key), scan.seek_key.len, NULL);
    if (!page->delimiter.len) {
        index_cursor_expect(&scan.keys, page->limit);
        index_cursor_expect(&scan.metas, page->limit);
    }
    for (bool more = index_cursor_next(&scan.keys); more;)
        more = scan_key(&scan);
    enum status keys = index_cursor_end(&scan.keys), metas = index_cursor_end(&scan.metas);
    if (keys || metas)
        scan.st = keys ? keys : metas;
    if (!buf_ok(&scan.seek_key))
        scan.st = ST_NO_MEMORY;
    buf_free(&scan.seek_key);
    return scan.st;
}

/* --- Rows for merging across shards --- */

/* The value of a row is "SIZE TIME MD5,ETAG" for an object, "/" for a folder, and empty for a key
 * without metadata. */
enum { ROW_MAX = 48 + MD5_HEX + META_ETAG };

void catalog_add_rows(const struct catalog *page, struct buf *rows)
{
    for (const struct catalog_entry *entry = page->entries; entry < page->entries + page->count;
         entry++) {
        char text[ROW_MAX] = {entry->kind == CATALOG_FOLDER ? '/' : 0};
        if (entry->kind == CATALOG_OBJECT)
            (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64 " %s,%s", entry->size,
                           entry->time_ms, entry->md5, entry->etag);
        entry_add_op(rows, "", entry->key, entry->len, text, strlen(text));
    }
    merge_end_rows(rows, &page->next);
}

static bool add_merged_row(void *arg, const struct entry_op *row)
{
    char text[ROW_MAX];
    (void)snprintf(text, sizeof text, "%.*s", (int)row->value_len, row->value);
    const char *comma = strchr(text, ',');
    struct catalog_entry *entry = add_entry(arg, row->key, row->key_len, *text == '/');
    if (entry && comma &&
        sscanf(text, "%" SCNu64 " %" SCNu64 " %32[^,]", &entry->size, &entry->time_ms,
               entry->md5) >= 2) {
        entry->kind = CATALOG_OBJECT;
        (void)snprintf(entry->etag, sizeof entry->etag, "%s", comma + 1);
    }
    return entry != NULL;
}

static void prepare_merge(void *arg, struct buf *path)
{
    struct catalog *page = arg;
    buf_addf(path, "/admin/catalog?tail=%zu%s%s", page->tail, page->names_only ? "&names" : "",
             page->internal ? "&hidden" : "");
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
    return entry->kind == CATALOG_NAME && !key_from_bytes(&key, entry->key, entry->len) &&
           window_find(&page->lookups, i, &key);
}

static void object_found(void *arg, size_t i, const struct stored *object)
{
    struct catalog *page = arg;
    describe(&page->entries[i], &object->meta, object->rec.md5);
}

static bool find_md5(void *arg, size_t i)
{
    struct catalog *page = arg;
    const struct catalog_entry *entry = &page->entries[i];
    struct key key;
    return entry->kind == CATALOG_OBJECT && !entry->md5[0] && entry->size >= LATE_MD5_SIZE_MIN &&
           !key_from_bytes(&key, entry->key, entry->len) && window_find(&page->lookups, i, &key);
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
    page->lookups = (struct window){.worker = page->pager.merge.worker,
                                    .count = page->count,
                                    .width = LOOKUPS_AT_ONCE,
                                    .needs_md5 = true,
                                    .start = find_md5,
                                    .found = object_found,
                                    .done = md5s_done,
                                    .arg = page};
    window_start(&page->lookups);
}

static void lookups_done(void *arg, enum status st)
{
    struct catalog *page = arg;
    /* If the store has gained a second shard during the lookups, read the page again from all
     * shards. */
    if (pager_merge(&page->pager))
        return;
    if (st == ST_LAGGING) {
        char text[SHARDS_WHY];
        const char *why = shards_why_untrusted(page->lookups.worker->master->shards, text);
        buf_adds(&page->why, why ? why : status_text(st));
    } else if (st && st != ST_NO_MEMORY) {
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
    if (!buf_ok(&page->names) || !buf_ok(&page->next))
        st = ST_NO_MEMORY;
    /* `names` no longer grows, so the entries can now point into it. */
    const char *name = page->names.data;
    for (size_t i = 0; i < page->count && !st; name += page->entries[i++].len + 1)
        page->entries[i].key = name;

    /* The lookups run in a window (window.h). If there is nothing to look up, start an empty window
     * anyway, so that `done` is called later from the event loop, and not from within this call. */
    struct worker *worker = page->pager.merge.worker;
    if (st || page->names_only || page->pager.merged)
        page->lookups =
            (struct window){.worker = worker, .done = page_complete, .arg = page, .st = st};
    else
        page->lookups = (struct window){.worker = worker,
                                        .count = page->count,
                                        .width = LOOKUPS_AT_ONCE,
                                        .start = find_object,
                                        .found = object_found,
                                        .done = lookups_done,
                                        .arg = page};
    window_start(&page->lookups);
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
    free(page->entries);
    page->entries = malloc((page->limit + 1) * sizeof *page->entries);
    if (!page->entries || !buf_ok(&page->prefix) || !buf_ok(&page->start) ||
        !buf_ok(&page->delimiter))
        page_read(page, ST_NO_MEMORY, NULL);
    else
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
