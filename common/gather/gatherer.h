/*
 * A gatherer reads an object, or one of its fragments, from the sources of a plan (gather_plan.h).
 * It computes whatever is missing, corrupt or stalled from K other fragments. If too few are
 * intact, it also uses the intact blocks of corrupt fragments (volume/requests/salvage.c). It runs
 * on one event loop of its host (host.h), and its memory does not depend on the object's size.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/name.h"

struct buf;
struct gather_host;
struct gather_plan;
struct gatherer;

/* `opened` and `ended` may free the gatherer, or start another read. */
struct gatherer_sink {
    /* The needed fragments are open, and the object's metadata is known. */
    void (*opened)(void *arg);
    /* Receives the next bytes. If it returns false, no callback runs until gatherer_resume(). */
    bool (*data)(void *arg, const char *data, size_t len);
    /* The status is ST_UNAVAILABLE if too few sources work. A failure may precede `opened`. */
    void (*ended)(void *arg, enum status st);
};

/* Creates a gatherer for the object with this key, generation and naming. It copies all
 * arguments. */
[[nodiscard]] struct gatherer *gatherer_new(const struct gather_host *host,
                                            const struct gather_plan *plan, const struct key *key,
                                            uint64_t generation, enum naming naming);
void gatherer_free(struct gatherer *gatherer); /* Cancels all requests. Accepts NULL. */

/* Starts to read a range, and abandons any earlier read. */
void gatherer_read(struct gatherer *gatherer, uint64_t offset, uint64_t length,
                   const struct gatherer_sink *sink, void *arg);
void gatherer_resume(struct gatherer *gatherer);

/* Appends the reason for a failure, on one line. */
void gatherer_explain(const struct gatherer *gatherer, enum status st, struct buf *out);
/* Returns the address of a source that accepted no connection, or NULL. */
const char *gatherer_unreachable(const struct gatherer *gatherer);
/* Returns true if a source has responded that it lacks its fragment. */
bool gatherer_found_missing(const struct gatherer *gatherer);
/* Returns true if a source was busy, unresponsive or not allowed. The same read may then have a
 * better result later, although no file has changed. */
bool gatherer_missed_source(const struct gatherer *gatherer);
