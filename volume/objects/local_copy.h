/*
 * A local copy appends bytes of an object on this volume server to a new object. Corruption in the
 * source never ends up in an object that looks intact, for one of two reasons:
 *
 * - The bytes are read and verified, by their block checksums or else by the source's MD5.
 * - The two files share blocks on the disk, and the new object inherits the source's checksums of
 *   those blocks. Nothing is read in that case.
 *
 * Hard links are never used, because both keys would share their attributes.
 *
 * The functions block.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "volume/objects/checksums.h"
#include "volume/objects/store.h"

struct backfills;
struct writing;

enum { LOCAL_COPY_CHUNK = CHECKSUMS_ABOVE };

struct local_copy {
    struct writing *writing; /* The new object. */
    struct backfills *backfills;
    char *chunk; /* A buffer of LOCAL_COPY_CHUNK bytes, aligned to WRITING_BLOCK. */
    /* Called regularly with the number of bytes added since the last call. An error aborts the
     * copy. */
    enum status (*progress)(void *arg, size_t added);
    /* Reports a source that appears to be corrupt. */
    void (*report)(void *arg, const struct store_op *source);
    /* Returns true if the source has been reported. Its blocks are then read instead of shared. */
    bool (*is_reported)(void *arg, const struct store_op *source);
    void *arg;
};

/* Opens a source, like store_open(). `md5` is the MD5 that it must have, or "" if that is unknown.
 * Returns ST_DIGEST if the file's attributes contradict it. After ST_OK, the caller must call
 * local_copy_close(). */
[[nodiscard]] enum status local_copy_open(const struct local_copy *copy, const struct store_op *op,
                                          const char *md5, struct store_object *source);
void local_copy_close(const struct store_op *op, const struct store_object *source);

/* Appends a range, which must lie inside the source. Returns ST_DIGEST if the source is corrupt.
 * After any error, the new object must be discarded. */
[[nodiscard]] enum status local_copy_append(const struct local_copy *copy,
                                            const struct store_op *op,
                                            const struct store_object *source, uint64_t offset,
                                            uint64_t length);
