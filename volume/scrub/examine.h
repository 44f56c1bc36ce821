/*
 * This module checks whether an object is intact, by reading all of it and comparing it with its
 * attributes. If the file has no MD5 attribute, a master is asked for the MD5. If the data matches
 * that MD5, the file's attributes are restored. An intact large object gets new block checksums,
 * and its MD5 if that is pending. Nothing else on the disk is changed.
 *
 * examine_object() blocks. It may run on several threads at once if each has its own buffer.
 *
 * If no master is available to supply a missing MD5, the scrub reports the file as skipped. A large
 * file that has lost its attributes but not its block checksums gets its attributes back only here,
 * because reads verify it with those checksums and never compute its MD5.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "volume/objects/store.h"

struct lookups;

enum examine_result {
    EXAMINE_GOOD,    /* The object is intact, or it is readable and has no MD5. */
    EXAMINE_CORRUPT, /* Two passes found the object corrupt or unreadable. */
    EXAMINE_GONE,    /* The file was deleted or replaced, or is not a regular file. */
    EXAMINE_STOPPED, /* The `pause` callback returned false. */
    EXAMINE_LATER    /* The disk or the master is unavailable, or memory or descriptors ran out. */
};

/* EXAMINE_STEP is the number of bytes read between two pauses. O_DIRECT needs the buffer, offset
 * and length to be aligned to the disk's block size. An alignment of 4096 also suits 512-byte
 * blocks. */
enum { EXAMINE_STEP = 1024 * 1024, EXAMINE_ALIGNMENT = 4096, EXAMINE_REASON = 200 };

struct examine {
    /* These members are set by the caller. */
    const struct store_op *op;
    struct lookups *lookups; /* Used to ask a master for a missing MD5. May be NULL. */
    char *buffer;            /* A buffer of EXAMINE_STEP bytes, aligned to EXAMINE_ALIGNMENT. */
    /* Called after each step with the number of bytes read. It may sleep, and it may use the
     * buffer. No file on the disk is open during the call. It returns false to stop the
     * examination. */
    bool (*pause)(void *arg, uint64_t bytes);
    void *arg;
    /* These members hold the results. */
    uint64_t bytes; /* The size of the file. */
    dev_t device;   /* The device and inode of the file, or 0 if it could not be opened. */
    ino_t inode;
    /* The errno of a failed read, or 0. The caller must first quarantine the object, and only then
     * pass this errno to subvolume_error(). That call may make the disk read-only, which would
     * prevent the move to the quarantine. */
    int err;
    char reason[EXAMINE_REASON]; /* A readable explanation of EXAMINE_CORRUPT. */
};

/* Examines the object and fills in the results. Returns EXAMINE_CORRUPT only if two passes fail. If
 * only the first pass fails, that is logged as a warning. */
[[nodiscard]] enum examine_result examine_object(struct examine *examine);
