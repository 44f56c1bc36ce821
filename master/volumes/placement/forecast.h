/*
 * This module estimates how much more data the store can accept. Dividing the free space by the
 * number of replicas would overstate that, because the replicas of an object need different
 * volumes, and because placement follows weights and zones rather than free space.
 */
#pragma once

#include <stdint.h>

struct code;
struct volumes;

struct forecast {
    /* The replicas that a new object gets. They are fewer than --replicas if too few volumes accept
     * objects, and 0 if those are even fewer than --min-replicas. */
    unsigned replicas;
    uint64_t bytes; /* The total size of the objects that still fit with that many replicas. */
    /* The part of `bytes` whose replicas span as many zones as they should. */
    uint64_t bytes_in_zones;
    uint64_t coded_bytes; /* 0, unless the caller sets it from forecast_coded_space(). */
};

/* `replicas` and `min_replicas` are the master's options of those names. Returns false if a volume
 * that accepts objects has not reported its file systems. The function does its own locking, and
 * may be called on any thread. */
[[nodiscard]] bool forecast_space(struct volumes *volumes, unsigned replicas, unsigned min_replicas,
                                  struct forecast *forecast);

/* Returns the total size of the large objects that still fit if as many as possible are converted.
 * Returns 0 if that is not known, or if no more fragments fit. */
[[nodiscard]] uint64_t forecast_coded_space(struct volumes *volumes, const struct code *code);
