/*
 * Keeps the files that only a comparison has found in the target of `larder follow`. The source may
 * never have had them, so they move into a folder RCLONE_REMOVED/TIME instead of being deleted.
 * That folder is at the top of the target, or in each bucket if the target is a remote's root.
 */
#ifndef LARDER_TOOLS_FOLLOW_REMOVED_H
#define LARDER_TOOLS_FOLLOW_REMOVED_H

#include "common/base/attr.h"
#include "common/base/buf.h"

struct rclone_remotes;

/* Works like rclone_delete(), but moves the files into a new folder, and logs that folder. */
bool removed_add(struct rclone_remotes *remotes, const struct buf *names) MUST_CHECK;

/* If this file of the target is in a folder that has expired, adds a line for that folder to
 * `folders`, unless it has one. */
void removed_note_expired(struct buf *folders, const char *name);
/* Deletes those folders. A failure is only logged, because the copy is complete all the same. */
void removed_delete_expired(const struct rclone_remotes *remotes, const struct buf *folders);

#endif
