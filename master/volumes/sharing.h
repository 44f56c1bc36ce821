/*
 * What the other shards on a volume mean for this master (larder-protocol(7), 'Owners with
 * shards'): whether it may claim there at all, and which list the volume is to be told.
 */
#ifndef LARDER_MASTER_SHARING_H
#define LARDER_MASTER_SHARING_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "master/volumes/ownership.h"
#include "master/volumes/volumes.h"

struct master;

/* What a health check has found of shards. Zeroed is empty. */
struct sharing {
    unsigned shard;            /* for which the volume has answered; 0: it knows of none */
    unsigned highest;          /* of those that have an owner there */
    struct buf list;           /* as the volume has it */
    bool tell;                 /* it wants to hear the same from this master */
    struct disk_owner *others; /* for an index without shards: the turns of all shards but 1 */
    size_t other_count;
    bool failed; /* memory was short: this is not all */
};
/* A text that is no owner adds nothing. */
void sharing_add_other(struct sharing *sharing, const char *line, bool heard);
void sharing_free(struct sharing *sharing);

/* False where the report is of no use to this shard, which only reads there; the report says so
 * then. */
bool sharing_applies(const struct master *master, const char *name, struct volume_report *report);

/* The best that any disk of the volume can be: OURS, WAIT or OLDER; the report gets the reason.
 * `root`: what its own directory is by its owner alone. Appends to `tell` the list that the volume
 * is to be told, if any. */
enum ownership sharing_judge(struct master *master, const char *name, struct volume_report *report,
                             enum ownership root, struct buf *new_list);

/* Returns true if the volume says that the store no longer has this shard, although the shard's own
 * map has it. */
bool sharing_is_gone(struct master *master, const struct volume_report *report) MUST_CHECK;

#endif
