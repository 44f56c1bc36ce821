/*
 * Finds the objects that only a replaced disk has. An index that was rebuilt or restored without
 * that disk does not know of them, so no comparison with the index can notice that they are gone.
 * Objects that were deleted or overwritten since the disk left look the same, unless the caller can
 * tell.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"

struct client;
struct finding;
struct inventory;
struct key;
struct scan;
struct scan_file;
struct scan_group;
struct scan_list;
struct scan_reader;

/* What `larder recover` adds to the comparison. */
struct old_disk_hooks {
    /* Receives each file that the index has certainly known, and returns true to leave it out.
     * `is_absent` is false if the store has a later object, or lacks only the file's headers. */
    bool (*is_obsolete)(void *arg, const struct key *home, const struct scan_file *file,
                        bool is_absent);
    void (*stray)(void *arg, const char *path); /* Receives each file that is no object. */
    /* Is called for each reported file that no revival can bring back. */
    void (*cannot_return)(void *arg);
    /* If this is not NULL, it receives the files that the store lacks, and nothing is reported. */
    enum status (*take)(void *arg, const struct scan *unknown);
    void *arg;
};

struct old_disks {
    char *const *dirs; /* Local directories, which may have their volumes at any depth. */
    size_t count;
    const char *scratch; /* As for scan_open_temporary(). */
    /* `home` is the home key of the file's version (history.h). */
    void (*report)(void *arg, const struct key *home, struct finding *finding);
    void *arg;
    /* This may be NULL. With hooks, delete markers are reported too, and a volume without objects
     * is no error, because it may have been drained. */
    const struct old_disk_hooks *hooks;
};

/* Returns the file that was written last. The list must not be empty. */
const struct scan_file *old_disk_newest(const struct scan_list *files);

/* Reads the group of the version that has a sidecar's generation, or returns ST_NOT_FOUND. */
[[nodiscard]] enum status old_disk_find_version(struct scan_reader *reader,
                                                const struct key *sidecar,
                                                struct scan_group *group);

/* Returns true if a running volume server has locked the directory `relative` in `dir`. */
bool old_disk_is_locked(const char *dir, const char *relative);

/* Reports one replica, and each different fragment, of every version that the store neither has nor
 * has certainly overwritten. `store` has the files of the volumes with their headers, and each
 * version's record under its home key. Prints an error and fails if the comparison is incomplete.
 * It changes nothing. */
[[nodiscard]] enum status old_disks_compare(const struct old_disks *disks, struct client *client,
                                            const struct inventory *inventory,
                                            const struct scan *store);
