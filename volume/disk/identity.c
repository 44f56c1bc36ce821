/*
 * Reads, compares and assigns the identities of disks.
 *
 * A disk stores its identity in `.larder/id`. The volume records the expected identity in
 * `DIR/.larder/subvolumes/svXX`, and uses the disk only if the two agree. If the volume has
 * recorded nothing, it adopts the disk's identity, unless another subvolume has the same. If the
 * disk has none either, it is served as an ordinary directory, such as one from minikeyvalue.
 *
 * This file keeps no state. Its callers (subvolume_state.h) ensure that only one thread at a time
 * checks a subvolume.
 */
#include "volume/disk/identity.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/format/format_marks.h"
#include "volume/disk/disk.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"

static enum status read_id(int dir_fd, const char *file, char id[IDENTITY_SIZE + 1],
                           unsigned *marks)
{
    SCOPED_BUF text = {};
    enum status st = durable_read(dir_fd, file, &text);

    /* The file holds the identity in hexadecimal, then any format marks, and then only white
     * space. */
    size_t len = strspn(buf_text(&text), "0123456789abcdef");
    const char *rest = buf_text(&text) + len;
    *marks = format_marks_read(&rest, '\n');
    size_t end = (size_t)(rest - buf_text(&text));
    if (!st && (len != IDENTITY_SIZE || strspn(buf_text(&text) + end, "\r\n ") + end != text.len))
        st = ST_CORRUPT;

    if (!st) {
        memcpy(id, text.data, IDENTITY_SIZE);
        id[IDENTITY_SIZE] = '\0';
    }
    return st;
}

enum status identity_read(int dir_fd, const char *file, char id[IDENTITY_SIZE + 1])
{
    unsigned marks;
    return read_id(dir_fd, file, id, &marks);
}

unsigned identity_marks(int fd)
{
    char id[IDENTITY_SIZE + 1];
    unsigned marks;
    return read_id(fd, ".larder/id", id, &marks) ? 0 : marks;
}

enum status identity_add_marks(int fd, unsigned marks)
{
    char id[IDENTITY_SIZE + 1] = "", lines[FORMAT_MARKS_TEXT], text[sizeof id + sizeof lines];
    unsigned present;
    int meta = openat(fd, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (meta < 0)
        return status_of_errno(errno);

    enum status st = read_id(meta, "id", id, &present);
    (void)snprintf(text, sizeof text, "%s%s\n", id,
                   format_marks_text(present | marks, '\n', lines));
    if (!st)
        st = durable_write(meta, "id", text, strlen(text));

    (void)close(meta);
    return st;
}

/* Writes the identity with a newline, for the benefit of `cat`. identity_read() does not require
 * the newline. */
static enum status write_id(int dir_fd, const char *file, const char *id)
{
    char line[IDENTITY_SIZE + 1];
    memcpy(line, id, IDENTITY_SIZE);
    line[IDENTITY_SIZE] = '\n';
    return durable_write(dir_fd, file, line, sizeof line);
}

/*
 * Searches the records of the other subvolumes. If `id` is not NULL, a record that cannot be read
 * does not match.
 *
 * Files that are not named after a subvolume are skipped. A process that is killed while writing a
 * record leaves a temporary file, which would otherwise look like the record of a second subvolume
 * with the same identity.
 */
bool identity_is_recorded(const struct subvolume_home *home, const char *name, const char *id)
{
    DIR *dir = disk_list(home->records_fd, ".", 0);
    if (!dir)
        return false;

    bool found = false;
    const struct dirent *entry;
    while (!found && (entry = readdir(dir))) {
        bool is_record = path_subvolume(entry->d_name, strlen(entry->d_name)) != 0;
        if (!is_record || strcmp(entry->d_name, name) == 0)
            continue;

        char other[IDENTITY_SIZE + 1];
        if (!id)
            found = true;
        else if (identity_read(home->records_fd, entry->d_name, other) == ST_OK)
            found = strcmp(other, id) == 0;
    }
    (void)closedir(dir);
    return found;
}

/* Records the identity of a disk that DIR has no record for, because the disk came from elsewhere
 * or DIR is new. Returns false if the disk must not be used, which has two possible causes:
 * - Another subvolume has the same identity, so the disk is a copy or is mounted twice.
 * - The record cannot be written, so the disk could not be recognized later. */
static bool adopt(const struct subvolume_home *home, const char *name, const char *id,
                  enum log_level level)
{
    if (identity_is_recorded(home, name, id)) {
        log_event(level, "subvolume",
                  "subvolume=\"%s\" id=%s error=\"another subvolume has this identity\" "
                  "advice=\"the disk is mounted twice, or is a copy; unmount one of them\"",
                  name, id);
        return false;
    }

    enum status st = write_id(home->records_fd, name, id);
    log_event(st ? level : LOG_INFO, "subvolume",
              "subvolume=\"%s\" id=%s doing=\"record the identity\" result=\"%s\"", name, id,
              status_text(st));
    return st == ST_OK;
}

/*
 * If .larder/id is corrupt, or the process lacks permission to read it, the result is
 * IDENTITY_MISMATCH. Nothing is then written to the disk, and the next check tries again.
 *
 * Only a real I/O error gives IDENTITY_UNREADABLE, because that result marks the disk as failed.
 * Wrong permissions also cause ST_IO, but they are not a fault of the disk.
 */
enum identity_result identity_check(int fd, const struct subvolume_home *home, const char *name,
                                    const char *expected, enum log_level level,
                                    char id[IDENTITY_SIZE + 1])
{
    id[0] = '\0';
    errno = 0;
    enum status st = identity_read(fd, ".larder/id", id);

    bool denied = st == ST_IO && (errno == EACCES || errno == EPERM);
    if (st == ST_BUSY || st == ST_NO_MEMORY)
        return IDENTITY_UNKNOWN;
    if (st && st != ST_NOT_FOUND) {
        log_event(level, "subvolume", "subvolume=\"%s\" doing=\"read .larder/id\" error=\"%s\"",
                  name, denied ? "permission denied; check its owner and mode" : status_text(st));
        return st == ST_IO && !denied ? IDENTITY_UNREADABLE : IDENTITY_MISMATCH;
    }

    if (!strcmp(id, expected))
        return IDENTITY_MATCH;
    if (expected[0] == '\0')
        return adopt(home, name, id, level) ? IDENTITY_MATCH : IDENTITY_MISMATCH;

    log_event(level, "subvolume",
              "subvolume=\"%s\" expected=%s found=\"%s\" error=\"the disk is not mounted, or is "
              "the wrong one\" "
              "advice=\"mount the right disk; to use this one instead, stop the volume and delete "
              "%s/.larder/"
              "subvolumes/%s\"",
              name, expected, id, home->dir, name);
    return IDENTITY_MISMATCH;
}

enum status identity_assign(int fd, const struct subvolume_home *home, const char *name,
                            char id[IDENTITY_SIZE + 1])
{
    enum status st = durable_new_identity(id);
    if (!st)
        st = durable_mkdir(fd, ".larder");
    if (st)
        return st;

    int meta = openat(fd, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (meta < 0)
        return status_of_errno(errno);

    st = durable_mkdir(meta, "tmp");
    if (!st)
        st = write_id(meta, "id", id);
    if (!st && name[0])
        st = write_id(home->records_fd, name, id);
    (void)close(meta);
    return st;
}
