/*
 * A *spool* is a private temporary directory, through which one run of rclone moves many small
 * files. Its process holds a lock on it, so that a later process can delete what a kill has left.
 */
#pragma once

#include "common/base/buf.h"

struct spool {
    struct buf path; /* It is absolute, or empty if the spool is not open. */
    int root;
};

/* Deletes this user's spools that no process holds. */
void spool_delete_abandoned(void);

/* Fills a zeroed struct. These two print an error if they return false. */
[[nodiscard]] bool spool_open(struct spool *spool);
[[nodiscard]] bool spool_clear(const struct spool *spool);
void spool_close(struct spool *spool);

/* Returns whether a name is spelt in a spool as it is in a remote. rclone escapes the others. */
[[nodiscard]] bool spool_can_hold(const char *name);
