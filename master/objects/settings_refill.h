/*
 * A background job that reads a bucket's settings from the volumes if the index's copy is missing
 * or outdated (buckets/table.h). That happens after `larder rebuild` and `larder verify --repair`.
 * The job runs on the first event loop.
 */
#ifndef LARDER_MASTER_SETTINGS_REFILL_H
#define LARDER_MASTER_SETTINGS_REFILL_H

#include <stdbool.h>

#include "common/base/attr.h"

struct worker;

struct settings_refill *settings_refill_new(struct worker *worker) MUST_CHECK;
void settings_refill_stop(void *job);
bool settings_refill_idle(const void *job) MUST_CHECK;
void settings_refill_free(void *job);

#endif
