/* Reads the store's versions below a prefix, key by key, so that a restore can compare them with
 * the copy. It prints nothing unless it says so. */
#pragma once

#include "tools/larder/api/object_list.h"
#include "tools/larder/offsite/restore/key_plan.h"

/* A zeroed struct has no keys. It must not be moved. */
struct store_cursor {
    struct buf prefix;
    struct object_list list;
    bool has_next;
    struct listed_object next; /* The newest version of the next key, if `has_next` is set. */
    enum status failure;

    struct stored_version *versions; /* The result of store_cursor_take(). */
    size_t count, capacity;
};

/* Both may set `failure`, and there are then no more keys. */
void store_cursor_open(struct store_cursor *cursor, struct client *client, const char *prefix);
/* Replaces `versions` with those of `key` if it is the next key, and otherwise with none. */
void store_cursor_take(struct store_cursor *cursor, const struct key *key);
void store_cursor_close(struct store_cursor *cursor); /* Leaves a zeroed struct. */

/* Returns whether the listing has not failed, and otherwise prints why. */
[[nodiscard]] bool store_cursor_check(const struct store_cursor *cursor);
/* Finds out whether a bucket has neither objects nor history. It prints why if it returns false. */
[[nodiscard]] bool store_bucket_is_empty(struct client *client, const char *bucket, bool *is_empty);
