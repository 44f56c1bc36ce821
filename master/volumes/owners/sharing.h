/*
 * This module decides how the other shards that share a volume affect this master
 * (larder-protocol(7), 'Owners with shards'). It determines whether the master may claim the
 * volume's disks, and whether the volume needs a new shard list.
 */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"
#include "master/volumes/owners/ownership.h"
#include "master/volumes/volumes.h"

struct master;

/* The information about shards in a health report. A zeroed struct is empty. */
struct sharing {
    /* The shard that the response is for, or 0 if the volume does not support shards. */
    unsigned shard;
    unsigned highest; /* The highest shard that owns one of the disks. */
    struct buf list;  /* The shard list that the volume has. */
    bool resend_list; /* The volume asks this master to send the list again. */
    /* The owners that belong to shards other than 1. They are reported only to an index without
     * shards. (webdav_shards.c also uses this array to hold shard 1's owner during a round.) */
    struct disk_owner *others;
    size_t other_count;
};
/* Parses an owner line and adds it to `others`. A NULL or invalid line is ignored. */
void sharing_add_other(struct sharing *sharing, const char *line, bool active);
void sharing_free(struct sharing *sharing);

/* Returns false if the report's ownership information does not apply to this shard. The report is
 * then changed so that the volume is only read. */
bool sharing_applies(const struct master *master, struct volume_report *report);

/*
 * Decides whether the other shards restrict this master's use of the volume. Returns OWNERSHIP_OURS
 * if they do not. Otherwise returns OWNERSHIP_WAIT or OWNERSHIP_OLDER, which replaces any more
 * favorable result of ownership_judge() for the volume's disks. A reason may be written to the
 * report.
 *
 * `root` is the result of ownership_judge() for the volume's own directory. If the volume needs a
 * new shard list, that list is appended to `new_list`.
 */
enum ownership sharing_judge(struct master *master, const char *name, struct volume_report *report,
                             enum ownership root, struct buf *new_list);

/* Returns true if the volume's list says that this shard has left the store, although the shard's
 * own map still includes it. */
[[nodiscard]] bool sharing_is_gone(struct master *master, const struct volume_report *report);
