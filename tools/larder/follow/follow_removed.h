/*
 * Keeps the files that `larder follow` removes or overwrites, although the source may never have
 * had them. They move into a folder RCLONE_REMOVED/TIME. That folder is at the top of the target,
 * or in each bucket if the target is a remote's root.
 */
#pragma once

#include "tools/larder/follow/rclone.h"

/* Works like rclone_move_aside(), with a new folder, and logs that folder. */
[[nodiscard]] bool removed_add(struct rclone_remotes *remotes, const struct buf *names,
                               enum rclone_existing existing);

/* If this file of the target is in a folder that has expired, adds a line for that folder to
 * `folders`, unless it has one. */
void removed_note_expired(struct buf *folders, const char *name);
/* Deletes those folders. A failure is only logged, because the copy is complete all the same. */
void removed_delete_expired(const struct rclone_remotes *remotes, const struct buf *folders);
