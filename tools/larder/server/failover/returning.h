/*
 * Brings back a machine that the store has continued without, such as one that was restored from a
 * snapshot or was cut off during a takeover (larder-design(7), 'Failover').
 *
 * 1. The others announce the roster (announcer.h), and a volume server stores it in a file.
 * 2. If that roster has another `log` than this machine's index, the machine is *outranked*. Its
 *    master is killed, and services.c then gives the machine its new role.
 * 3. The file DIR/rejoining exists until the store has judged the machine's volumes. A volume that
 *    an outranked master has claimed is set aside, and an empty one replaces it.
 *
 * A volume is *superseded* if the store has put another one at its address. With --machines, that
 * happens when a machine starts without its disk, and the volume is then set aside too.
 */
#pragma once

#include <stdint.h>

#include "tools/larder/server/processes/services.h"

#define RETURNING_FILE   "rejoining"
#define SET_ASIDE_PREFIX "volume.old-" /* The Unix time follows. */

/* What the master that owns the disks thinks of a volume. A later value takes precedence. */
enum judgment { VOLUME_ACCEPTED, VOLUME_UNJUDGED, VOLUME_REFUSED };

/* Set `services`, and zero the rest. */
struct returning {
    struct services *services;
    uint64_t files_fingerprint; /* It changes if a volume server stores another roster. */
    bool is_deferred;           /* The announced roster must be read again at the next check. */
    /* These say that this run has looked for DIR/rejoining, and that step 3 is pending. */
    bool has_started, awaits_judgment;
    enum judgment judgment; /* The worst judgment of this machine's volumes at the last check. */
    uint64_t judged_ms;     /* Since when `judgment` has been the same, or 0. */
    bool is_replaced[DISKS_MAX]; /* An attempt to set the disk's volume aside has been made. */
    uint64_t superseded_ms;      /* Since when a volume has been superseded, or 0. */
    bool has_advised;            /* The log says why that volume is left in place. */
    bool has_failed_scan;        /* The log says that the keys that need it could not be counted. */
    uint64_t scan_due_ms[DISKS_MAX]; /* When the keys that need it may be counted again. */
};

/* Returns true if a roster has been announced since the last returning_listen(). It is cheap. */
[[nodiscard]] bool returning_has_news(const struct returning *returning);
/* Adopts an announced roster that is newer than the record's, and calls returning_give_way(). */
void returning_listen(struct returning *returning);
/* Does step 2 and begins step 3, if a roster from any source has called for that. */
void returning_give_way(struct returning *returning);
/* Does step 3, if it is pending. Call it at every check. */
void returning_check_volumes(struct returning *returning);
/* Deals with superseded volumes. Call it at every check, with that check's `has_foreign`. */
void returning_check_superseded(struct returning *returning, bool has_foreign);

/* Asks the leader whether the store has all changes of this machine's index. If it does not, prints
 * that, and changes the record so that the machine fetches the index and joins etcd as a new
 * member. Does nothing if no leader of this store responds. The master and etcd must not be
 * running. */
void returning_check_divergence(struct machine *machine);
