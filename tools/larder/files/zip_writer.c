/* Writes the records of a ZIP archive. The section numbers refer to PKWARE's APPNOTE.TXT. */
#include "tools/larder/files/zip_writer.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/format/zip_stream.h"

enum {
    PIECE_SIZE = 256 * 1024,        /* The output is sent once this much has been collected. */
    DIRECTORY_MEMORY = 1024 * 1024, /* A larger central directory goes to a temporary file. */
    VERSION_PLAIN = 20,
    VERSION_ZIP64 = 45,
    MADE_BY = 3 << 8 | VERSION_ZIP64, /* The attributes are those of Unix. */
    FLAGS = 1 << 3 | 1 << 11,         /* The checksum follows the data, and the name is UTF-8. */
    EXTRA_HEADER = 4,                 /* The size of an extra field's ID and length. */
    TIME_EXTRA = 5                    /* The size of the data in the extra field for the time. */
};

/* --- Names --- */

/* Appends one component of a name, with '_' for each unsafe character. If the component has changed
 * or is taken, it gets the checksum of the original as a prefix.
 *
 * Windows ignores final dots and spaces, separates folders with '\', and takes "C:" for a drive.
 * unzip drops control characters, which could leave "..". */
static void add_safe_component(struct buf *out, const char *text, size_t len, bool is_taken)
{
    SCOPED_BUF safe = {};
    bool has_only_dots = strspn(text, ". ") == len, is_changed = has_only_dots;
    for (size_t at = 0, step; at < len; at += step) {
        step = text_utf8(text + at, len - at);
        bool is_unsafe = has_only_dots || !step || iscntrl((unsigned char)text[at]) ||
                         text[at] == '\\' || (at == 1 && text[at] == ':');
        if (is_unsafe) {
            buf_addc(&safe, '_');
            is_changed = true;
            step = 1;
        } else {
            buf_add(&safe, text + at, step);
        }
    }

    if (is_changed || is_taken)
        buf_addf(out, "%08" PRIx32 "~", zip_crc32_update(0, text, len));
    buf_adds(out, buf_text(&safe));
}

void zip_add_safe_name(struct buf *out, const char *path, bool is_empty, bool is_taken)
{
    do {
        size_t len = strcspn(path, "/");
        add_safe_component(out, path, len, is_taken && !path[len]);
        if (!path[len])
            return;
        buf_addc(out, '/');
        path += len + 1;
    } while (*path || !is_empty);
}

/* --- Records --- */

/* Appends a little-endian number. A number that does not fit becomes all ones, which refers the
 * reader to a ZIP64 record. */
static void put(struct buf *out, unsigned bytes, uint64_t number)
{
    if (bytes < 8 && number >> 8 * bytes)
        number = UINT64_MAX;
    for (unsigned i = 0; i < bytes; i++)
        buf_addc(out, (char)(number >> 8 * i));
}

static bool is_zip64(const struct zip_entry *entry)
{
    return entry->size >= UINT32_MAX || entry->offset >= UINT32_MAX;
}

/* Returns the time in the format of MS-DOS, which covers the years 1980 to 2107. */
static uint32_t dos_time(time_t time)
{
    struct tm tm;
    if (!localtime_r(&time, &tm) || tm.tm_year < 80 || tm.tm_year > 207)
        tm = (struct tm){.tm_year = 80, .tm_mday = 1};
    return (uint32_t)(tm.tm_year - 80) << 25 |
           (uint32_t)((tm.tm_mon + 1) << 21 | tm.tm_mday << 16 | tm.tm_hour << 11 | tm.tm_min << 5 |
                      tm.tm_sec / 2);
}

/* Appends the current entry's local header (4.3.7) or its central header (4.3.12). */
static void put_header(struct buf *out, const struct zip_writer *zip, bool is_central)
{
    const struct zip_entry *entry = &zip->entry;
    bool needs_zip64 = is_zip64(entry);
    unsigned zip64_len = is_central ? 24 : 16;

    buf_adds(out, is_central ? "PK\1\2" : "PK\3\4");
    if (is_central)
        put(out, 2, MADE_BY);
    put(out, 2, needs_zip64 ? VERSION_ZIP64 : VERSION_PLAIN);
    put(out, 2, FLAGS);
    put(out, 2, 0); /* No compression. */
    put(out, 4, dos_time(entry->modified));
    put(out, 4, entry->crc);
    put(out, 4, needs_zip64 ? UINT32_MAX : entry->size);
    put(out, 4, needs_zip64 ? UINT32_MAX : entry->size);
    put(out, 2, zip->name.len);
    put(out, 2, (needs_zip64 ? EXTRA_HEADER + zip64_len : 0) + EXTRA_HEADER + TIME_EXTRA);

    if (is_central) {
        put(out, 8, 0); /* No comment, disk number, or attributes other than the mode. */
        put(out, 2, zip->name.data[zip->name.len - 1] == '/' ? S_IFDIR | 0755 : S_IFREG | 0644);
        put(out, 4, needs_zip64 ? UINT32_MAX : entry->offset);
    }

    buf_add(out, zip->name.data, zip->name.len);
    if (needs_zip64) { /* 4.5.3 */
        put(out, 2, 1);
        put(out, 2, zip64_len);
        put(out, 8, entry->size);
        put(out, 8, entry->size);
        if (is_central)
            put(out, 8, entry->offset);
    }

    buf_adds(out, "UT"); /* Info-ZIP's field for the modification time in UTC. */
    put(out, 2, TIME_EXTRA);
    put(out, 1, 1);
    put(out, 4, (uint64_t)entry->modified);
}

/* Appends the records that follow a central directory from `start` to `end` (4.3.14 to 4.3.16). */
static void put_end(struct buf *out, uint64_t count, uint64_t start, uint64_t end)
{
    if (count >= UINT16_MAX || end >= UINT32_MAX) {
        buf_adds(out, "PK\6\6");
        put(out, 8, 44); /* The length of the rest of this record. */
        put(out, 2, MADE_BY);
        put(out, 2, VERSION_ZIP64);
        put(out, 8, 0); /* All disk numbers are 0. */
        put(out, 8, count);
        put(out, 8, count);
        put(out, 8, end - start);
        put(out, 8, start);

        buf_adds(out, "PK\6\7");
        put(out, 4, 0);
        put(out, 8, end);
        put(out, 4, 1); /* The number of disks. */
    }

    buf_adds(out, "PK\5\6");
    put(out, 4, 0);
    put(out, 2, count);
    put(out, 2, count);
    put(out, 4, end - start);
    put(out, 4, start);
    put(out, 2, 0); /* No comment. */
}

/* --- Output --- */

static uint64_t position(const struct zip_writer *zip)
{
    return zip->sent + zip->unsent.len;
}

/* Sends the unsent bytes if there are at least `least` of them. */
static bool flush(struct zip_writer *zip, size_t least)
{
    if (zip->unsent.len < least)
        return true;

    bool is_sent = zip->send(zip->arg, zip->unsent.data, zip->unsent.len);
    zip->sent += zip->unsent.len;
    buf_clear(&zip->unsent);
    return is_sent;
}

/* Creates a file without a name. /tmp comes last, because it often takes memory. */
static FILE *open_temporary(void)
{
    const char *const directories[] = {getenv("TMPDIR"), "/var/tmp", "/tmp"};
    for (size_t i = 0; i < countof(directories); i++) {
        if (!directories[i])
            continue;
        int fd = open(directories[i], O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
        if (fd < 0)
            continue;

        FILE *file = fdopen(fd, "w+");
        if (file)
            return file;
        (void)close(fd);
    }
    return tmpfile(); /* This also works on a file system without O_TMPFILE. */
}

static bool fail_temporary(struct zip_writer *zip)
{
    buf_addf(&zip->why,
             "cannot keep its table of contents in a temporary file: %s. Set TMPDIR to a writable "
             "directory with free space",
             strerror(errno));
    return false;
}

static bool spill_directory(struct zip_writer *zip)
{
    if (!zip->spilled)
        zip->spilled = open_temporary();
    if (!zip->spilled || fwrite(zip->directory.data, zip->directory.len, 1, zip->spilled) != 1)
        return fail_temporary(zip);
    buf_clear(&zip->directory);
    return true;
}

static bool send_spilled(struct zip_writer *zip)
{
    char block[BUFSIZ];
    if (fseek(zip->spilled, 0, SEEK_SET))
        return fail_temporary(zip);

    while (!feof(zip->spilled)) {
        size_t len = fread(block, 1, sizeof block, zip->spilled);
        if (ferror(zip->spilled))
            return fail_temporary(zip);
        buf_add(&zip->unsent, block, len);
        if (!flush(zip, PIECE_SIZE))
            return false;
    }
    return true;
}

/* --- The archive --- */

void zip_writer_begin(struct zip_writer *zip, const char *path, bool is_taken, uint64_t size,
                      time_t modified)
{
    zip->entry = (struct zip_entry){.offset = position(zip), .size = size, .modified = modified};
    buf_clear(&zip->name);
    zip_add_safe_name(&zip->name, path, !size, is_taken);
    put_header(&zip->unsent, zip, false);
}

bool zip_writer_add(struct zip_writer *zip, const char *data, size_t len)
{
    zip->entry.crc = zip_crc32_update(zip->entry.crc, data, len);
    zip->entry.written += len;
    buf_add(&zip->unsent, data, len);
    return flush(zip, PIECE_SIZE);
}

bool zip_writer_end(struct zip_writer *zip)
{
    const struct zip_entry *entry = &zip->entry;
    unsigned size_bytes = is_zip64(entry) ? 8 : 4;
    if (entry->written != entry->size) {
        buf_addf(&zip->why, "an entry has %" PRIu64 " bytes instead of %" PRIu64, entry->written,
                 entry->size);
        return false;
    }

    buf_adds(&zip->unsent, "PK\7\10"); /* The data descriptor (4.3.9). */
    put(&zip->unsent, 4, entry->crc);
    put(&zip->unsent, size_bytes, entry->size);
    put(&zip->unsent, size_bytes, entry->size);

    put_header(&zip->directory, zip, true);
    zip->count++;

    if (!flush(zip, PIECE_SIZE))
        return false;
    if (zip->directory.len < DIRECTORY_MEMORY)
        return true;
    return spill_directory(zip);
}

bool zip_writer_finish(struct zip_writer *zip)
{
    uint64_t start = position(zip);
    if (zip->spilled && !send_spilled(zip))
        return false;

    buf_add(&zip->unsent, buf_text(&zip->directory), zip->directory.len);
    put_end(&zip->unsent, zip->count, start, position(zip));
    return flush(zip, 0);
}

/* Pads the output with zeros. A reader searches the last 64 KiB for an end record, and could
 * otherwise find that of an entry that is itself a ZIP file. */
void zip_writer_abandon(struct zip_writer *zip)
{
    static const char zeros[4096];
    if (!zip->sent)
        return;

    for (size_t len = 0; len < PIECE_SIZE; len += sizeof zeros)
        if (!zip->send(zip->arg, zeros, sizeof zeros))
            return;
}

void zip_writer_free(struct zip_writer *zip)
{
    if (zip->spilled)
        (void)fclose(zip->spilled);
    buf_free(&zip->why);
    buf_free(&zip->unsent);
    buf_free(&zip->name);
    buf_free(&zip->directory);
}
