/*
 * Finds the objects that only a replaced disk has. An index that was rebuilt or restored without
 * that disk does not know of them, so no comparison with the index can notice that they are gone.
 * Objects that were deleted since the disk left look the same, so the operator must decide.
 */
#ifndef LARDER_TOOLS_OLD_DISK_H
#define LARDER_TOOLS_OLD_DISK_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct finding;
struct key;
struct scan;

struct old_disks {
    char *const *dirs; /* Local directories, which may have their volumes at any depth. */
    size_t count;
    const char *scratch; /* As for scan_open_temporary(). */
    /* `home` is the home key of the file's version (history.h). */
    void (*report)(void *arg, const struct key *home, struct finding *finding);
    void *arg;
    bool
        accepts_empty; /* A volume without objects is no error, because it may have been drained. */
};

/* Returns true if a running volume server has locked the directory `relative` in `dir`. */
bool old_disk_is_locked(const char *dir, const char *relative);

/* Reports one replica, and each different fragment, of every version that the store neither has nor
 * has overwritten. `store` has the files of the volumes, and each version's record under its home
 * key. Prints an error and fails if the comparison is incomplete. It changes nothing. */
enum status old_disks_compare(const struct old_disks *disks, const struct scan *store) MUST_CHECK;

#endif
