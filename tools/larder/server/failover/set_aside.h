/* Finds the volumes that were set aside on this machine's disks as DIR/volume.old-TIME. The roster
 * lists them, so that `larder status` can name them on any machine. */
#pragma once

#include <stdint.h>

#include "tools/larder/server/disks/membership.h"

/* Begin with a zeroed struct. */
struct set_aside {
    uint64_t fingerprint;              /* It changes if an entry of any disk's directory does. */
    char patterns[ROSTER_REASON_SIZE]; /* The directories as words for a shell, or "". */
};

/* Updates `patterns`. It reads the disks only after a change, so that they may sleep. */
void set_aside_update(struct set_aside *found, const struct membership *members);
