/*
 * A gatherer reads an object, or one of its fragments, from the sources of a plan (gather_plan.h).
 * It computes whatever is missing, corrupt or stalled from K other fragments. If too few are
 * intact, it also uses the intact blocks of corrupt fragments (volume/requests/salvage.c). It runs
 * on one event loop, and its memory does not depend on the object's size.
 */
#ifndef LARDER_VOLUME_GATHERER_H
#define LARDER_VOLUME_GATHERER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct buf;
struct gather_plan;
struct gatherer;
struct path;
struct service;
struct service_lane;
struct store_object;

/* `opened` and `ended` may free the gatherer, or start another read. */
struct gatherer_sink {
    /* The needed fragments are open, and the object's metadata is known. */
    void (*opened)(void *arg);
    /* Receives the next bytes. If it returns false, no callback runs until gatherer_resume(). */
    bool (*data)(void *arg, const char *data, size_t len);
    /* The status is ST_UNAVAILABLE if too few sources work. A failure may precede `opened`. */
    void (*ended)(void *arg, enum status st);
};

/* Creates a gatherer, and copies the plan. `path` must outlive it. Returns ST_BAD_REQUEST unless
 * that path names a replica. */
enum status gatherer_new(struct gatherer **gatherer, struct service *service,
                         const struct service_lane *lane, const struct path *path,
                         const struct gather_plan *plan) MUST_CHECK;
void gatherer_free(struct gatherer *gatherer); /* Cancels all requests. Accepts NULL. */

/* Describes the object or fragment as if it were a file. Before `opened`, only the size is known,
 * and for an object also the MD5. */
const struct store_object *gatherer_object(const struct gatherer *gatherer);

/* Starts to read a range, and abandons any earlier read. */
void gatherer_read(struct gatherer *gatherer, uint64_t offset, uint64_t length,
                   const struct gatherer_sink *sink, void *arg);
void gatherer_resume(struct gatherer *gatherer);

/* Appends the reason for a failure, on one line. */
void gatherer_explain(const struct gatherer *gatherer, enum status st, struct buf *out);
/* Returns the address of a source that accepted no connection, or NULL. */
const char *gatherer_unreachable(const struct gatherer *gatherer);

#endif
