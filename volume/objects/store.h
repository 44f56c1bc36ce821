/*
 * This module gives access to the objects on a disk. Each object is an ordinary file, and its
 * metadata is in extended attributes.
 *
 * Any function that does disk I/O may block, so it must run on a thread pool. The exception is
 * store_open_cached(), which is meant for event loops.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "common/base/hashes/block_digest.h"
#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/format/erasure/fragment.h"
#include "common/format/format_marks.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/owner.h"
#include "volume/disk/subvolume.h"

struct subvolumes;
struct stat;
struct verified_cache;

/* Describes an operation: which file it affects, and which request and master it comes from. The
 * caller owns the strings. */
struct store_op {
    struct subvolumes *disks;
    unsigned subvolume;  /* The number of the disk; see struct path. */
    const char *file;    /* The path, relative to the disk's root. */
    const char *request; /* The request ID, for the log. */
    struct epoch epoch;  /* The master's epoch; see volume/disk/owner.h. */
    bool has_intent;     /* The master removes the file unless it is acknowledged. */
    bool converts;       /* The write is part of a conversion (volume/requests/pull.c). */
};

/* Returns the kind of write that gives the file as much of the reserve as it may use. This computes
 * an MD5, so it is asked only after an ordinary write has been refused. */
[[nodiscard]] enum subvolume_use store_use_of_reserve(const struct store_op *op);

/* The extended attributes of an object; see larder-files(5), 'Attributes'. */
struct store_attributes {
    char md5[MD5_HEX + 1];        /* The MD5 in hexadecimal, or "". */
    char type[META_TYPE_MAX + 1]; /* The Content-Type, or "". */
    bool has_size;                /* True if `size` is known. */
    uint64_t size;                /* The size that the file should have. */
    uint64_t created;             /* Unix time in milliseconds, or 0 if unknown. */
    bool no_epoch; /* True if the object was written without an epoch (volume/disk/owner.h). */
    bool unlinked; /* True if UNLINK has marked the object. */
    /* True if the MD5 or size attribute exists but is invalid. That counts as corruption, whereas a
     * missing attribute does not. */
    bool malformed;
    /* The block digest if the object's MD5 is pending, or "". */
    char digest[BLOCK_DIGEST_HEX + 1];
    char manifest[MANIFEST_TEXT]; /* The seal of a fragment (fragment_file.h), or "". */
    bool is_draft;                /* True for a fragment that has never been sealed. */
};

/* The attribute that holds the block digest of an object that was joined without an MD5. */
#define STORE_DIGEST_ATTRIBUTE "user.larder.digest"
/* The attribute that is "1" after UNLINK. */
#define STORE_UNLINKED_ATTRIBUTE "user.larder.unlinked"

/* Returns the hash that the object is verified against: its MD5, or its block digest while the MD5
 * is pending. Returns "" if there is neither. */
static inline const char *store_content_hash(const struct store_attributes *attributes)
{
    return attributes->md5[0] ? attributes->md5 : attributes->digest;
}

/* Identifies a file in one particular state. */
struct verified_file {
    uint64_t device, inode; /* An inode of 0 means that there is no file. */
    uint64_t changed_ns;    /* The ctime, which changes whenever the data or attributes do. */
    uint64_t size;
};

struct store_object {
    int fd; /* The open file, which the caller must close. */
    /* If the file is a stub (in_place.h), `fd` is the shared file, in which the bytes begin at
     * `base`. All other members describe the stub. */
    bool is_stub;
    uint64_t base;
    uint64_t size;
    time_t modified; /* The mtime, as Unix time in seconds. */
    /* The object's time in the index, if a master was asked about the file, and otherwise 0. */
    uint64_t index_time_ms;
    dev_t device; /* The device and inode identify the file even if its path is reused. */
    ino_t inode;
    struct timespec changed; /* The ctime, which changes whenever the data or attributes do. */
    bool corrupt;            /* See store_open(). */
    struct store_attributes attributes;
    /* The stored headers in the format of common/format/objects/stored_headers.h, or "". */
    char headers[STORED_HEADERS_MAX + 1];
};

/* These functions return the identity of a file, which is its key in the verified cache. */
struct verified_file store_identify(const struct store_object *object);
struct verified_file store_identify_file(const struct stat *file);

/* Opens the root directory of the operation's disk with subvolume_enter(). `use` is an enum
 * subvolume_use. If the disk is not known yet, an entry for it is created in memory. Returns a
 * descriptor that the caller must close with the disk's close function, or -1 with the error in
 * *st. */
[[nodiscard]] int store_enter(const struct store_op *op, int use, struct subvolume **sub,
                              enum status *st);

/*
 * Checks that the request may still change the disk. Call this immediately before every rename,
 * unlink or attribute change that a request makes. The request was checked when it arrived, but
 * since then another master may have become the leader, or another store may have claimed the disk.
 * `root` is the disk's open root directory.
 *
 * After ST_OK, make the change promptly and then call owners_end_change(). After any other result,
 * change nothing. ST_NOT_LEADER means that the master has been replaced. ST_FORBIDDEN means that
 * only the disk's owner may change this object.
 */
[[nodiscard]] enum status store_begin_change(const struct store_op *op, int root);

/*
 * Reads the file's attributes. An attribute that is unavailable or invalid is left unset, and an
 * invalid MD5, digest or size also sets `malformed`. An attribute that is empty or far too long
 * just counts as missing. Returns an error only if a read fails unexpectedly, such as with an I/O
 * error.
 *
 * `headers` has room for STORED_HEADERS_MAX + 1 bytes, and receives the stored headers, which are
 * not validated. If it is NULL, neither they nor the Content-Type are read.
 */
[[nodiscard]] enum status store_read_attributes(struct subvolume *sub, int fd,
                                                const struct store_op *op,
                                                struct store_attributes *attributes, char *headers);

/* Reads one attribute as a string, which is "" if the attribute is unavailable. */
[[nodiscard]] enum status store_read_attribute(struct subvolume *sub, int fd,
                                               const struct store_op *op, const char *name,
                                               char *to, size_t max);

/*
 * Sets an attribute that may be too large. Returns ST_METADATA_TOO_LARGE in that case, and
 * ST_NOT_IMPLEMENTED if the file system has no extended attributes.
 *
 * ext4 allows at most 4 KiB for all attributes of a file, and reports ENOSPC beyond that. Here,
 * ENOSPC therefore does not mean that the disk is full. If it is, the next write detects that.
 */
[[nodiscard]] enum status store_add_attribute(struct subvolume *sub, int fd,
                                              const struct store_op *op, const char *name,
                                              const char *text);

/* Reads the block digest if `attributes` has no MD5. An invalid digest sets `malformed`. */
[[nodiscard]] enum status store_read_digest(struct subvolume *sub, int fd,
                                            const struct store_op *op,
                                            struct store_attributes *attributes);

/* Adds the MD5 to a file that has only a block digest. The caller must sync the file. */
[[nodiscard]] enum status store_write_md5(struct subvolume *sub, int fd, const struct store_op *op,
                                          const char *md5);

/* Sets the file's modification time, which is the time of its object, in Unix milliseconds. Returns
 * false and sets errno on failure. */
bool store_set_time(int fd, uint64_t time_ms);

/* Returns true if `text` is safe to send in an HTTP header. Attributes need this check because any
 * program may have written them. */
[[nodiscard]] bool store_is_header_value(const char *text);

/*
 * Opens an object and reads all of its attributes. Returns ST_CONFLICT if the path is a directory,
 * or ST_NOT_FOUND if there is no such object.
 *
 * A file of the wrong size, or a stub without its bytes, also gives ST_NOT_FOUND. In that case
 * object->corrupt is set, and `object` describes the file although it is not open.
 */
[[nodiscard]] enum status store_open(const struct store_op *op, struct store_object *object);

/* Fills in `object` for the operation's file, which is open as `fd`. Does not check its size. */
[[nodiscard]] enum status store_describe(struct subvolume *sub, int fd, const struct store_op *op,
                                         struct store_object *object);

/* If the described file is a stub, replaces object->fd with the shared file. Returns ST_NOT_FOUND,
 * and sets object->corrupt, if the bytes are missing. The caller closes object->fd in any case. */
[[nodiscard]] enum status store_follow_stub(const struct store_op *op, int root,
                                            struct store_object *object);

/* Opens an object without waiting for the disk, so it may be called on an event loop. This works
 * only if `cache` has the object and its attributes. Otherwise it returns false and leaves nothing
 * open. */
[[nodiscard]] bool store_open_cached(const struct store_op *op, struct verified_cache *cache,
                                     struct store_object *object);

/* Restores the attributes of a file that lacked its MD5 attribute, using the MD5, size, time and
 * stored headers in `object`. The caller must have verified the file against that MD5. The function
 * does nothing if the file has changed since it was opened, or cannot be written. It does not use
 * object->fd. */
void store_restore_attributes(const struct store_op *op, const struct store_object *object);

/* Removes an object durably. Returns ST_NOT_FOUND if the object did not exist, and its absence is
 * then durable too. Returns ST_CONFLICT for a directory. See store_begin_change() for further
 * errors. */
[[nodiscard]] enum status store_delete(const struct store_op *op);

/* store_delete_many() does the same for up to STORE_DELETE_MANY objects on one file system, and
 * combines their syncs if possible. It stores the status of each in `results`. */
enum { STORE_DELETE_MANY = 64 };
void store_delete_many(const struct store_op *const *ops, enum status *results, unsigned count);

/* Opens an existing file, lets `update` give one of its attributes the `value`, and syncs it.
 * Returns ST_NOT_FOUND if there is no such file. See store_begin_change() for further errors. */
typedef enum status store_updater(struct subvolume *sub, int fd, const struct store_op *op,
                                  const char *value);
[[nodiscard]] enum status store_update(const struct store_op *op, store_updater *update,
                                       const char *value);

/* Marks an object as unlinked, durably. The file stays, and the mark is used when an index is
 * rebuilt from the volume servers. Returns ST_NOT_FOUND if there is no such object, or
 * ST_NOT_IMPLEMENTED if the file system has no extended attributes. See store_begin_change() for
 * further errors. */
[[nodiscard]] enum status store_unlink(const struct store_op *op);

/* Gives a mark to the volume, and also to the disk, which may be moved to another volume. */
[[nodiscard]] enum status store_mark_volume(const struct store_op *op, enum format_mark mark);
