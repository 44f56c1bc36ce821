/*
 * The *scrub* reads some of TARGET's files again in each night: the findings (findings.h), and on a
 * disk, the next thirtieth once a day. The night itself reads and repairs those that it needs. The
 * others are only checked, because the store no longer has their objects.
 */
#pragma once

#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/job/copy_job.h"

struct scrub {
    struct buf findings;
    uint64_t part; /* The thirtieth that was checked last, or is checked now. */
    bool is_due;
};

/* Fills a zeroed struct, and marks the suspect files for the night that follows `latest`. */
void scrub_begin(struct scrub *scrub, struct copy_job *job, const struct state *latest);
/* Follows the saved night, and checks the files that only earlier states need. A bad file is
 * printed, and becomes a finding. Returns false, after printing why, if TARGET cannot be read. */
[[nodiscard]] bool scrub_finish(struct scrub *scrub, struct copy_job *job);
void scrub_free(struct scrub *scrub);
