/*
 * Confirms the other replicas of the objects on running volumes that are to be given up. The index
 * is no proof of them, because a file may have vanished or become corrupt since it was last
 * checked.
 */
#ifndef LARDER_TOOLS_EVACUATION_H
#define LARDER_TOOLS_EVACUATION_H

#include <stdbool.h>

#include "common/base/attr.h"

struct client;
struct volume_choice;

/* Makes the master check each such object's replicas, and create those that it can. The volumes
 * must be draining. Unlike the drain, this also ends if too few volumes remain, so count the last
 * replicas afterwards. `masters` is for client_new(). Returns false after an error, which it
 * prints, or after a signal. */
bool evacuation_run(const struct volume_choice *choice, struct client *client,
                    const char *masters) MUST_CHECK;

#endif
