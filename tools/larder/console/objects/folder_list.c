/* This file scans, filters and sorts the entries of a folder (folder_list.h). */
#include "tools/larder/console/objects/folder_list.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/format/objects/name_filter.h"
#include "tools/larder/console/pages.h"

enum { PAGE_ROWS = 200, BATCH_ENTRIES = 1000, SCAN_MS = 5000 };

/* The later pages of a window get more time, so that they reach the same end as its first page. */
enum { RESCAN_MS = 3 * SCAN_MS };

struct scan {
    const struct folder_view *view;
    struct folder_list *listing;
    size_t above; /* The length of the prefix through its last slash. */
    struct name_filter filter;
    struct folder_row after; /* The previous page's last row. Its key is "" on a first page. */
};

/* --- Order --- */

static const char *const order_names[][2] = {[COLUMN_NAME] = {"name", "-name"},
                                             [COLUMN_SIZE] = {"size", "-size"},
                                             [COLUMN_TIME] = {"time", "-time"}};

const char *folder_order_name(struct folder_order order)
{
    return order_names[order.column][order.descending];
}

struct folder_order folder_order_named(const char *name)
{
    for (enum folder_column column = COLUMN_NAME; column <= COLUMN_TIME; column++)
        for (int descending = 0; descending < 2; descending++)
            if (strcmp(name, order_names[column][descending]) == 0)
                return (struct folder_order){column, descending};
    return (struct folder_order){COLUMN_NAME, false};
}

bool folder_view_is_unfiltered(const struct folder_view *view)
{
    return !*view->filter && view->order.column == COLUMN_NAME && !view->order.descending;
}

/* Orders two rows. Folders come first, except in an order by size or time, because folders have
 * neither. */
static bool precedes(const void *left, const void *right, const void *arg)
{
    const struct folder_row *a = left, *b = right;
    const struct folder_order *order = arg;
    if (a->is_folder != b->is_folder)
        return a->is_folder == (order->column == COLUMN_NAME);
    if (a->value != b->value)
        return (a->value < b->value) != order->descending;
    if (order->column == COLUMN_NAME && order->descending)
        return strcmp(a->key, b->key) > 0;
    return strcmp(a->key, b->key) < 0;
}

/* --- Choosing the rows --- */

static bool ends_in_slash(const char *key)
{
    return *key && key[strlen(key) - 1] == '/';
}

/* Returns whether the key gets a folder's row. A search through subfolders has no such rows,
 * because deleting one would delete objects that did not match. */
static bool is_folder(const struct scan *scan, const char *key)
{
    return !scan->view->subfolders && strlen(key) > scan->above && ends_in_slash(key);
}

static bool is_past_window(const struct folder_view *view, const char *key)
{
    return *view->end && strcmp(key, view->end) >= 0;
}

static bool is_wanted(const struct scan *scan, const struct folder_row *row)
{
    const char *name = row->key + scan->above;
    if (*scan->after.key && !precedes(&scan->after, row, &scan->view->order))
        return false;
    return name_filter_contains(&scan->filter, name) ||
           name_filter_matches_glob(&scan->filter, name);
}

/* Adds the row of an object, or of a folder if `object` is NULL, if it belongs on the page. */
static void add_row(struct scan *scan, const char *key, const struct json *object)
{
    struct folder_row row = {.is_folder = is_folder(scan, key),
                             .size = json_unsigned(object, "size"),
                             .time_ms = json_unsigned(object, "time")};
    bool only_marks_folder = !row.is_folder && !row.size && ends_in_slash(key);
    if (only_marks_folder || is_past_window(scan->view, key))
        return;

    (void)stpcpy(row.key, key);
    if (scan->view->order.column != COLUMN_NAME)
        row.value = scan->view->order.column == COLUMN_SIZE ? row.size : row.time_ms;
    scan->listing->scanned++;
    if (is_wanted(scan, &row))
        ranking_add(&scan->listing->rows, &row, sizeof row);
}

/* --- Reading --- */

/* Adds a bucket if it lies between `start` and listing->next, and `folders` lacks it. */
static void add_bucket(struct scan *scan, const char *name, const char *start,
                       const struct json *folders)
{
    const char *prefix = scan->view->prefix, *next = scan->listing->next;
    char key[KEY_CAPACITY + 1];
    (void)snprintf(key, sizeof key, "/%s/", name);
    if (strncmp(key, prefix, strlen(prefix)) != 0 || strcmp(key, start) < 0 ||
        (*next && strcmp(key, next) >= 0))
        return;

    SCOPED_BUF encoded = {};
    key_encode(&encoded, key, strlen(key));
    if (!json_has_text(folders, encoded.data))
        add_row(scan, key, NULL);
}

/* Adds the entries of one response, and the buckets among them. */
static void add_batch(struct scan *scan, const struct json *list, const char *start,
                      const struct bucket_list *buckets)
{
    const struct json *folders = json_member(list, "folders");
    const struct json *objects = json_member(list, "values");
    const char *prefix = scan->view->prefix;
    struct key key;

    for (size_t i = 0; i < json_count(folders); i++)
        if (page_read_key(json_item(folders, i), prefix, &key))
            add_row(scan, key.bytes, NULL);
    for (size_t i = 0; i < json_count(objects); i++)
        if (page_read_key(json_member(json_item(objects, i), "key"), prefix, &key))
            add_row(scan, key.bytes, json_item(objects, i));
    for (size_t i = 0; i < buckets->count; i++)
        add_bucket(scan, buckets->items[i].name, start, folders);
}

static struct json *fetch_batch(struct session *session, const struct folder_view *view,
                                const char *start)
{
    SCOPED_BUF path = {};
    key_encode(&path, view->prefix, strlen(view->prefix));
    url_put_flag(&path, "list&sizes&nowait");
    if (!view->subfolders)
        url_put_flag(&path, "delimiter=/");
    url_put_uint(&path, "limit", folder_view_is_unfiltered(view) ? PAGE_ROWS : BATCH_ENTRIES);
    url_put_text(&path, "start", start);

    return store_json(session, path.data);
}

/* Reads the entries from listing->next on, and advances that. */
static bool read_batch(struct session *session, struct scan *scan,
                       const struct bucket_list *buckets)
{
    struct folder_list *listing = scan->listing;
    char start[sizeof listing->next];
    memcpy(start, listing->next, sizeof start);
    SCOPED_JSON *list = fetch_batch(session, scan->view, start);
    if (!list)
        return false;
    if (!json_member(list, "values")) {
        buf_adds(&session->why, ": the master sent an invalid list");
        return false;
    }

    struct key next;
    bool has_next = page_read_key(json_member(list, "next"), "/", &next);
    if (has_next && !is_past_window(scan->view, next.bytes))
        (void)stpcpy(listing->next, next.bytes);
    else
        (void)stpcpy(listing->next, scan->view->end);

    add_batch(scan, list, start, buckets);
    return true;
}

bool folder_list_read(struct session *session, const struct folder_view *view,
                      const struct bucket_list *buckets, atomic_uint *scans,
                      struct folder_list *listing)
{
    struct scan scan = {.view = view,
                        .listing = listing,
                        .above = (size_t)(strrchr(view->prefix, '/') + 1 - view->prefix),
                        .after.value = view->after_value};
    scan.after.is_folder = is_folder(&scan, view->after);
    (void)stpcpy(scan.after.key, view->after);
    name_filter_init(&scan.filter, view->filter);

    bool is_unfiltered = folder_view_is_unfiltered(view);
    size_t limit = PAGE_ROWS + (is_unfiltered ? buckets->count : 0);
    *listing =
        (struct folder_list){.rows = {.limit = limit, .precedes = precedes, .arg = &view->order}};
    (void)stpcpy(listing->next, view->start);

    uint64_t until_ms = loop_now_ms() + (*view->after ? RESCAN_MS : SCAN_MS);
    bool ok = read_batch(session, &scan, buckets);

    /* Keep reading until the window or the time ends, unless too many long scans are running. */
    listing->is_long = ok && !is_unfiltered && *listing->next;
    if (listing->is_long) {
        listing->is_crowded_out = atomic_fetch_add(scans, 1) >= SCANS_MAX;
        while (ok && !listing->is_crowded_out && strcmp(listing->next, view->end) != 0 &&
               loop_now_ms() < until_ms)
            ok = read_batch(session, &scan, buckets);
        atomic_fetch_sub(scans, 1);
    }

    ranking_sort(&listing->rows);
    return ok;
}

void folder_list_free(struct folder_list *listing)
{
    ranking_free(&listing->rows);
}
