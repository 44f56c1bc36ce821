/* Has the advice about volumes that both the status and the responses to clients give. */
#pragma once

/* This suits `larder server` as well as volume servers that were started separately. */
#define FULL_VOLUME_ADVICE                                                                         \
    "Free up space, or see 'Add a disk' in larder-disks(7). Unfinished uploads take space too, "   \
    "and 'larder uploads' lists them"
