/*
 * A restored or outdated index may have objects that were deleted, unlinked or replaced since.
 * Before such an index serves an object, the volumes must confirm that it is still the current one.
 */
#ifndef LARDER_MASTER_CONFIRM_H
#define LARDER_MASTER_CONFIRM_H

#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct key;
struct worker;

/* `replicas` has a bit for each place of the record that holds the object. The status is ST_LAGGING
 * if the object has changed, and ST_UNAVAILABLE if none of its volumes responded. */
typedef void confirm_done(void *arg, enum status st, uint64_t replicas);

/* If the index is not a restored one, its record is right: a replica that differs is only left out,
 * and the status is ST_UNAVAILABLE if none is left.
 *
 * Calls `done` once, perhaps before it returns. The key is copied. */
enum status confirm_start(struct worker *worker, const struct key *key, confirm_done *done,
                          void *arg) MUST_CHECK;

#endif
