/* Has rclone count, copy and verify the objects that a restore brings into one bucket. */
#ifndef LARDER_TOOLS_OFFSITE_RESTORE_RESTORE_OBJECTS_H
#define LARDER_TOOLS_OFFSITE_RESTORE_RESTORE_OBJECTS_H

#include "common/base/buf.h"

/* The caller sets the members before `count`, and zeroes the rest. */
struct restore_objects {
    struct buf from, to; /* rclone's paths of the same folder in TARGET and in the store. */
    /* The object or folder below these, or "" for everything. A final '/' excludes an object. */
    const char *only;
    bool is_own_directory; /* `from` is a local directory that only larder's copy has written. */
    char file_owner[24]; /* The value of HEADER_FILE_OWNER, or "" unless the job wrote to a disk. */
    /* TARGET's list, or NULL. The survey notes the files in it. */
    struct copy_list *list;
    bool refuses_corrupt;   /* The list has corrupt files, and they must not be restored. */
    bool refuses_truncated; /* A file may be unchecked, and must not replace a longer original. */

    uint64_t count;                /* The selected objects in TARGET. */
    uint64_t absent, absent_bytes; /* Those that the store lacks. */
    struct buf present;            /* The sorted hashes of the names that the store had. */
    uint64_t seed;                 /* The seed of those hashes. */
};

struct restore_counts {
    uint64_t restored, identical; /* An identical object was in the store already. */
    uint64_t kept, unreadable;    /* The store had these objects, and they were not replaced. */
    uint64_t failed;    /* These objects should have arrived, but are missing or differ. */
    uint64_t cut_short; /* The copy was interrupted while it wrote these files. */
    uint64_t refused;   /* The store lacks these objects, and their files are corrupt. */
};

/* Fills in the other members. Prints an error and returns false on failure. */
bool restore_objects_survey(struct restore_objects *objects, bool bucket_exists) MUST_CHECK;
/* Copies the absent objects, and compares every byte of all objects. It names those that are not
 * identical, and adds to `total`. Returns whether all that should have arrived has been
 * verified. */
bool restore_objects_copy(const struct restore_objects *objects, bool overwrites,
                          struct restore_counts *total) MUST_CHECK;
void restore_objects_free(struct restore_objects *objects);

#endif
