/* The steps that delete_flow shares with delete_version_flow. */
#pragma once

#include <stddef.h>

#include "master/objects/edit.h"

/* The state of both flows. */
struct deletion {
    struct edit edit;
    size_t purged; /* the number of records whose files have been dealt with */
};

/* Continues after the commit that recorded the tombstones, whose result is `st`. Removes the files
 * from the volumes, and ends the edit. */
void delete_recorded(void *deletion, enum status st);
