/*
 * Reads the tombstones on one disk of a volume. A tombstone stays until all replicas of its key are
 * gone, so a disk can accumulate any number of them. They are therefore processed one at a time as
 * the response arrives.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct http_fetcher;
struct inventory_volume;
struct key;

/* Processes one tombstone, which marks the key's versions up to `generation` as deleted. Returning
 * an error stops the download. */
typedef enum status tombstone_visit(void *arg, const struct key *key, uint64_t generation);

/* Calls `visit` for each tombstone on a disk, which is "svXX", or "" for the volume's top
 * directory. If the connection breaks, some tombstones may be visited twice. WebDAV volumes have
 * none. Blocks. If the download fails or is malformed, `why` (VOLUME_WHY bytes) holds the reason.
 * It is "" after an error from `visit` or name_parse(). */
[[nodiscard]] enum status tombstones_read(struct http_fetcher *fetcher,
                                          const struct inventory_volume *volume, const char *disk,
                                          tombstone_visit *visit, void *arg, char *why);
