/*
 * Interprets the master's /admin/status and /admin/volumes for operators, so that `larder status`
 * and the console say the same.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/network/address.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"

struct buf;

/* Returns true if no request is refused, no key is under-replicated or confined to one machine,
 * every volume is up, and no disk is down or foreign unless it was given up. */
bool report_is_healthy(const struct store_status *status, const struct volume_list *volumes);

/* --- Volumes and disks --- */

/* Writes the name of the volume's machine, or else the host in its address. */
void report_find_machine(const struct volume_list *volumes, const struct listed_volume *volume,
                         char machine[ADDRESS_HOST_SIZE]);
/* Calls `fn` for each volume, machine by machine. `first` is true for a machine's first volume. */
void report_each_volume(const struct volume_list *volumes,
                        void (*fn)(void *arg, const char *machine, bool first,
                                   const struct listed_volume *volume),
                        void *arg);

/* The states that operators see. They refine those that the master reports. */
enum shown_kind {
    SHOWN_UNKNOWN,
    SHOWN_UP,
    SHOWN_SLOW,
    SHOWN_DRAINING,
    SHOWN_FULL,
    SHOWN_READ_ONLY,
    SHOWN_FOREIGN,
    SHOWN_OFFLINE,   /* The volume is down or lost. */
    SHOWN_DISK_DOWN, /* The disk is down, or all disks of a running volume are. */
    SHOWN_STALLED,
    SHOWN_GIVEN_UP,
    SHOWN_DEGRADED,    /* The volume's disks have different states. */
    SHOWN_UNRECOGNIZED /* Only a newer release knows the state. */
};

struct shown_state {
    enum shown_kind kind;
    const char *text;
};

struct shown_state report_disk_state(const struct listed_disk *disk);
/* Returns the state of all disks that matter, or SHOWN_DEGRADED if they differ. If no disk matters,
 * the result is SHOWN_UP. */
struct shown_state report_common_state(const struct listed_volume *volume);
/* Returns the volume's own state, or report_common_state() if the volume is up. */
struct shown_state report_volume_state(const struct listed_volume *volume);
bool report_same_state(struct shown_state a, struct shown_state b);
/* Returns true if the disk holds objects, or if its being down is a problem nevertheless. */
bool report_disk_matters(const struct listed_disk *disk);

/* --- Space --- */

enum { REPORT_WARNING_PERCENT = 85 };

/* The space of a disk, a volume or the status's "room". It does not include the reserve. */
struct report_space {
    bool known;
    uint64_t free, percent_used;
};

struct report_space report_space(const struct volume_condition *now);
struct report_space report_room(const struct status_room *room);

/* --- Sentences. These functions append nothing if there is nothing to say, and no period. --- */

/* Says how much more data fits. `add_bytes` formats a size. The rest needs no escaping in HTML. */
void report_describe_fit(struct buf *out, const struct store_status *status,
                         void (*add_bytes)(struct buf *out, uint64_t bytes));
/* Warns of disks that have reached REPORT_WARNING_PERCENT, but are not full yet. If a disk has
 * reached it or is full, the text also gives the size of unfinished uploads. */
void report_describe_low_space(struct buf *out, const struct store_status *status,
                               const struct volume_list *volumes);
/* Says which volumes have declared --encrypted-disks, if any has. */
void report_describe_encryption(struct buf *out, const struct volume_list *volumes);
/* These two advise a secured store that has no backup, or no alerts. */
void report_advise_backup(struct buf *out, const struct store_status *status);
void report_advise_alerts(struct buf *out, const struct store_status *status);
/* Says how to remove the volume, if it is foreign. */
void report_describe_removal(struct buf *out, const struct listed_volume *volume);
/* Says how far a move of keys between shards has come, as in "shard 2 is joining: …". `noun` is
 * "objects", or "keys" in output that scripts may read. */
void report_describe_shard_move(struct buf *out, const struct status_move *move, const char *noun);
/* Says how old the count of the objects is. */
void report_describe_count(struct buf *out, const struct store_status *status);

/* Returns the requests that a problem refuses, such as "some writes". */
const char *report_refused(const struct status_problem *problem);

/* Returns true if the store has erasure-coded objects, or is set to convert objects to a code. */
bool report_is_coded(const struct store_status *status);
/* Returns true if the status is a follower's, which does not know how conversions have gone. */
bool report_lacks_conversions(const struct store_status *status);
/* Appends the erasure code and the state of conversion, or nothing if the status has neither.
 * `leader` is the leader's status, or NULL. */
void report_describe_erasure(struct buf *out, const struct store_status *status,
                             const struct store_status *leader);
