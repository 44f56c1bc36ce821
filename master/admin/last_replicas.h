/*
 * Counts the keys whose last replica is on the "leaving" volumes, which are about to be removed. A
 * replica elsewhere counts only if its disk is readable, and the index does not suspect that it is
 * missing or corrupt. A fragment is treated as a last replica if its object cannot be read from the
 * files that count. A corrupt file is also treated as a last replica if the object needs its intact
 * blocks.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct master;
struct record;
struct volumes;

enum { LEAVING_SIZE = 4096 };

struct last_replicas {
    char leaving[LEAVING_SIZE]; /* The names of the volumes or disks, separated by commas. */
    uint64_t readable;          /* Keys whose last replica is leaving, and can be copied. */
    uint64_t unreadable;        /* Keys whose last replica is leaving, and is unreadable. */
};

/* Counts one entry of the index, if it is a record or a work entry. It may block on the index. */
[[nodiscard]] enum status last_replicas_add(struct last_replicas *last, const struct master *master,
                                            const char *name, size_t len, const char *value,
                                            size_t value_len);

/* Returns a bit for each of the record's files that may exist, even if it is corrupt. The record
 * marks a quarantined file as missing, so a missing file is included if its disk has any file in
 * quarantine. */
[[nodiscard]] uint64_t last_replicas_existing(struct volumes *volumes, const struct record *rec);
