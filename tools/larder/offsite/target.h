/*
 * Examines TARGET, the directory or rclone path that holds a copy. The folder OFFSITE_RESERVED has
 * the copy's lists and the *marker*, which names the store that was copied, and the one job that
 * may write. Two jobs would give their lists the same numbers, and prune each other's files. A
 * directory needs no rclone. A function that returns false has printed why.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/protocol/offsite_copies.h"
#include "tools/larder/follow/rclone_run.h"

#define OFFSITE_RESERVED RCLONE_RESERVED
#define OFFSITE_MARKER   OFFSITE_RESERVED "/copy.json"
#define OFFSITE_README   "README.txt"
#define OFFSITE_PROBE    OFFSITE_RESERVED "/probe" /* `setup` briefly has this file in the base. */

struct offsite_target {
    struct buf location; /* The result of offsite_target_normalize(). */
    /* The path of the copy's files. It differs from the location only if larder encrypts them. */
    struct buf path;
    /* The path below any crypt or alias remotes, such as "offsite:copy" or "/mnt/usb/copy". */
    struct buf base;
    struct buf crypt;     /* The path in the lowest crypt remote, or empty. */
    bool has_other_layer; /* A remote such as chunker lies above the base. */
    /* The names at the top, as lines, without larder's own. A folder's name ends with '/'. */
    struct buf entries;
    char store[IDENTITY_SIZE + 1]; /* The ID in the marker, or "" if there is no marker. */
    bool needs_keys;               /* The marker says that its store demands access keys. */
    bool is_mirror; /* TARGET has a mirror of an earlier release, whose conversion has not ended. */
    char id[IDENTITY_SIZE + 1]; /* It distinguishes disks that take turns at one path, or is "". */
    char job[OFFSITE_NAME_MAX + 1]; /* The ID of the job that may write (config.h), or "". */

    struct buf marker; /* The text of OFFSITE_MARKER, or empty if that file is not valid. */
    bool has_reserved; /* The folder OFFSITE_RESERVED exists. */
    bool has_readme;
};

/* Fills a zeroed struct. A TARGET that does not exist has no entries. It fails if TARGET cannot be
 * read, and unless TARGET and its passphrase (passphrase.h) fit: both may be absent, and a TARGET
 * that is empty fits any passphrase. Call it while there are no other threads. */
[[nodiscard]] bool offsite_target_open(struct offsite_target *target, const char *typed);
void offsite_target_free(struct offsite_target *target);

[[nodiscard]] bool offsite_path_is_local(const char *path);
[[nodiscard]] bool offsite_target_is_on_disk(const struct offsite_target *target);
/* Returns whether larder encrypts TARGET with a passphrase. */
[[nodiscard]] bool offsite_target_is_encrypted(const struct offsite_target *target);
/* Appends a spelling of TARGET that has no final slash, and is absolute for a directory. */
[[nodiscard]] bool offsite_target_normalize(const char *typed, struct buf *path);

enum offsite_versions { OFFSITE_VERSIONS_UNKNOWN, OFFSITE_VERSIONS_NONE, OFFSITE_VERSIONS_KEPT };
[[nodiscard]] enum offsite_versions offsite_target_versions(const struct offsite_target *target);

/* Returns the name of a file beside the configuration, which each disk that takes turns has for
 * itself. */
enum { OFFSITE_RECORD_NAME_SIZE = 64 };
const char *offsite_target_record(const char *file, const struct offsite_target *target,
                                  char name[OFFSITE_RECORD_NAME_SIZE]);

/* Replaces a normalized path with that of its parent. Returns false if it has none. */
[[nodiscard]] bool offsite_path_remove_last(struct buf *path);
/* Sets `out` to rclone's path of `name` in the TARGET `path`, and returns it. */
const char *offsite_target_join(const char *path, const char *name, struct buf *out);
/* These return whether a directory on this machine has the entry `name`, or the top of any copy. */
bool offsite_directory_has(const char *path, const char *name);
bool offsite_directory_has_copy(const char *path);

/* Durably writes the marker, with the present `is_mirror` and `job`, and OFFSITE_README, unless
 * they are right already. A TARGET on this machine gets an ID. */
[[nodiscard]] bool offsite_target_mark(struct offsite_target *target, const char *store,
                                       bool needs_keys);
/* Checks that an open TARGET has the marker of this store. */
[[nodiscard]] bool offsite_target_check_store(const struct offsite_target *target,
                                              const char *store);
/* Checks that this job may write to an open TARGET, and puts its ID into `target->job`. */
[[nodiscard]] bool offsite_target_admit_job(struct offsite_target *target, const char *job);
/* Checks that TARGET still has the marker with which it was opened, and still admits that job. */
[[nodiscard]] bool offsite_target_check_same(const struct offsite_target *target);
