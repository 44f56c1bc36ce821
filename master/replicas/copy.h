/* This module copies an object from a replica location that has it to locations that lack it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/name.h"

struct key;
struct meta;
struct worker;

/* The description of a copy. Everything that it points to belongs to the caller, and must stay
 * valid until `done` is called. */
struct copy_spec {
    struct worker *worker;
    const char *request; /* The request ID, for the log. */
    const struct key *key;
    uint64_t generation; /* The version to copy. */
    enum naming naming;
    const char *md5; /* The MD5 as 32 hex digits, or "" if it is unknown. */
    /* The object's metadata in the index, or NULL. The new replicas get its time, and its headers
     * if the source lacks any of them. */
    const struct meta *meta;
    /* The locations to read from, tried in order. There must be at least one. */
    const char *const *sources;
    size_t source_count;
    const char *const *targets; /* The locations to write to. */
    size_t target_count;
    /* The object's length, or 0 if it is unknown. The targets may fetch a large object directly
     * from a source, and its length then determines the timeout. */
    uint64_t length;
    /* Called once. ST_OK means that at least one target has a durable replica, and stored[i] is
     * true for each target that does. `bytes` is the object's length. */
    void (*done)(void *arg, enum status st, const bool *stored, uint64_t bytes);
    void *arg;
};

/* Starts the copy. If it returns an error, `done` is not called. */
[[nodiscard]] enum status copy_start(const struct copy_spec *spec);
