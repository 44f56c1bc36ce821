/*
 * Values on the disk: everything here blocks, and runs on the pool.
 */
#ifndef LARDER_VOLUME_STORE_H
#define LARDER_VOLUME_STORE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "common/base/attr.h"
#include "common/base/md5.h"
#include "common/base/status.h"
#include "common/format/meta.h"
#include "common/format/owner.h"
#include "common/format/stored_headers.h"

struct fence;
struct subvolumes;
struct stat;
struct subvolume;
struct verified_cache;

/* What an operation works on; the strings are the caller's. */
struct store_at {
    struct subvolumes *all;
    unsigned subvolume;        /* index, see struct path */
    const char *file;          /* below the subvolume */
    const char *request;       /* its id, for the log */
    const struct fence *fence; /* NULL: what is changed is not changed for a master */
    uint64_t term;             /* of that master; see volume/fence.h */
    struct epoch by;           /* for which it is changed; see volume/disk/owner.h */
};

/* The extended attributes of a value, as they were read (larder-files(5), 'Attributes'). */
struct store_attributes {
    char md5[MD5_HEX + 1];        /* "": none */
    char type[META_TYPE_MAX + 1]; /* "": none */
    bool has_size;                /* `size` is known */
    uint64_t size;                /* that it must have */
    uint64_t created;             /* unix milliseconds; 0: none */
    bool loose;                   /* it came without a turn (volume/disk/owner.h) */
    bool unlinked;                /* an UNLINK was noted in it */
    bool has_fields;              /* header fields are kept with it: struct store_value has them */
    bool broken;                  /* a digest or a size is there, and cannot be one */
};

/* What tells one file, and one state of it, from another. */
struct verified_file {
    uint64_t device, inode; /* inode 0: none */
    uint64_t changed_ns;    /* its ctime: any change of bytes or attributes moves it */
    uint64_t size;
};

struct store_value {
    int fd; /* the caller's */
    uint64_t size;
    time_t modified; /* unix seconds */
    dev_t device;    /* these two say which file it is, should another take its place */
    ino_t inode;
    struct timespec changed; /* its ctime: any change of bytes or attributes moves it */
    bool damaged;            /* its size is not the one that it must have; nothing is open then */
    struct store_attributes attributes;
    char fields[STORED_HEADERS_MAX +
                1]; /* lines as common/format/stored_headers.h makes them; "": none */
};

/* Which file it is, and in which state, to the table of those that were verified. */
struct verified_file store_identify(const struct store_value *object);
struct verified_file store_identify_file(const struct stat *file);

/* Enters the subvolume of `at`, see subvolume_enter(). A subvolume that is not known is made (in
 * memory). */
int store_enter(const struct store_at *op, int use, struct subvolume **sub,
                enum status *st) MUST_CHECK;

/*
 * Around each change under a name of the store: a rename, an unlink, an attribute. The request was
 * let in long ago, it may be, as uploads take their time and jobs wait for disks; by now another
 * master may write, or another store may own the disk. `root` is the open directory of the
 * subvolume. ST_OK: make it, then owners_end_change(); it must not be long. ST_NOT_LEADER: it would
 * be made for a master that another has followed meanwhile; ST_FORBIDDEN: the value is another's.
 * Nothing is to be changed then. Blocks.
 */
enum status store_begin_change(const struct store_at *op, int root) MUST_CHECK;

/* Reads what attributes there are, but for the type, which stays ""; what cannot be read or
 * understood counts as not there, but for an I/O error. */
enum status store_read_attributes(struct subvolume *sub, int fd, const struct store_at *op,
                                  struct store_attributes *attributes) MUST_CHECK;

/* True for what may stand in a header field: attributes may have been written by anybody. */
bool store_is_header_value(const char *text) MUST_CHECK;

/* Opens a value. ST_NOT_FOUND without one, or where its size is not the one that it must have
 * (logged, and value->damaged); ST_CONFLICT where it is a directory. */
enum status store_open(const struct store_at *op, struct store_value *object) MUST_CHECK;

/* The same without waiting for a disk, for a loop: a value that `trusted` knows with its
 * attributes. False where anything is missing for that; nothing is open then. */
bool store_open_now(const struct store_at *op, struct verified_cache *cache,
                    struct store_value *object) MUST_CHECK;

/* Writes the MD5, size and stored headers in `value` to a file that lacked the MD5 attribute and
 * has been verified. It does nothing if the file has changed since it was opened, or cannot be
 * written. It does not use value->fd. */
void store_restore_attributes(const struct store_at *op, const struct store_value *object);

/* Removes it, durably. ST_NOT_FOUND (that, too, is durable); ST_CONFLICT for a directory;
 * ST_NOT_LEADER. */
enum status store_delete(const struct store_at *op) MUST_CHECK;

/* Marks it as unlinked, durably. ST_NOT_FOUND; ST_NOT_IMPLEMENTED without attributes;
 * ST_NOT_LEADER. */
enum status store_unlink(const struct store_at *op) MUST_CHECK;

#endif
