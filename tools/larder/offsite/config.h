/* The saved configuration of this machine's *copy*, which is the backup that `larder offsite` keeps
 * of a store. A function that returns false has printed why. */
#pragma once

#include <stdint.h>

#include "common/protocol/offsite_copies.h"
#include "tools/larder/offsite/token.h"
#include "tools/larder/server/processes/backup_files.h"

#define OFFSITE_BY_HAND_FILE "offsite.env"

enum offsite_origin {
    OFFSITE_NONE,
    OFFSITE_BY_HAND, /* Only `source` and `target` are known, from OFFSITE_BY_HAND_FILE. */
    OFFSITE_SET_UP
};

struct offsite_config {
    enum offsite_origin origin;
    struct buf source; /* This is set only for OFFSITE_BY_HAND, as in "store:" or "store:photos". */
    struct buf target, name;
    /* The job's ID, which TARGET's marker repeats. It lasts until the copy is removed, so that a
     * repeated `setup` locks the job out of none of the disks that take turns. */
    char job[OFFSITE_NAME_MAX + 1];
    struct buf store_dir; /* The --store or LARDER_STORE of `setup`, if it had one. */
    bool nightly;
    uint64_t keep_seconds; /* How long nights are kept. With 0, two nights are kept. */
    struct buf passphrase; /* It is empty unless larder encrypts TARGET. */
    struct offsite_token token;
    struct buf environment; /* A JSON object with the `path_variables` of config.c. */
    /* The files of CA certificates that those variables have named in any setup, as lines. rclone
     * trusts them even if a shell gives the variables other values. */
    struct buf ca_files;
};

/* Fills a zeroed struct. It also restores the variables, such as RCLONE_CONFIG, with which `setup`
 * found rclone's files, unless they are set, and calls passphrase_note_saved(). A machine without a
 * copy is no failure. */
[[nodiscard]] bool offsite_config_load(struct offsite_config *config);
/* Unsets the variables that were restored, so that the next load gives them their new values. */
void offsite_config_drop_environment(void);
/* Puts the present values of those variables, and of LARDER_STORE, into the configuration. */
void offsite_config_note_environment(struct offsite_config *config);
/* Saves a loaded configuration with this token instead of its own. */
[[nodiscard]] bool offsite_config_save(const struct offsite_config *config,
                                       const struct offsite_token *token);
void offsite_config_free(struct offsite_config *config);
/* Appends the name of this machine's copy, if that can be read. It prints nothing. */
void offsite_config_read_name(struct buf *name);

/* Waits until no other process is changing the configuration. Pass the result to the second. */
[[nodiscard]] int offsite_config_lock(void);
void offsite_config_unlock(int lock);

/* Sets `path` to that of a file in the configuration's directory, and returns it. */
const char *offsite_config_path(const char *name, struct buf *path);
/* Durably replaces such a file, with mode 0600. The directory is created if necessary. */
[[nodiscard]] bool offsite_config_write(const char *name, const struct buf *text);
/* Does the same, but prints nothing. If it fails, it deletes the file, which is then outdated. */
void offsite_config_write_record(const char *name, const struct buf *text);
/* Appends the content of such a file, or nothing if it cannot be read. */
void offsite_config_read_record(const char *name, struct buf *text);
[[nodiscard]] bool offsite_config_delete(const char *name); /* The file may be missing. */
