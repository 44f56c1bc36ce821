/*
 * Counts the replicas of one key. The store's statistics (census.h) and the key listings both use
 * this, so that their numbers agree.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "master/volumes/forms.h"

struct record;
struct volumes;

struct replica_counts {
    size_t reachable; /* Replicas on readable disks. */
    size_t intact;    /* Reachable replicas that are known to exist and were not reported as bad. */
    /* Bit N is set if replica N may be intact. For a suspect key, it is not known which replica is
     * missing, so one more bit may be set than `intact` says. */
    uint64_t candidates;
};

/* Counts the files at `locations`, without regard to their labels. `work` is the key's record, of
 * which only the members `suspect`, `since` and `bad` are read. Sends no requests, and may be
 * called from any thread. */
struct replica_counts count_replicas(struct volumes *volumes, const char *const *locations,
                                     size_t count, const struct record *work);

/* Returns true if one of the candidates is assumed to be missing. */
static inline bool replica_counts_hide_loss(const struct replica_counts *counts)
{
    return (size_t)__builtin_popcountll(counts->candidates) > counts->intact;
}

/* What the intact files of a key amount to. */
struct object_count {
    struct code code;   /* The best form's. */
    unsigned available; /* Its form_strength(), which is 0 if the object cannot be read. */
    bool lacking;       /* The object is under-replicated. */
    bool doubtful;      /* A file was lost or corrupted on a working disk. */
    bool crowded;       /* The files span fewer zones than they should. */
    struct redundancy redundancy;
};

/* `work` is as for count_replicas(), and `wanted` is --replicas. */
struct object_count count_object(struct volumes *volumes, struct file_list files,
                                 const struct record *work, unsigned wanted);
