/*
 * This file detects corruption that LevelDB's log reader (db/log_reader.cc) would mistake for the
 * end of a log. A MANIFEST has the same format as a log, and is checked too.
 *
 * LevelDB only appends to a log, so nothing can follow the point at which a crash interrupted it.
 * If a valid record or another block follows the apparent end, the log is therefore corrupt. If
 * nothing follows, the end is genuine. Other kinds of corruption are not checked here, because they
 * cause a checksum error, which LevelDB reports.
 */
#include "common/format/leveldb/ldb.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/crc.h"

/* A log consists of 32 KiB blocks of records (see LevelDB's doc/log_format.md). A record has a
 * little-endian header, followed by its data. The header holds a checksum (4 bytes), a length (2
 * bytes) and a type (1 byte, from 1 to 4). No record crosses a block boundary. If the rest of a
 * block is too short for a header, it is filled with zeros. */
enum { BLOCK = 32768, HEADER = 7, TYPE_MAX = 4 };

static size_t record_length(const unsigned char *at)
{
    return (size_t)at[4] | (size_t)at[5] << 8;
}

/* Returns whether the `len` bytes at `at` start with a complete record whose checksum is
 * correct. */
static bool is_record(const unsigned char *at, size_t len)
{
    if (len < HEADER || at[6] == 0 || at[6] > TYPE_MAX || record_length(at) > len - HEADER)
        return false;

    uint32_t stored =
        (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
    /* The CRC covers the type and the data. */
    uint32_t crc = crc32c_update(0, at + 6, record_length(at) + 1);
    /* LevelDB masks the stored CRC; see its util/crc32c.h. */
    return stored == ((crc >> 15 | crc << 17) + 0xa282ead8);
}

/* Returns the offset at which LevelDB would silently stop reading this block, or `len` if it would
 * not. LevelDB stops at a header of zeros, which it takes for preallocated space. In the last
 * block, it also stops at a record that extends beyond the end of the file, which it takes for a
 * write that a crash interrupted. */
static size_t silent_end(const unsigned char *block, size_t len, bool last)
{
    size_t at = 0;
    while (len - at >= HEADER) {
        size_t length = record_length(block + at);
        if (block[at + 6] == 0 && length == 0)
            return at;
        if (length > len - at - HEADER)
            return last ? at : len;
        at += HEADER + length;
    }
    return len;
}

/* Returns whether a valid record follows the offset `end`. The length at `end` cannot be trusted,
 * so every offset is tried. The chance of an accidental checksum match is 1 in 2^32 per offset. */
static bool hides_records(const unsigned char *block, size_t len, size_t end)
{
    for (size_t at = end + 1; at + HEADER <= len; at++)
        if (is_record(block + at, len - at))
            return true;
    return false;
}

/* Returns whether LevelDB would silently drop records of this log. A header of zeros in any block
 * but the last counts as corruption, because LevelDB would skip to the next block without an error.
 * A read error is treated as the end of the file, and is left for LevelDB to report. */
static bool is_corrupt(FILE *file)
{
    unsigned char block[BLOCK];
    for (bool last = false; !last;) {
        size_t len = fread(block, 1, BLOCK, file);
        int next = len < BLOCK ? EOF : getc(file);
        last = next == EOF || ungetc(next, file) == EOF;

        size_t end = silent_end(block, len, last);
        if ((end < len && !last) || hides_records(block, len, end))
            return true;
    }
    return false;
}

/* Matches names such as 000123.log and MANIFEST-000122. Tables need no check, because checksums
 * cover all of their data. */
static bool is_log(const char *name)
{
    size_t len = strlen(name);
    return (len > 4 && strcmp(name + len - 4, ".log") == 0) || strncmp(name, "MANIFEST-", 9) == 0;
}

static enum status check_file(int dir_fd, const char *name, char **error)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return ST_OK;

    FILE *file = allocated(fdopen(fd, "r"));
    bool corrupt = is_corrupt(file);
    (void)fclose(file);
    if (!corrupt)
        return ST_OK;

    if (error)
        *error = xasprintf("Corruption: LevelDB would drop records of %s", name);
    return ST_CORRUPT;
}

enum status ldb_log_check(const char *path, char **error)
{
    enum status st = ST_OK;
    DIR *dir = opendir(path);
    if (!dir)
        return ST_OK;

    for (const struct dirent *entry; !st && (entry = readdir(dir));)
        if (is_log(entry->d_name))
            st = check_file(dirfd(dir), entry->d_name, error);
    (void)closedir(dir);
    return st;
}
