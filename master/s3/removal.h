/*
 * Deletes many keys on any shard, a limited number at a time. Add the keys with removal_add(), and
 * then call removal_start().
 */
#pragma once

#include "common/base/buf.h"
#include "master/objects/edit.h"
#include "master/objects/parallel.h"

/* The caller owns this struct, and sets the members up to `arg`. The others must start as zero. */
struct removal {
    struct worker *worker;
    const char *request; /* The request ID for log messages. */
    bool background;     /* No client waits for the result. */
    /* Receives the result for each key, and may be NULL. A missing key is reported as ST_OK, unless
     * an ETag was given for it. */
    void (*each)(void *arg, const char *key, enum status st, const char *why);
    void (*done)(void *arg, enum status st);
    void *arg;
    /* While `each` runs, these are the version that was named, and what the deletion did. */
    struct version_id version;
    struct version_result result;
    /* For each key, its options, its name and its ETag. The last two end with a NUL. Freed before
     * `done` is called. */
    struct buf list;
    size_t count;  /* The number of keys in `list`. */
    size_t offset; /* The position in `list` of the next key to delete. */
    struct parallel parallel;
};

/* Adds a key to delete. `match` is the ETag that the object must have, or "" for no condition. */
void removal_add(struct removal *removal, const char *key, const char *match);
/* Works like removal_add(), with the `version` and `bypass_governance` of an edit_operation. */
void removal_add_version(struct removal *removal, const char *key, const char *match,
                         struct version_id version, bool bypass_governance);
/* Deletes the keys, and calls `done` once. Errors for individual keys go only to `each`. The struct
 * can be reused once `done` is called. */
void removal_start(struct removal *removal);
