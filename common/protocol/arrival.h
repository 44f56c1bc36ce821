/*
 * An *arrival* announces files that `larder recover` is about to put into a volume's directory. It
 * is the query of POST /admin/findings?key=K&arrival=LOCATION (larder-protocol(7), 'Damage').
 */
#pragma once

#include "common/format/objects/record.h"

struct meta;

/* After its response, the master keeps the key locked for this long. The files must appear in that
 * time, because a DELETE would miss a file that appears later. */
enum { ARRIVAL_MS = 5000 };

struct arrival {
    char location[VOLUME_NAME_MAX + 16];
    uint64_t generation;
    struct code code;
    uint64_t files;        /* Bit N stands for fragment N of `code`, and bit 0 for a replica. */
    char md5[MD5_HEX + 1]; /* The last three members describe the object that the files hold. */
    uint64_t size, time_ms;
};

/* Appends the query parameters to a URL. */
void arrival_write(struct buf *url, const struct arrival *arrival);

/* Returns true if `files` is not empty, and has only numbers that `code` has. */
[[nodiscard]] bool arrival_is_valid(const struct arrival *arrival);

/* Returns true if the files are known to hold the record's version, and not an earlier object with
 * the same key. `meta` is NULL if the index has no metadata for that version. */
[[nodiscard]] bool arrival_matches(const struct arrival *arrival, const struct record *rec,
                                   const struct meta *meta);
