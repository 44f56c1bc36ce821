/*
 * The table of all buckets' settings, which follows the entries INDEX_BUCKET of the index.
 *
 * A bucket's settings are stored as the object KEY_SETTINGS BUCKET, on one shard. The index of
 * every shard has a copy, which is "GENERATION JSON". GENERATION is that of the object from which
 * the copy was made. If the object's record is in this index and has a different generation, the
 * copy is outdated, and the settings are unknown until objects/settings_refill.c has read the
 * object.
 *
 * The entry INDEX_BUCKET without a name marks a new shard that has not received all copies yet.
 */
#pragma once

#include "master/buckets/settings.h"

struct index_change;
struct ldb;

/* The digest of an empty table. */
enum { BUCKETS_NO_COPIES = 1 };
/* The size beyond which clients cannot add settings. A larger table is still loaded. */
enum { BUCKETS_BYTES_MAX = 128 * 1024 * 1024 };

/* One immutable state of the table. */
struct bucket_list {
    bool unreadable; /* The index could not be read. */
    bool incomplete; /* The list is unreadable, or the index has the mark of a new shard. */
    size_t outdated; /* The number of outdated entries. */
    /* A digest of all copies, which is never 0. It has 48 bits, so that JSON can represent it. */
    uint64_t digest;
    size_t count;
    const struct bucket_settings *entries[]; /* Sorted by name. */
};

struct buckets {
    struct master *master;
    struct bucket_list *_Atomic list;
    _Atomic uint64_t changes; /* This increases after `list` has been replaced. */
    /* This master's shard has left the store, and the other shards have different settings. */
    atomic_bool left_behind;
    /* This master was started to join a store that has settings, so an empty list is incomplete. */
    bool expects_copies;
    atomic_bool adopting; /* A commit of copies is in progress (shards/settings_copies.c). */
};

[[nodiscard]] struct buckets *buckets_new(struct master *master);
/* Accepts NULL. */
void buckets_free(struct buckets *buckets);
/* Reads one bucket's entries again, or all if `name` is NULL. This is the `buckets` callback of
 * struct index_options. */
bool buckets_load(void *arg, struct ldb *db, const char *name);

/* Returns the position of the first entry whose name is not less than `name`. */
size_t bucket_list_position(const struct bucket_list *list, const char *name, size_t len);
/* Returns the entry of a bucket even if the table is incomplete, or NULL if there is none. The
 * rules of bucket_settings_of() apply. */
const struct bucket_settings *buckets_find(const struct buckets *buckets, const char *name,
                                           size_t len);

/* Returns whether a bucket's settings may be replaced, given the limit on the size of the table.
 * Settings that do not grow always may. It must run on an event loop. */
bool buckets_have_space(const struct buckets *buckets, const struct bucket_settings *before,
                        const struct bucket_settings *after);

/* Adds an operation that sets the copy of a bucket's settings. */
void buckets_change_copy(struct index_change *change, const char *bucket, uint64_t generation,
                         const char *json);
/* Adds an operation that sets or removes the mark of a new shard. */
void buckets_change_incomplete(struct index_change *change, bool incomplete);
