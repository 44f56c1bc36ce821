/*
 * This module maintains the owner of a WebDAV volume (larder-protocol(7), 'Owners'). Such a server
 * cannot enforce ownership, so the master itself reads and writes the owner file that a
 * larder-volume would keep. It rewrites the file every second to show that it is active.
 *
 * These requests also serve as the volume's health checks. There is one struct webdav_owner for
 * every volume of either kind, and it is used from one event loop.
 */
#pragma once

#include "common/base/status.h"

struct http_call;
struct owner;
struct webdav_owner;
struct volume_report;
struct worker;

[[nodiscard]] struct webdav_owner *webdav_owner_new(struct worker *worker);
/* Cancels a release that is in progress and frees `webdav`. */
void webdav_owner_free(struct webdav_owner *webdav);

/* Starts the next request to the volume at `address`. This is a health check or, for a WebDAV
 * volume, a request for one of the ownership files. The arguments and the result are those of
 * probe_start(). Only one request may be in progress at a time. */
[[nodiscard]] struct http_call *
webdav_owner_request(struct webdav_owner *webdav, const char *address, const char *id,
                     void (*done)(void *arg, struct http_call *call, enum status st), void *arg);
/* Reads the response into `report`, like probe_read(). Call it from `done`. A WebDAV volume is
 * reported as one disk with an owner, unless the server rejects the owner file. `name` is the
 * volume's name, for the log. Returns false if there is no report yet, and webdav_owner_request()
 * must be called again at once. */
[[nodiscard]] bool webdav_owner_read(struct webdav_owner *webdav, const char *name,
                                     struct volume_report *report, struct http_call *call,
                                     enum status st);

/* Makes the next request write `owner`. `claiming` is true if that replaces a different owner, and
 * false if it renews this master's ownership. */
void webdav_owner_write(struct webdav_owner *webdav, const struct owner *owner, bool claiming);
/* Sets a new shard list. It is written to the volume before the next read of the owner file. */
void webdav_owner_set_list(struct webdav_owner *webdav, const char *list);
/* webdav_owner_is_due() returns true if it is time for the next request. webdav_owner_has_claim()
 * returns true if the next request writes a claim, and should be sent at once. */
[[nodiscard]] bool webdav_owner_is_due(const struct webdav_owner *webdav);
[[nodiscard]] bool webdav_owner_has_claim(const struct webdav_owner *webdav);

/* Starts releasing the volume if this master owns it. If `leaves` is set, the volume was removed
 * from the store, and the owner file is deleted. webdav_owner_is_idle() returns true when that has
 * finished. */
void webdav_owner_end(struct webdav_owner *webdav, bool leaves);
[[nodiscard]] bool webdav_owner_is_idle(const struct webdav_owner *webdav);
