/*
 * Runs rclone for `larder follow`. Each call waits for rclone, and copies its errors to standard
 * error. If a signal arrives, or rclone makes no progress, the call ends rclone and fails.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include "common/base/buf.h"
#include "tools/larder/files/name_claims.h"
#include "tools/larder/follow/rclone_names.h"

typedef void rclone_listed(void *arg, const char *name);

/* Both are paths as rclone accepts them. They may contain secrets, so they are not logged. */
struct rclone_remotes {
    const char *source, *target;
    /* Unless it is 0, this rclone can deadlock if one run gets more names than this. */
    size_t names_max;
    /* Is asked before rclone changes the target, and every second while it does. If it returns
     * false, the operation fails. */
    bool (*may_change)(void *arg, bool is_running);
    void *arg;
    /* Unless this is empty, the source serves objects only in these epochs, which may_change() sets
     * before each run. See master/s3/objects/get_object.c. */
    struct buf epochs;
    /* If rclone would overwrite the target's files in place, this is the path of a folder in the
     * target where new versions are completed first. rclone_find_prefix() sets it. */
    struct buf staging;
    bool allows_unencrypted;      /* The target may get the plain text of encrypted objects. */
    bool is_settled;              /* That folder is known not to exist. */
    bool drops_metadata;          /* rclone knows that the target keeps no user metadata. */
    bool is_local;                /* The target is a directory of this machine. */
    bool is_root_of_buckets;      /* The folders at the top of the target are buckets. */
    struct name_rules name_rules; /* Those of the target. */
    /* During a comparison, these lines include the names of all encrypted objects in the source. */
    struct buf encrypted;
};

/* Precedes any other run of rclone, and sets `names_max`. Prints an error and returns false if
 * rclone is missing or too old. */
[[nodiscard]] bool rclone_check_version(struct rclone_remotes *remotes);

/* Appends the prefix of the keys that the source contains, such as "/" or "/photos/". Prints an
 * error and returns false if the remotes cannot be used. */
[[nodiscard]] bool rclone_find_prefix(struct rclone_remotes *remotes, struct buf *prefix);

/* Finds out whether `larder offsite` keeps a copy in the target, whose files would all seem to be
 * extras. It prints an error unless the target is free. */
enum rclone_target_use {
    RCLONE_TARGET_IS_FREE,
    RCLONE_TARGET_IS_UNREADABLE,
    RCLONE_TARGET_IS_BACKUP
};
[[nodiscard]] enum rclone_target_use rclone_check_target(const struct rclone_remotes *remotes);

/* Finishes any interrupted renames, and removes the staging folder. It does not need the source. */
bool rclone_settle(struct rclone_remotes *remotes);

/* What a copy does with an object that the target already has. */
enum rclone_existing { RCLONE_OVERWRITE, RCLONE_KEEP };

/* These functions copy objects to the target, and delete there those for which the source returns
 * 404. Each line of `names` is a verbatim name, or one from rclone_list(), and ends with a newline.
 * There may be none. An object that does not exist is skipped. */
[[nodiscard]] bool rclone_copy(struct rclone_remotes *remotes, const struct buf *names,
                               enum rclone_existing existing);
[[nodiscard]] bool rclone_delete(struct rclone_remotes *remotes, const struct buf *names);
/* Works like rclone_delete() on the names below `base`, which is empty or ends with a slash, but
 * moves the files into `folder`. Both are relative to the target. With RCLONE_OVERWRITE, it also
 * moves the files of objects that the source has, and copies those objects again. */
[[nodiscard]] bool rclone_move_aside(struct rclone_remotes *remotes, const char *base,
                                     const struct buf *names, const char *folder,
                                     enum rclone_existing existing);

/* Calls `each` for every object that rclone can address. A missing bucket or directory is empty. */
[[nodiscard]] bool rclone_list(const char *remote, rclone_listed *each, void *arg);

/* Works like rclone_list(), and also reports when the remote stored each object. If the remote is
 * neither S3 nor a local path, that may be the modification time instead. */
typedef void rclone_timed(void *arg, const char *name, time_t stored);
[[nodiscard]] bool rclone_list_times(const char *remote, rclone_timed *each, void *arg);
/* Lists the buckets of the source's store with their creation times, if its access key may. */
void rclone_list_buckets(const char *source, rclone_timed *each, void *arg);

/* Prints an error and returns false if the target has one of these objects without a label,
 * although it is encrypted. */
[[nodiscard]] bool rclone_check_labels(const struct rclone_remotes *remotes,
                                       const struct buf *names);
/* Returns whether the source shows the label of its first encrypted object, which proves that its
 * access key has the permission `ciphertext`. */
[[nodiscard]] bool rclone_reads_ciphertext(const struct rclone_remotes *remotes);

/* Calls `each`, at least once, for every object that rclone_copy_all() would copy. */
[[nodiscard]] bool rclone_list_differences(const struct rclone_remotes *remotes,
                                           rclone_listed *each, void *arg);

/* Copies every object that is missing or different in the target. It deletes nothing. With
 * RCLONE_KEEP, it copies the missing ones, and fails if any is different. */
[[nodiscard]] bool rclone_copy_all(struct rclone_remotes *remotes, enum rclone_existing existing);
