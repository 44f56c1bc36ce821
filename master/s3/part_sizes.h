/*
 * Where the parts of a joined value lie. Their sizes end its STORED_MULTIPART, as runs: " 3x5242880
 * 1x17". They are left out where so many differ that there is no room.
 */
#ifndef LARDER_MASTER_S3_PART_SIZES_H
#define LARDER_MASTER_S3_PART_SIZES_H

#include <inttypes.h>
#include <stdbool.h>

#include "common/base/attr.h"

#define JOINED_RUN " %zux%" PRIu64

struct meta;

struct joined {
    uint64_t count;                /* of the parts; 0: the value came in one piece */
    uint64_t number, offset, size; /* of the present one; they count from 1, without gaps */
    uint64_t left;                 /* of its run */
    const char *runs;              /* that follow */
};

/* Before the first part. It points into the metadata. */
struct joined joined_of(const struct meta *meta);
/* On to that part. False: there is none, or its size was not kept. */
bool joined_seek(struct joined *parts, uint64_t number) MUST_CHECK;

#endif
