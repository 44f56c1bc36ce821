/*
 * Finds the keys that MinIO hides, from the names of the directories on its drives.
 *
 * MinIO keeps each object as a directory with a metadata file, and its listings do not descend into
 * such a directory. An object or a delete marker `a` therefore hides `a/b`, which GET still
 * returns.
 */
#pragma once

#define FORMAT_FILE   ".minio.sys/format.json"
#define FOLDER_SUFFIX "__XLDIR__" /* It stands for the slash at the end of a key. */

struct drives;
struct json;
struct option_list;

/* `dirs` must outlive the result. Returns NULL after printing an error. */
[[nodiscard]] struct drives *drives_open(const struct option_list *dirs);
void drives_free(struct drives *drives); /* Accepts NULL. */

/* Returns whether every readable object of the drives' server pools is on one of the drives. */
[[nodiscard]] bool drives_are_enough(const struct drives *drives);
[[nodiscard]] bool drives_have(const struct drives *drives, const char *bucket, const char *key);

typedef bool drives_filter(const void *arg, const char *id); /* `id` may be NULL. */
/* Returns whether the filter accepts a majority of each erasure set in a FORMAT_FILE. */
[[nodiscard]] bool drives_cover_pool(const struct json *format, drives_filter *counts,
                                     const void *arg);

/* Returns false to end the search. The key may have only a delete marker. */
typedef bool drives_visitor(void *arg, const char *key);
/* Visits each hidden key once. Returns false if the visitor did, after an interrupt, or after
 * printing an error. */
[[nodiscard]] bool drives_find_hidden(const struct drives *drives, const char *bucket,
                                      drives_visitor *visit, void *arg);
/* Visits the name of each bucket on the drives once, and returns like drives_find_hidden(). */
[[nodiscard]] bool drives_find_buckets(const struct drives *drives, drives_visitor *visit,
                                       void *arg);
