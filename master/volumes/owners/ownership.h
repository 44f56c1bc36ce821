/*
 * This module decides whether the master may use or claim a disk (larder-protocol(7), 'Owners').
 * The decision is a pure function, so that tests/model can check it exhaustively.
 */
#pragma once

#include <stdint.h>

#include "common/format/owner.h"

/* The verdicts are ordered from best to worst. */
enum ownership {
    OWNERSHIP_OURS,
    OWNERSHIP_FREE,  /* The disk may be claimed. */
    OWNERSHIP_EMPTY, /* The disk may be claimed if it has no objects. */
    OWNERSHIP_WAIT,  /* The disk may be read, but not claimed yet. */
    OWNERSHIP_OLDER, /* A newer copy of this index has written to the disk. */
    OWNERSHIP_OTHER  /* The disk belongs to another store, or is mounted in the wrong location. */
};

struct ownership_case {
    const struct owner *owner; /* The disk's owner. Its `store` is "" if there is none. */
    bool active;               /* The owner has sent a request within the last second. */
    bool other_shard;   /* This shard does not own the disk, so `owner` is that of another shard. */
    const char *store;  /* The identity of this index's store. */
    const char *master; /* This master's address, as it appears in owner lines. */
    const char *location; /* The disk's replica location in this store. */
    const char *volume;   /* The volume's name, for messages. */
    bool moved;           /* The location in `owner` is no longer part of this store. */
    bool has_epoch;       /* This master has an epoch, which is `epoch`. */
    struct epoch epoch;
    bool knows_epoch; /* The owner's epoch is one of this index's earlier epochs. */
    uint64_t last;    /* The last sequence number that this index reached in the owner's epoch. */
    bool fresh;       /* The volume was added to this store, but has never been claimed. */
    bool blank;       /* This index has no keys, so --db may be wrong. */
    bool restored;    /* The index was restored from a backup, and has not been repaired yet. */
};

/* Returns what the master may do with the disk. Sets `why` to an explanation and advice for the
 * operator, or to "" if there is nothing to report. With OWNERSHIP_EMPTY, the text applies only if
 * the disk turns out to have objects. */
enum { OWNERSHIP_WHY = 3 * VOLUME_NAME_MAX + 256 };
enum ownership ownership_judge(const struct ownership_case *disk, char why[OWNERSHIP_WHY]);
