/*
 * Says whether a store is set up to keep each object on several machines. A machine is the host in
 * a volume's address, but placement and repair know only zones.
 */
#pragma once

struct volumes;

/* Draining volumes are left out, but those that are full or down are not. */
struct machine_layout {
    /* True if --replicas is above 1, there are several zones, every volume has a given or a default
     * zone, and each machine is in only one zone. Given enough space, repair then puts a replica of
     * every object on a second machine. */
    bool spreads;
    unsigned most_volumes; /* The largest number of volumes on one machine. */
};

/* `replicas` is the value of --replicas. This function may be called from any thread. */
struct machine_layout machine_layout_get(struct volumes *volumes, unsigned replicas);
