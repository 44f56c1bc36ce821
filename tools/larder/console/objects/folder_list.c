/* This file scans, filters and sorts the entries of a folder (folder_list.h). */
#include "tools/larder/console/objects/folder_list.h"

#include <locale.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>
#include <wctype.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "tools/larder/console/pages.h"

enum { PAGE_ROWS = 200, BATCH_ENTRIES = 1000, SCAN_ENTRIES = 10000, SCAN_MS = 5000 };

struct scan {
    const struct folder_view *view;
    struct folder_list *listing;
    size_t above; /* The length of the prefix through its last slash. */
    wchar_t filter[KEY_CAPACITY + 1];
    struct folder_row after;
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

bool folder_view_is_plain(const struct folder_view *view)
{
    return !*view->filter && view->order.column == COLUMN_NAME && !view->order.descending;
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(((const struct folder_row *)a)->key, ((const struct folder_row *)b)->key);
}

/* Orders two rows. Folders come first, except in an order by size or time, because folders have
 * neither. */
static int compare_rows(const void *left, const void *right, void *arg)
{
    const struct folder_row *a = left, *b = right;
    struct folder_order order = ((const struct scan *)arg)->view->order;
    if (a->is_folder != b->is_folder)
        return a->is_folder == (order.column == COLUMN_NAME) ? -1 : 1;
    if (a->value != b->value)
        return (a->value < b->value) != order.descending ? -1 : 1;
    return order.column == COLUMN_NAME && order.descending ? compare_keys(b, a)
                                                           : compare_keys(a, b);
}

/* --- The filter --- */

static locale_t unicode; /* It stays 0 on a system without C.UTF-8, where only ASCII is folded. */

static void load_unicode(void)
{
    unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
}

/* Decodes UTF-8 into lower case. An invalid byte becomes a surrogate, which no valid text has. */
static void fold(const char *text, wchar_t *folded)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, load_unicode);
    const unsigned char *at = (const unsigned char *)text, *end = at + strlen(text);
    while (at < end) {
        size_t len = text_utf8(at, (size_t)(end - at));
        wint_t c = *at++;
        if (len != 1)
            c = len ? c & (0x7FU >> len) : 0xDC00 + c;
        for (; len > 1; len--)
            c = c << 6 | (*at++ & 0x3FU);
        *folded++ = (wchar_t)(unicode ? towlower_l(c, unicode) : towlower(c));
    }
    *folded = 0;
}

static bool is_wanted(struct scan *scan, const struct folder_row *row)
{
    wchar_t name[KEY_CAPACITY + 1];
    if (*scan->view->after && compare_rows(row, &scan->after, scan) <= 0)
        return false;
    fold(row->key + scan->above, name);
    return wcsstr(name, scan->filter) != NULL;
}

/* --- Reading --- */

static bool is_folder(const struct scan *scan, const char *key)
{
    size_t len = strlen(key);
    return len > scan->above && key[len - 1] == '/';
}

/* Adds the row of an object, or of a folder if `object` is NULL. The empty object that only marks
 * the listed folder gets no row. */
static bool add_row(struct scan *scan, const char *key, const struct json *object)
{
    struct folder_row row = {.is_folder = is_folder(scan, key),
                             .size = json_unsigned(object, "size"),
                             .time_ms = json_unsigned(object, "time")};
    if (!key[scan->above] && !row.size)
        return true;
    if (scan->view->order.column != COLUMN_NAME)
        row.value = scan->view->order.column == COLUMN_SIZE ? row.size : row.time_ms;
    if (!(row.key = strdup(key)))
        return false;
    scan->listing->rows[scan->listing->count++] = row;
    return true;
}

/* Appends the entries of one response, and the buckets from `start` up to listing->next. */
static bool add_batch(struct scan *scan, const struct json *list, const char *start,
                      const struct bucket_list *buckets)
{
    const struct json *folders = json_member(list, "folders");
    const struct json *objects = json_member(list, "values");
    const char *prefix = scan->view->prefix, *next = scan->listing->next;
    size_t most = scan->listing->count + json_count(folders) + json_count(objects) + buckets->count;
    struct folder_row *rows = realloc(scan->listing->rows, (most + 1) * sizeof *rows);
    struct key key;
    if (!rows)
        return false;
    scan->listing->rows = rows;
    bool ok = true;
    for (size_t i = 0; ok && i < json_count(folders); i++)
        if (page_read_key(json_item(folders, i), prefix, &key))
            ok = add_row(scan, key.bytes, NULL);
    for (size_t i = 0; ok && i < json_count(objects); i++)
        if (page_read_key(json_member(json_item(objects, i), "key"), prefix, &key))
            ok = add_row(scan, key.bytes, json_item(objects, i));
    for (size_t i = 0; ok && i < buckets->count; i++) {
        (void)snprintf(key.bytes, sizeof key.bytes, "/%s/", buckets->items[i].name);
        if (strncmp(key.bytes, prefix, strlen(prefix)) == 0 && strcmp(key.bytes, start) >= 0 &&
            (!*next || strcmp(key.bytes, next) < 0))
            ok = add_row(scan, key.bytes, NULL);
    }
    return ok;
}

/* Merges the rows from `first` on into the page, and drops those that do not belong on it. It also
 * drops duplicates, because a bucket that has objects is added both as a bucket and as a folder. */
static void merge_batch(struct scan *scan, size_t first)
{
    struct folder_list *listing = scan->listing;
    struct folder_row *rows = listing->rows;
    size_t end = listing->count;
    qsort(rows + first, end - first, sizeof *rows, compare_keys);
    listing->count = first;
    for (size_t i = first; i < end; i++) {
        bool is_repeated = i + 1 < end && compare_keys(&rows[i], &rows[i + 1]) == 0;
        listing->scanned += !is_repeated;
        if (!is_repeated && is_wanted(scan, &rows[i]))
            rows[listing->count++] = rows[i];
        else
            free(rows[i].key);
    }
    qsort_r(rows, listing->count, sizeof *rows, compare_rows, scan);
    while (listing->count > PAGE_ROWS && !folder_view_is_plain(scan->view)) {
        free(rows[--listing->count].key);
        listing->has_more_rows = true;
    }
}

/* Reads the entries from listing->next on, and advances that. */
static bool read_batch(struct session *session, struct scan *scan,
                       const struct bucket_list *buckets)
{
    struct folder_list *listing = scan->listing;
    SCOPED_BUF path = BUF_INIT;
    struct key next;
    char start[sizeof listing->next];
    size_t first = listing->count;
    memcpy(start, listing->next, sizeof start);
    key_encode(&path, scan->view->prefix, strlen(scan->view->prefix));
    url_put_flag(&path, "list&sizes&delimiter=/");
    url_put_uint(&path, "limit", folder_view_is_plain(scan->view) ? PAGE_ROWS : BATCH_ENTRIES);
    url_put_text(&path, "start", start);
    SCOPED_JSON *list = buf_ok(&path) ? store_json(session, path.data) : NULL;
    bool has_next = page_read_key(json_member(list, "next"), "/", &next);
    (void)stpcpy(listing->next, has_next ? next.bytes : "");
    bool ok = json_member(list, "values") && add_batch(scan, list, start, buckets);
    if (ok)
        merge_batch(scan, first);
    else if (list && !json_member(list, "values"))
        buf_adds(&session->why, ": the master is too old to list folders. Use 'larder ls'");
    else if (list || !buf_ok(&path))
        buf_adds(&session->why, ": the console is out of memory");
    listing->requests++;
    return ok;
}

bool folder_list_read(struct session *session, const struct folder_view *view,
                      const struct bucket_list *buckets, struct folder_list *listing)
{
    char after[sizeof view->after];
    struct scan scan = {.view = view,
                        .listing = listing,
                        .above = (size_t)(strrchr(view->prefix, '/') + 1 - view->prefix)};
    uint64_t until_ms = loop_now_ms() + SCAN_MS;
    memcpy(after, view->after, sizeof after);
    scan.after = (struct folder_row){
        .key = after, .is_folder = is_folder(&scan, after), .value = view->after_value};
    fold(view->filter, scan.filter);
    *listing = (struct folder_list){0};
    memcpy(listing->next, view->start, sizeof listing->next);
    do {
        if (!read_batch(session, &scan, buckets))
            return false;
    } while (*listing->next && !folder_view_is_plain(view) &&
             listing->requests < SCAN_ENTRIES / BATCH_ENTRIES && loop_now_ms() < until_ms);
    return true;
}

void folder_list_free(struct folder_list *listing)
{
    for (size_t i = 0; i < listing->count; i++)
        free(listing->rows[i].key);
    free(listing->rows);
}
