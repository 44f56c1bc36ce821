/*
 * Scans the directories of all volumes and deletes orphans. An orphan is a replica file that no
 * record refers to. Orphans are left by uploads that complete after the master has given up on
 * them, and by volumes that were offline for a long time.
 *
 * The scan keeps files that are younger than --orphan-after, files whose names do not belong to any
 * key, and files of objects that are short of replicas.
 */
#ifndef LARDER_MASTER_ORPHANS_H
#define LARDER_MASTER_ORPHANS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct orphans;
struct worker;

struct orphans_counts {
    uint64_t files, orphans;
    bool complete;    /* False if the scan was stopped, or has skipped anything. */
    uint64_t skipped; /* The directories and files that could not be checked. */
};

/* Starts a scan, which pauses for `*pause_ms` between listings. The caller may change that value at
 * any time. `ended` is called once, and the scan is freed afterwards. Returns NULL if out of
 * memory. */
struct orphans *orphans_start(struct worker *worker, const uint64_t *pause_ms,
                              void (*ended)(void *arg, const struct orphans_counts *counts),
                              void *arg) MUST_CHECK;
/* Ends the scan early. `ended` is called as soon as no request is in progress. */
void orphans_stop(struct orphans *orphans);

#endif
