/*
 * The tombstones that a volume keeps at one of its places. There may be as many as keys were ever
 * deleted, so they are taken one by one while the answer arrives.
 */
#ifndef LARDER_TOOLS_TOMBSTONES_H
#define LARDER_TOOLS_TOMBSTONES_H

#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct http_fetcher;
struct inventory_volume;
struct key;

/* Versions of the key up to `generation` are deleted. A failure ends the list. */
typedef enum status tombstone_visit(void *arg, const struct key *key, uint64_t generation);

/* Gives all tombstones of a disk ("svXX", or "": the volume's own directory) to take(), some of
 * them twice where the connection broke off. Plain servers have none. Blocks. Where it fails `why`
 * (VOLUME_WHY bytes) is a text for people, or "" where take() did. */
enum status tombstones_read(struct http_fetcher *fetcher, const struct inventory_volume *volume,
                            const char *disk, tombstone_visit *visit, void *arg,
                            char *why) MUST_CHECK;

#endif
