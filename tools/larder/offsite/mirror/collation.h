/*
 * The *collation* collects what several sources say about a mirror's names in a temporary file, and
 * returns it in the order of the keys. A function that returns false has printed why.
 */
#pragma once

#include <stdio.h>

#include "common/base/buf.h"

enum collation_source {
    COLLATION_LIST,    /* The text is a line of the old list. */
    COLLATION_CHANGES, /* The text is empty, as for the next source. */
    COLLATION_FINDINGS,
    COLLATION_FILES, /* The text is an object of `rclone lsjson`. */
    COLLATION_SOURCES
};

/* A zeroed struct is empty. */
struct collation {
    size_t *offsets;
    size_t count, capacity;
    bool has_failed;

    FILE *file;
    size_t size;
    char *mapped; /* The file's content, after collation_sort(). */
};

/* Its texts belong to the collation. A source that says nothing has NULL. */
struct collated_key {
    const char *key;
    const char *texts[COLLATION_SOURCES];
};

/* collation_sort() reports any failure of this function. */
void collation_add(struct collation *collation, const char *key, enum collation_source source,
                   const char *text);
[[nodiscard]] bool collation_sort(struct collation *collation);
/* Returns the key at *position, which must be less than `count`, and advances to the next key. */
struct collated_key collation_take(const struct collation *collation, size_t *position);
void collation_free(struct collation *collation);
