/*
 * Finds the volumes of this machine that the store refuses although their disks work, and sets them
 * aside. To *set a volume aside* is to rename DIR/volume to DIR/volume.old-TIME, as the service
 * does by itself if it has been outranked (server/failover/returning.h).
 */
#pragma once

#include "tools/larder/commands/machine/job.h"

enum disk_refusal {
    NOT_REFUSED,
    REFUSAL_UNKNOWN,      /* The store lacks the volume, and has not said why. */
    REFUSED_AS_REMOVED,   /* The volume was given up or retired. */
    REFUSED_AS_STALE,     /* It has changes from another history of the store. */
    REFUSED_AS_SUPERSEDED /* The store has put another volume in its place. */
};

/* Judges a disk by `job->store`, and may send a registration to find out. Unless the result is
 * NOT_REFUSED or `why` is NULL, it appends a new line with the directory and the reason. */
enum disk_refusal disk_refusal_of(const struct job *job, const struct disk *disk, struct buf *why);
/* Works like that, but retries for a moment while the result is REFUSAL_UNKNOWN. If it returns that
 * result, it has printed an error. */
enum disk_refusal disk_refusal_await(const struct job *job, const struct disk *disk,
                                     struct buf *why);
/* Returns whether the store refuses one of the job's disks, and the service will not deal with that
 * by itself. It appends the reasons likewise. */
bool disk_refusal_needs_operator(const struct job *job, struct buf *why);

/* Counts the volumes that have been set aside in a disk's directory. */
size_t disk_refusal_count_set_aside(const char *path);
/* Sets the directory's volume aside. The service must be stopped. It prints any error. */
[[nodiscard]] bool disk_refusal_set_aside(const char *path);
