/*
 * The state of a volume server's scrub, summed over all its disks. It is the response to
 * ROUTE_SCRUB, and a part of the health report (volume_health.h). One pass over a disk is called a
 * round.
 */
#pragma once

#include <stdint.h>

#include "common/format/wake_hours.h"

struct buf;
struct json;
struct wire;

struct scrub_report {
    bool running;                     /* A round is in progress, even a slow periodic one. */
    bool forced;                      /* A round that an operator has requested is in progress. */
    uint64_t objects, bytes, corrupt; /* The totals of the current or last round. */
    uint64_t total;                   /* The number of bytes that a round is expected to read. */
    uint64_t started, finished;       /* Unix times in milliseconds, or 0 for never. */
    uint64_t unreported;              /* The corrupt replicas that no master knows about yet. */
    /* The files that the current or last round could not verify. A restart resets this count. */
    uint64_t skipped;
    struct wake_hours hours; /* The server's --wake-hours, in UTC. */
    bool behind;             /* These hours are too few for a round per --scrub-days. */
};

/* Writes or reads the members of an open object. */
void wire_scrub_report(struct wire *wire, struct scrub_report *report);

void scrub_report_write(struct buf *out, struct scrub_report report);
struct scrub_report scrub_report_read(const struct json *json);
