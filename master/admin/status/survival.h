/*
 * This module states which failures the store survives without losing an object, such as "any one
 * machine". The statement holds for the weakest key, judged by the replicas that are available now,
 * and for any object that is stored or converted next.
 */
#pragma once

#include <stdint.h>

struct census_report;
struct config;
struct master;
struct store_status;

struct survival {
    const char *unknown; /* Why there is no statement, or NULL if there is one. */
    /* How many zones, disks or volumes may fail at once. Each number stands alone, and is -1 if it
     * is not known. */
    int64_t zones, disks, volumes;
    uint64_t crowded;   /* Keys whose replicas span fewer zones than they could. */
    uint64_t confined;  /* census_confined(), if the layout spreads objects. */
    bool machines;      /* The zones are the volumes' hosts. */
    bool one_zone;      /* All volumes are in the same zone. */
    bool zone_closed;   /* Some zone cannot accept the replicas of crowded keys now. */
    bool single_master; /* The store, or one of its shards, has only one master running. */
    bool sleeps;        /* Disks may sleep, and are not tested meanwhile. */
    bool sharded;       /* The statement covers several shards. */
};

/* Returns the statement for this master's own keys. May be called on any event loop. */
struct survival survival_assess(struct master *master, const struct census_report *census);

/* Limits `survival` to what another shard survives. `shard` is NULL if it did not respond. */
void survival_merge_shard(struct survival *survival, const struct store_status *shard);

/* Withdraws the statement. `why` must be a string literal. */
void survival_set_unknown(struct survival *survival, const char *why);

/* Sets `survives`. `census` must cover the same keys. */
void survival_fill_status(const struct survival *survival, const struct census_report *census,
                          const struct config *config, struct store_status *status);
