/* A ranking keeps the items that come first in some order, out of any number of items. */
#pragma once

#include <stddef.h>

/* The caller sets the members before `items`, and zeroes the rest. */
struct ranking {
    size_t limit; /* The number of items to keep, which is at least 1. */
    bool (*precedes)(const void *a, const void *b, const void *arg);
    const void *arg;
    void **items;
    size_t count;
    bool has_dropped; /* More than `limit` items were added. */
};

/* Copies an item of `size` bytes if it is among the first. */
void ranking_add(struct ranking *ranking, const void *item, size_t size);
/* Puts `items` in order. No item may be added afterwards. */
void ranking_sort(struct ranking *ranking);
void ranking_free(struct ranking *ranking);
