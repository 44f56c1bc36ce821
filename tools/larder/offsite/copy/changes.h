/*
 * Collects the lines of many changes lists in a temporary file, and sorts them by key. A function
 * that returns false has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/list_file.h"

/* A zeroed struct is empty. */
struct changes {
    struct change *lines;
    size_t count, capacity;
    uint32_t list_count;

    FILE *file;
    size_t size;
    char *mapped; /* The file's content, after changes_sort(). */
};

/* Adds the lines of the next list. */
[[nodiscard]] bool changes_add_list(struct changes *changes, struct list_reader *reader);
/* Follows the last list, and precedes the functions below. */
[[nodiscard]] bool changes_sort(struct changes *changes);
void changes_free(struct changes *changes); /* Leaves a zeroed struct. */

/* Returns the key of a line. */
const char *changes_key(const struct changes *changes, size_t position);
/* Parses a line, even if a later list has replaced it. */
[[nodiscard]] bool changes_parse(const struct changes *changes, size_t position,
                                 struct list_record *record);
/* Adds the latest lines of the key at *position to `lines`, and advances to the next key. */
[[nodiscard]] bool changes_take_key(const struct changes *changes, size_t *position,
                                    struct key_lines *lines);
