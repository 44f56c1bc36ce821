/*
 * Writes an uncompressed ZIP archive of any size as a stream, in about 3 MiB of memory. libzip
 * would need to seek in its output, and keeps every entry in memory.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <time.h>

#include "common/base/buf.h"

struct zip_entry {
    /* The position of its header in the archive, its announced size, and the bytes added so far. */
    uint64_t offset, size, written;
    uint32_t crc;
    time_t modified;
};

/* The caller sets `send` and `arg`, and zeroes the rest. */
struct zip_writer {
    bool (*send)(void *arg, const char *data, size_t len); /* Returns false to stop. */
    void *arg;
    struct buf why;       /* The reason for a failure. It is empty if `send` has returned false. */
    uint64_t sent, count; /* The bytes passed to `send`, and the completed entries. */
    struct buf unsent;
    struct zip_entry entry; /* The current entry. */
    struct buf name;        /* Its safe name. */
    /* The central directory consists of the temporary file, if there is one, and the buffer. */
    FILE *spilled;
    struct buf directory;
};

/* Begins an entry of exactly `size` bytes. `path` is a part of a key; see zip_add_safe_name(). */
void zip_writer_begin(struct zip_writer *zip, const char *path, bool is_taken, uint64_t size,
                      time_t modified);

/* These functions return false on failure, after which the archive can only be abandoned. */
[[nodiscard]] bool zip_writer_add(struct zip_writer *zip, const char *data, size_t len);
[[nodiscard]] bool zip_writer_end(struct zip_writer *zip);
/* Completes the archive after its last entry. */
[[nodiscard]] bool zip_writer_finish(struct zip_writer *zip);

/* Makes sure that the bytes sent so far, if there are any, cannot be opened as an archive. */
void zip_writer_abandon(struct zip_writer *zip);
void zip_writer_free(struct zip_writer *zip);

/* Appends `path` as UTF-8 that cannot leave the folder into which it is extracted, on Unix or
 * Windows. In an unsafe component, '_' replaces each offending byte, and a checksum in front keeps
 * the component apart from its neighbours. A final slash makes a directory only if `is_empty`.
 * If `is_taken`, a folder has the same path, so the last component gets the checksum too. */
void zip_add_safe_name(struct buf *out, const char *path, bool is_empty, bool is_taken);
