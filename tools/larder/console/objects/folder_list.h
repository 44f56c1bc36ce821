/*
 * This module reads the rows for one page of a folder. The master lists only in the order of names,
 * so a filter or another order needs a scan. One scan covers the window of the folder that it
 * can read in a few seconds, and keeps only the rows of the requested page.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "common/format/objects/key.h"
#include "tools/larder/api/search/ranking.h"

struct bucket_list;
struct session;

enum { SCANS_MAX = 4 }; /* The limit on concurrent scans of more than one request. */

enum folder_column { COLUMN_NAME, COLUMN_SIZE, COLUMN_TIME };

struct folder_order {
    enum folder_column column;
    bool descending;
};

/* Which rows the user has asked for. */
struct folder_view {
    const char *prefix;
    char start[KEY_CAPACITY + 1]; /* The first key of the window, or "". */
    /* The key at which the previous page's window ended, or "". A window must not grow between its
     * pages, because no page would show the new rows that sort before `after`. */
    char end[KEY_CAPACITY + 1];
    char filter[KEY_CAPACITY + 1]; /* Text that a name must contain, or a pattern. */
    bool subfolders;               /* The rows are the objects at any depth, and no folders. */
    struct folder_order order;
    /* The key and the `value` of the previous page's last row in this window, or "" and 0. */
    char after[KEY_CAPACITY + 1];
    uint64_t after_value;
};

struct folder_row {
    bool is_folder;
    uint64_t size, time_ms;
    uint64_t value; /* The size or the time if the rows are sorted by that, and otherwise 0. */
    char key[KEY_CAPACITY + 1];
};

struct folder_list {
    struct ranking rows; /* If it has dropped a struct folder_row, the window has another page. */
    uint64_t scanned;    /* The number of objects and folders in the window. */
    bool is_long;        /* The scan needs several requests, so the page must not refresh itself. */
    bool is_crowded_out; /* The window is small, because SCANS_MAX other scans were running. */
    char next[KEY_CAPACITY + 1]; /* The first key of the next window, or "" if there is none. */
};

/* Returns an order's name in URLs, such as "size", or "-size" for the largest first. */
const char *folder_order_name(struct folder_order order);
/* Returns the order with this name, or else the default order. */
struct folder_order folder_order_named(const char *name);
/* Returns whether the view has no filter and the default order. Its window is then one page. */
bool folder_view_is_unfiltered(const struct folder_view *view);

/* Fills in `listing`. `buckets` are listed as folders, because an empty bucket has no keys.
 * `scans` counts the long scans of all threads. On failure, session->why has the reason. The caller
 * must call folder_list_free() in either case. */
[[nodiscard]] bool folder_list_read(struct session *session, const struct folder_view *view,
                                    const struct bucket_list *buckets, atomic_uint *scans,
                                    struct folder_list *listing);
void folder_list_free(struct folder_list *listing);
