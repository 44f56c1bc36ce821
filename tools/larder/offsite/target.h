/*
 * Examines TARGET, the directory or rclone path that holds a copy. Each bucket is a folder there.
 * The folder OFFSITE_RESERVED has the buckets' settings and the *marker*, which names the store
 * that was copied. A function that returns false has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_TARGET_H
#define LARDER_TOOLS_OFFSITE_TARGET_H

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "tools/larder/follow/rclone_run.h"

#define OFFSITE_RESERVED    RCLONE_RESERVED
#define OFFSITE_MARKER      OFFSITE_RESERVED "/copy.json"
#define OFFSITE_TARGET_SEAL OFFSITE_RESERVED "/seal" /* See follow_history_apply_target_seal(). */
#define OFFSITE_PROBE       OFFSITE_RESERVED "/probe" /* `setup` briefly has this file in the base. */

struct offsite_target {
    struct buf path; /* A directory's path is absolute. */
    /* The path below any crypt or alias remotes, such as "offsite:copy" or "/mnt/usb/copy". */
    struct buf base;
    struct buf crypt;     /* The path in the lowest crypt remote, or empty. */
    bool has_other_layer; /* A remote such as chunker lies above the base. */
    /* The names at the top, as lines, without larder's own. A folder's name ends with '/'. */
    struct buf entries;
    char store[IDENTITY_SIZE + 1]; /* The ID in the marker, or "" if there is no marker. */
    bool needs_keys;               /* The marker says that its store demands access keys. */
    char id[IDENTITY_SIZE + 1]; /* It distinguishes disks that take turns at one path, or is "". */
};

/* Fills a zeroed struct. A TARGET that does not exist has no entries. It fails if rclone is
 * missing, if TARGET cannot be read, or if the passphrase is wrong. */
bool offsite_target_open(struct offsite_target *target, const char *typed) MUST_CHECK;
void offsite_target_free(struct offsite_target *target);

bool offsite_path_is_local(const char *path) MUST_CHECK;
bool offsite_target_is_on_disk(const struct offsite_target *target) MUST_CHECK;
/* Appends a spelling of TARGET that has no final slash, and is absolute for a directory. */
bool offsite_target_normalize(const char *typed, struct buf *path) MUST_CHECK;

enum offsite_versions { OFFSITE_VERSIONS_UNKNOWN, OFFSITE_VERSIONS_NONE, OFFSITE_VERSIONS_KEPT };
enum offsite_versions offsite_target_versions(const struct offsite_target *target) MUST_CHECK;

/* Sets `out` to rclone's path of `name` in the TARGET `path`, and returns it. */
const char *offsite_target_join(const char *path, const char *name, struct buf *out);

/* Writes the marker, unless it is right already. A TARGET on this machine gets an ID. */
bool offsite_target_mark(struct offsite_target *target, const char *store,
                         bool needs_keys) MUST_CHECK;
/* Checks that the TARGET `path` has the marker of this store. */
bool offsite_target_check_marker(const char *path, const char *store) MUST_CHECK;
/* Checks that TARGET still has the marker with which it was opened. */
bool offsite_target_check_same(const struct offsite_target *target) MUST_CHECK;

#endif
