/*
 * Identities are small files: `.larder/id` on the disk, and `DIR/.larder/subvolumes/svXX` for what
 * must be there. Only a disk and a record that agree are the disk that it was; the table in
 * larder-volume(8) ('Disks') has all four cases. Nothing is kept in memory here: the caller
 * (subvolume.c) sees to it that one thread at a time looks at a subvolume.
 */
#include "volume/disk/identity.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "volume/disk/disk.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"

enum status identity_read(int dir_fd, const char *file, char id[IDENTITY_SIZE + 1])
{
    struct buf text = BUF_INIT;
    enum status st = durable_read(dir_fd, file, &text);
    size_t len = strspn(buf_text(&text), "0123456789abcdef");
    if (!st && (len != IDENTITY_SIZE || strspn(buf_text(&text) + len, "\r\n ") + len != text.len))
        st = ST_CORRUPT;
    if (!st) {
        memcpy(id, text.data, IDENTITY_SIZE);
        id[IDENTITY_SIZE] = '\0';
    }
    buf_free(&text);
    return st;
}

/* With a newline, for people with `cat`; identity_read() takes it without, too. */
static enum status write_id(int dir_fd, const char *file, const char *id)
{
    char line[IDENTITY_SIZE + 1];
    memcpy(line, id, IDENTITY_SIZE);
    line[IDENTITY_SIZE] = '\n';
    return durable_write(dir_fd, file, line, sizeof line);
}

/* True where DIR knows this identity under another name: a copied disk, or one mounted twice. Two
 * subvolumes on one disk would each believe that they keep a copy of their own. What cannot be read
 * does not count: adopting goes on only for want of a reason against it. Nor does what is no
 * record: a process that was killed while it wrote one has left its temp file, with this very
 * identity. */
bool identity_is_recorded(const struct subvolume_home *home, const char *name, const char *id)
{
    bool found = false;
    DIR *dir = disk_list(home->records_fd, ".", 0);
    const struct dirent *entry;
    while (dir && !found && (entry = readdir(dir))) {
        char other[IDENTITY_SIZE + 1];
        found =
            path_subvolume(entry->d_name, strlen(entry->d_name)) != 0 &&
            strcmp(entry->d_name, name) != 0 &&
            (!id || (!identity_read(home->records_fd, entry->d_name, other) && !strcmp(other, id)));
    }
    if (dir)
        (void)closedir(dir);
    return found;
}

/* A disk that bears an identity which DIR does not know: it came from elsewhere, or DIR is new.
 * With the record written, it must be there from now on; without, it is not used: it could not be
 * told from another the next time. */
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

/* An identity that is damaged, or may not be read, counts as a wrong one: nothing is written to a
 * disk that cannot be told. Rights say nothing of the disk, and are looked at again by every look;
 * an I/O error is remembered against it. */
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
        return st == ST_IO && !denied ? IDENTITY_UNREADABLE : IDENTITY_WRONG;
    }
    if (!strcmp(id, expected))
        return IDENTITY_RIGHT;
    if (expected[0] == '\0')
        return adopt(home, name, id, level) ? IDENTITY_RIGHT : IDENTITY_WRONG;
    log_event(level, "subvolume",
              "subvolume=\"%s\" expected=%s found=\"%s\" error=\"the disk is not mounted, or is "
              "the wrong one\" "
              "advice=\"mount the right disk; to use this one instead, stop the volume and delete "
              "%s/.larder/"
              "subvolumes/%s\"",
              name, expected, id, home->dir, name);
    return IDENTITY_WRONG;
}

enum status identity_claim(int fd, const struct subvolume_home *home, const char *name,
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
