/*
 * Decides when a sick master (sickness.h) leaves the leadership to another. There is one rule: a
 * master gives way only to a running master that has the index, and is less sick. If all have the
 * same trouble, the leader therefore stays, and does what it still can.
 *
 * Only the election thread uses this module.
 */
#ifndef LARDER_MASTER_STEP_DOWN_H
#define LARDER_MASTER_STEP_DOWN_H

#include <stdbool.h>
#include <stdint.h>

#include "master/cluster/sickness.h"

struct cluster;

struct step_down {
    uint64_t outdone_ms;    /* since when a follower has been less sick than this leader, or 0 */
    uint64_t last_ms;       /* when this master last stepped down, or 0 */
    struct sickness reason; /* why it did so */
    unsigned repeats;       /* how often in a row it had stepped down for that reason before */
};

/* Call this after every poll. Returns true if this master leads, and must stop now because of
 * `step_down->reason`. */
bool step_down_is_due(struct step_down *step_down, struct cluster *cluster);
/* Returns true if this master should give the others a head start in the current election. */
bool step_down_defers(const struct step_down *step_down, struct cluster *cluster);

#endif
