/* Asks every volume how it is, again and again, on one loop; what it hears goes into the volume
 * table. Tells a volume of ours its name where it does not know it. */
#ifndef LARDER_MASTER_HEALTH_CHECK_H
#define LARDER_MASTER_HEALTH_CHECK_H

#include <stdbool.h>

#include "common/base/attr.h"

struct health_check;
struct worker;

struct health_check *health_check_new(struct worker *worker) MUST_CHECK;
void health_check_free(void *job);

/* The master stops, and nothing is under way any more: lets go of all disks, so that the next one
 * need not wait, nor others who know of no owners. health_check_idle(): it is done, or cannot be.
 * On its loop. */
void health_check_release_disks(struct health_check *health);
bool health_check_idle(const void *job) MUST_CHECK;

#endif
