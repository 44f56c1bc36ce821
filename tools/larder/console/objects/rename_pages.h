/* These functions render the pages that rename an object or a folder. */
#pragma once

#include "tools/larder/console/pages.h"

enum { ETAG_SIZE = 128 };

struct rename {
    const char *from; /* The key, or the prefix of the folder. */
    bool is_folder;
    char etag[ETAG_SIZE];          /* The object's present ETag. A folder has none. */
    char parent[KEY_CAPACITY + 1]; /* The folder that contains both names. */
    char name[KEY_CAPACITY + 1];   /* The new name within `parent`. */
    struct key to;
    uint64_t renamed, skipped; /* The folder's objects so far. */
    struct key last_skipped;
    const char *why_skipped; /* It is NULL unless this request has skipped an object. */
};

/* Asks for the new name. */
void page_rename(struct console_page *page, const struct rename *rename);
/* Asks whether to replace the object that has the new name and this ETag. */
void page_confirm_replace(struct console_page *page, const struct rename *rename, const char *etag,
                          const char *consequence);
/* Asks whether to add the objects to the folder that has the new name. */
void page_confirm_merge(struct console_page *page, const struct rename *rename);
/* Appends sentences that say where the objects are if a folder's rename stops early. */
void page_describe_halves(struct buf *out, const struct rename *rename);
/* Renders a folder's progress, with a form that continues at the key `next`. */
void page_renaming(struct console_page *page, const struct rename *rename, const char *next);
void page_partly_renamed(struct console_page *page, const struct rename *rename);
