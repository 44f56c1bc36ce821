/*
 * This module finds out what kind of server is at an address, and whether it is healthy, with GET
 * /admin/health.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"

struct http_call;
struct volume_report;
struct worker;

/*
 * Starts a health check on the worker's event loop, with a timeout of --voltimeout. `done` is
 * called as for http_call_start().
 *
 * `id` is the identity of the volume that is expected at `address`, or NULL if any server may
 * respond. The request carries this master's epoch only if `id` is set.
 */
[[nodiscard]] struct http_call *
probe_start(struct worker *worker, const char *address, const char *id,
            void (*done)(void *arg, struct http_call *call, enum status st), void *arg);

/* Makes the health checks of the next few seconds wake the disks that sleep, so that the volume
 * servers test them. May be called from any thread. */
void probe_wake_disks(void);

/* Reads the response into `report`. Call it from `done`. The report must be zeroed, except for the
 * optional inputs `address` and `sharing`. If there is no usable response, at most `why`, `release`
 * and `is_port_closed` are set. The caller frees `subvolumes` and `owners` with free(). */
void probe_read(struct volume_report *report, struct http_call *call, enum status st);

/* Returns true if the response came from a larder master instead of a volume. */
bool probe_is_master(const struct http_call *call);

/* Parses the body of a response to GET /admin/health into `report`. Any body that is not from a
 * larder-volume is reported as a WebDAV volume that is up. */
void probe_parse(struct volume_report *report, const char *text, size_t len);
