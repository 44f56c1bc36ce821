/*
 * Runs an operation on each of many objects, with a limited number of operations in progress at
 * a time. The operation is either a lookup (parallel_find()) or one that the caller provides.
 */
#pragma once

#include "common/base/loop.h"
#include "master/objects/stored.h"

/* The caller owns this struct, and sets the members from `worker` to `arg`. It may also set `st`.
 * The other members must start as zero. */
struct parallel {
    struct worker *worker;
    size_t count;        /* The number of objects. */
    size_t width;        /* The maximum number of operations in progress. */
    bool needs_md5;      /* parallel_find() waits for pending MD5s. */
    bool is_for_listing; /* See struct stored. */
    /* Starts the operation on object `i`, or returns false if it starts none. An operation that was
     * started must end by calling parallel_finish(). Objects are passed in ascending order. */
    bool (*start)(void *arg, size_t i);
    /* Receives each object that parallel_find() finds, in any order. `object` is valid only during
     * the call. */
    void (*found)(void *arg, size_t i, const struct stored *object);
    /* Called once, after all operations have ended. It may free or restart this struct. */
    void (*done)(void *arg, enum status st);
    void *arg;
    enum status st; /* The first error. No operation is started once it is set. */

    size_t failed;  /* The object whose lookup caused `st`. */
    size_t next;    /* The next object to pass to `start`. */
    size_t pending; /* The number of operations in progress. */
    struct loop_later later;
};

/* Starts the operations. `done` is called even if `count` is 0 or `st` is already set. */
void parallel_start(struct parallel *parallel);
/* Reports that one operation has ended. May be called from within `start`. */
void parallel_finish(struct parallel *parallel);
/* Looks up object `i` by its key, on any shard, and then calls parallel_finish(). A missing object
 * is not an error. Call this function from `start`, and return true. */
void parallel_find(struct parallel *parallel, size_t i, const struct key *key);
/* Works like parallel_find() for one version, or for the current one if `version` is
 * VERSION_NONE. */
void parallel_find_version(struct parallel *parallel, size_t i, const struct key *key,
                           struct version_id version);
