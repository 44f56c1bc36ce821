/*
 * A WebDAV volume, such as nginx, cannot store object versions or encrypted objects. These
 * functions keep a store from beginning to use either while it has such a volume. Any thread may
 * call them.
 */
#pragma once

#include "common/base/status.h"
#include "master/volumes/volumes.h"

/* Returns ST_OK if every volume can store versions. Returns ST_CONFLICT if one cannot, or
 * ST_UNAVAILABLE if the kind of one is unknown. `why` then names it, and says what to do. */
[[nodiscard]] enum status webdav_check_versions(struct volumes *volumes, char why[VOLUMES_WHY]);

/* Returns false, and explains in `why`, if a volume is known not to store encrypted objects. A
 * volume that has not responded is no obstacle, because it receives no encrypted object until it
 * has announced the feature (replicate.c). */
[[nodiscard]] bool webdav_allows_client_keys(struct volumes *volumes, char why[VOLUMES_WHY]);

/* Explains why a WebDAV volume cannot store `what`, such as "object versions", and what to do. */
void webdav_explain_lack(const char *name, const char *what, char *why, size_t size);
