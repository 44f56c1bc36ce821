/* A page with the totals of a prefix and of the folders directly in it. It is the response to GET
 * /admin/totals and GET /PREFIX?list&totals, and the member "buckets" of /admin/status. */
#pragma once

#include "common/protocol/wire.h"

/* The figures of a folder. Bytes are those of one replica, and leave out the "unsized" keys, whose
 * sizes are not in the index. Unlinked objects and delete markers are not counted. All but the
 * first two figures are left out of the JSON if they are 0. */
enum totals_figure {
    TOTAL_OBJECTS, /* Current objects. */
    TOTAL_BYTES,
    TOTAL_UNSIZED,
    TOTAL_VERSIONS, /* Noncurrent versions. */
    TOTAL_VERSION_BYTES,
    TOTAL_UNSIZED_VERSIONS,
    TOTAL_PARTS, /* Parts of multipart uploads. */
    TOTAL_PART_BYTES,
    TOTAL_UNSIZED_PARTS,
    TOTAL_UPLOADS, /* Open multipart uploads. */
    TOTAL_FIGURES
};

struct totals_folder {
    const char *prefix; /* It is percent-encoded. */
    uint64_t figures[TOTAL_FIGURES];
};

struct totals_report {
    /* `whole` is false if there are no totals, because the keys are being counted or moved, a shard
     * does not respond, or the index may not be listed. The other members are then left out. */
    bool whole;
    /* `current` is true if a listing would give the same figures. Otherwise, they may be up to
     * `age_seconds` old. */
    bool current;
    uint64_t age_seconds;
    uint64_t total[TOTAL_FIGURES];
    bool listed;      /* This is false if there are too many folders to list all. */
    const char *next; /* The `start` of the next page, percent-encoded, or "". */
    struct totals_folder *folders;
    size_t folder_count;
    size_t hidden; /* The writer leaves out this many figures at the end. */
};

/* Writes or reads the members of the open object. */
void wire_totals_report(struct wire *wire, struct totals_report *report);
