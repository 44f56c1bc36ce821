/*
 * Runs rclone for `larder follow`. Each call waits for rclone, and copies its errors to standard
 * error. If a signal arrives, the call ends rclone and fails.
 */
#ifndef LARDER_TOOLS_RCLONE_H
#define LARDER_TOOLS_RCLONE_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/buf.h"

/* Both are paths as rclone accepts them. They may contain secrets, so they are not logged. */
struct rclone_remotes {
    const char *source, *target;
};

/* Prints an error and returns false if rclone is missing or too old. */
bool rclone_check_version(void) MUST_CHECK;

/* Appends the prefix of the keys that the source contains, such as "/" or "/photos/". Prints an
 * error and returns false if the remotes cannot be used. */
bool rclone_find_prefix(const struct rclone_remotes *remotes, struct buf *prefix) MUST_CHECK;

/* What rclone can do with a name, which is a path relative to a remote. */
enum rclone_name {
    RCLONE_NAME_PLAIN,
    /* rclone spells the name differently, so in a list it could mean another object. Only a
     * comparison can copy it. */
    RCLONE_NAME_ENCODED,
    RCLONE_NAME_IMPOSSIBLE /* The name is not UTF-8, or has a component "", "." or "..". */
};
enum rclone_name rclone_classify(const char *name) MUST_CHECK;

/* These functions copy objects to the target, and delete there those that the source lacks. `names`
 * has a plain name on each line, and may be empty. An object that does not exist is skipped. */
bool rclone_copy(const struct rclone_remotes *remotes, const struct buf *names) MUST_CHECK;
bool rclone_delete(const struct rclone_remotes *remotes, const struct buf *names) MUST_CHECK;

/* A bucket or directory that does not exist is empty. */
enum rclone_contents { RCLONE_EMPTY, RCLONE_HAS_OBJECTS, RCLONE_UNREADABLE };
enum rclone_contents rclone_contents(const char *remote) MUST_CHECK;

/* Compares all objects, and makes the target equal to the source. */
bool rclone_sync(const struct rclone_remotes *remotes) MUST_CHECK;
/* Deletes all objects in the target. */
bool rclone_clear(const struct rclone_remotes *remotes) MUST_CHECK;

#endif
