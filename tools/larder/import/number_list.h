/*
 * Keeps a short list of numbers in an empty internal object of the store. The import stores what it
 * remembers about a bucket in this way; see larder-files(5), 'Buckets and uploads'.
 *
 * The functions block. Several threads may call them with the same client, because they take turns.
 * After a failure, they append the master's reason to `why`, as client_why() does.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;
struct client;

enum { NUMBER_LIST_MAX = 160 }; /* So many fit into an object's tags. */

struct number_list {
    uint64_t numbers[NUMBER_LIST_MAX];
    size_t count;
};

/* Each bucket has its own lists, which are numbered. */
struct list_place {
    struct client *client;
    const char *bucket;
    uint64_t index;
};

/* A list that does not exist is read as an empty one. A list that has lost its numbers, as in a
 * rebuild from files without extended attributes, is read as a single 0. */
[[nodiscard]] bool number_list_read(struct list_place place, struct number_list *list,
                                    struct buf *why);
/* Fails if the place has a list already. The list must not be empty. */
[[nodiscard]] bool number_list_create(struct list_place place, const struct number_list *list,
                                      struct buf *why);
[[nodiscard]] bool number_list_delete(struct list_place place, struct buf *why);
