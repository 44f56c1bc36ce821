/*
 * These functions measure over how many volumes, disks and zones the replicas of an object are
 * spread. They do their own locking, send no requests, and may be called from any thread.
 *
 * Directories that share a drive (drives.h) or a file system count as one "disk" here.
 * Zones are ignored unless every volume has one, because a volume without a zone could be anywhere.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct code;
struct volumes;

/* The fewest volumes, disks and zones whose failure makes an object unreadable. For replicas, those
 * are all that hold one. */
struct redundancy {
    unsigned volumes, disks, zones;
};

/* Returns the redundancy of those of the `count` locations in `locations` whose bit is set in
 * `chosen`. */
struct redundancy redundancy_of_locations(struct volumes *volumes, const char *const *locations,
                                          size_t count, uint64_t chosen);

/* A "domain" fails as a whole. For placement, a volume without a zone is a zone of its own. */
enum domain_kind { DOMAIN_VOLUME, DOMAIN_DISK, DOMAIN_ZONE, DOMAIN_PLACEMENT_ZONE, DOMAIN_KINDS };

struct domains {
    uint64_t bits[DOMAIN_KINDS]; /* One bit each, which the locations of one domain share. */
};

/* Fills in one item of `domains` for each location. It is all 0 if the location is not `chosen`, or
 * if its volume is not in the table. */
void redundancy_find_domains(struct volumes *volumes, const char *const *locations, size_t count,
                             uint64_t chosen, struct domains *domains);

/* Returns the lower of the two numbers for each member. */
struct redundancy redundancy_min(struct redundancy a, struct redundancy b);

/* What the volume table says about the store as a whole. */
struct redundancy_outlook {
    bool checked;     /* Every volume has been checked since the master started. */
    bool zoned;       /* Every volume has a zone. */
    bool one_zone;    /* All volumes are in the same zone. */
    bool zone_closed; /* Some zone should hold replicas, but cannot accept them now. */
    bool machines;    /* The zones are the volumes' hosts. */
    bool disks_known; /* Every available volume reports its file systems. */
    /* The lowest redundancy that a new object can get now. It is all 0 if none can be stored. */
    struct redundancy new_objects;
};

/* `replicas` and `min_replicas` are the master's options of those names. */
struct redundancy_outlook redundancy_get_outlook(struct volumes *volumes, unsigned replicas,
                                                 unsigned min_replicas);

/* Returns the lowest redundancy that an object can get from a conversion to `code`. If the volumes
 * cannot hold the code, only its parity limits the result. */
struct redundancy redundancy_of_code(struct volumes *volumes, const struct code *code);

/* Returns a number that changes if a volume's zone, file systems or drives do. */
uint64_t redundancy_fingerprint(struct volumes *volumes);
/* Returns a number that changes when the sweep after a disk's replacement ends (disks.h). */
uint64_t redundancy_sweep_fingerprint(struct volumes *volumes);

/* Everything about a replica location that decides whether a replica there is available, and what
 * it adds to an object's redundancy. The members can only be compared. */
struct location_condition {
    const void *volume; /* NULL if the volume is not in the table. */
    /* If two locations have the same fingerprint, they are on the same volume, and either can stand
     * for the other in an object that has no second replica on that volume. */
    uint64_t fingerprint;
    uint64_t device; /* It changes with the location's file system and drives. */
};

struct location_condition redundancy_condition(struct volumes *volumes, const char *location);
