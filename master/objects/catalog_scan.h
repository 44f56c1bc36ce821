/* Reads a page of the catalog from the local index. Only the catalog's own files use this header.
 * The functions run on the thread pool. */
#pragma once

#include "master/objects/catalog.h"

struct index;
struct index_cursor;
struct record_view;

/* --- catalog_scan.c --- */

/* Reads a page of current objects. */
[[nodiscard]] enum status catalog_scan(struct catalog *page, struct index *index);
/* Appends an entry and returns it. If the page is full, saves the key as the start of the next
 * page, and returns NULL. */
struct catalog_entry *catalog_add_entry(struct catalog *page, const char *key, size_t len,
                                        bool folder);
/* Sets the entry's size, time and ETag. */
void catalog_describe(struct catalog_entry *entry, const struct meta *stored, const char *md5);
/* Describes the record at the cursor `keys`, if the cursor `metas` finds its metadata. `scratch` is
 * overwritten. */
void catalog_read_metadata(const struct index_cursor *keys, struct index_cursor *metas,
                           struct buf *scratch, const struct record_view *view,
                           struct catalog_entry *entry);
/* Skips all keys that share their first `len` bytes with the cursor's key. Returns false if no key
 * follows them, or on an error. `scratch` is overwritten. */
bool catalog_skip_prefix(struct index_cursor *cursor, size_t len, struct buf *scratch);
/* Returns the length of the name of the folder that contains the key, or 0 if the key is not in a
 * folder. */
size_t catalog_folder_length(const struct catalog *page, const char *key, size_t len);

/* --- catalog_versions.c --- */

/* Reads a page of versions and delete markers. */
[[nodiscard]] enum status catalog_scan_versions(struct catalog *page, struct index *index);
/* Appends the suffix that turns a version's key into its position in the listing. */
void catalog_add_suffix(struct buf *position, const struct catalog_entry *entry);
/* Appends the version at `position`, or the folder of that name, as catalog_add_entry() does. It
 * sets the entry's `version`, `generation` and `marker`. */
struct catalog_entry *catalog_add_version(struct catalog *page, const char *position, size_t len,
                                          bool folder);
