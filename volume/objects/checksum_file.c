/*
 * Writes, opens and removes the files that hold block checksums (checksum_file.h). These files do
 * not have to be durable, so this module makes system calls directly and not through disk.h.
 */
#include "volume/objects/checksum_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksums.h"
#include "volume/objects/store.h"

#define DIRECTORY ".larder/checksums"

/* The first hex digit of a file's name selects one of 16 subdirectories. On ext4, a single
 * directory could not hold all the checksum files of a large disk. More than 16 subdirectories
 * would waste space in a small store. */
enum {
    SUBDIRECTORIES = 16,
    SUBDIRECTORY_LEN = sizeof DIRECTORY + 1,
    FILE_PATH = SUBDIRECTORY_LEN + 1 + CHECKSUM_NAME,
    SPILL_BYTES = 64 * 1024
};

static void file_path(const struct store_op *op, char path[FILE_PATH])
{
    char name[CHECKSUM_NAME];
    checksums_name(op->file, name);
    (void)snprintf(path, FILE_PATH, DIRECTORY "/%c/%s", name[0], name);
}

/* --- Writing --- */

static bool write_all(int fd, const struct buf *output)
{
    for (size_t done = 0; done < output->len;) {
        ssize_t n = write(fd, output->data + done, output->len - done);
        if (n <= 0 && (n == 0 || errno != EINTR))
            return false;
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static int open_draft(struct checksum_draft *draft, struct subvolume *sub, int root)
{
    const int flags = O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC;
    if (draft->temp[0])
        return openat(root, draft->temp, flags);
    subvolume_name_temp(sub, draft->temp);
    /* A disk that has never been written to lacks this directory. */
    (void)mkdirat(root, ".larder/tmp", 0755);
    return openat(root, draft->temp, flags | O_CREAT | O_EXCL, 0644);
}

static bool append(struct checksum_draft *draft, struct subvolume *sub, int root,
                   const struct buf *output)
{
    int fd = open_draft(draft, sub, root);
    if (fd < 0)
        return false;
    bool written = write_all(fd, output);
    return close(fd) == 0 && written;
}

static bool rename_into_place(int root, const char *temp, char *path)
{
    if (renameat(root, temp, root, path) == 0)
        return true;
    if (errno != ENOENT)
        return false;
    (void)mkdirat(root, DIRECTORY, 0755); /* If either mkdirat() fails, the rename fails too. */
    path[SUBDIRECTORY_LEN] = '\0';
    (void)mkdirat(root, path, 0755);
    path[SUBDIRECTORY_LEN] = '/';
    return renameat(root, temp, root, path) == 0;
}

/* Renames the draft to its final name, and removes it again if the object no longer exists. A
 * concurrent DELETE removes the object first and its checksum file second. Checking for the object
 * after the rename therefore guarantees that one of the two sides removes the checksum file. */
static bool publish(struct checksum_draft *draft, const struct store_op *op, int root)
{
    char path[FILE_PATH];
    struct stat object;
    file_path(op, path);
    if (!rename_into_place(root, draft->temp, path))
        return false;
    draft->temp[0] = '\0';
    if (fstatat(root, op->file, &object, AT_SYMLINK_NOFOLLOW) && errno == ENOENT)
        (void)unlinkat(root, path, 0);
    return true;
}

/* Appends `output` to the draft, and publishes the draft if `last` is set. Checksum files are tiny,
 * so they may be written even if the disk counts as full. store_enter() is therefore called with
 * SUBVOLUME_DELETE, which a full disk allows, and not with SUBVOLUME_WRITE. */
static void write_draft(struct checksum_draft *draft, const struct store_op *op,
                        const struct buf *output, bool last)
{
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    enum status st;
    int root = -1;
    if (!draft->failed && buf_ok(output))
        root = draft->root ? *draft->root : store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    draft->failed = root < 0;
    if (draft->failed)
        return;
    draft->failed = !append(draft, sub, root, output) || (last && !publish(draft, op, root));
    if (draft->failed)
        log_event(LOG_WARN, "checksums",
                  "request=%s subvolume=%u path=\"%s\" error=\"cannot save the block checksums in "
                  "%s: %s\" advice=\"check the disk; the next read computes them again\"",
                  op->request, op->subvolume, op->file, DIRECTORY, strerror(errno));
    if (!draft->root)
        (void)subvolume_disk(sub)->close(root);
}

void checksum_file_spill(struct checksum_draft *draft, const struct store_op *op,
                         struct buf *output)
{
    if (output->len < SPILL_BYTES)
        return;
    write_draft(draft, op, output, false);
    buf_clear(output);
}

bool checksum_file_commit(struct checksum_draft *draft, const struct store_op *op,
                          const struct buf *output)
{
    write_draft(draft, op, output, true);
    checksum_file_discard(draft, op);
    return !draft->failed;
}

/* If the temporary file cannot be removed here, the next start of the volume server removes it. */
void checksum_file_discard(struct checksum_draft *draft, const struct store_op *op)
{
    struct subvolume *sub;
    enum status st;
    int root = draft->temp[0] ? store_enter(op, SUBVOLUME_READ, &sub, &st) : -1;
    if (root >= 0) {
        (void)unlinkat(root, draft->temp, 0);
        (void)subvolume_disk(sub)->close(root);
    }
    draft->temp[0] = '\0';
}

/* --- Reading --- */

int checksum_file_open(const struct store_op *op, const char *md5, uint64_t size)
{
    char path[FILE_PATH], expected[CHECKSUM_TRAILER_MAX], found[CHECKSUM_TRAILER_MAX];
    struct subvolume *sub;
    enum status st;
    file_path(op, path);
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return -1;
    int fd = openat(root, path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    (void)subvolume_disk(sub)->close(root);
    if (fd < 0)
        return -1;
    size_t len = checksums_trailer(md5, size, expected);
    if (pread(fd, found, len, (off_t)checksums_trailer_offset(size)) == (ssize_t)len &&
        memcmp(found, expected, len) == 0)
        return fd;
    (void)close(fd);
    return -1;
}

/* --- Removing --- */

void checksum_file_remove(const struct store_op *op, int root)
{
    char path[FILE_PATH];
    file_path(op, path);
    (void)unlinkat(root, path, 0);
}

static bool remove_older_in(DIR *dir, uint64_t before_ms, bool (*proceed)(void *arg), void *arg)
{
    for (const struct dirent *entry; (entry = readdir(dir));) {
        struct stat file;
        if (!proceed(arg))
            return false;
        if (fstatat(dirfd(dir), entry->d_name, &file, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(file.st_mode) && file.st_mtime < (time_t)(before_ms / 1000))
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
    }
    return true;
}

void checksum_files_remove_older(const struct store_op *op, uint64_t before_ms,
                                 bool (*proceed)(void *arg), void *arg)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;
    bool proceeds = true;
    for (unsigned i = 0; i < SUBDIRECTORIES && proceeds; i++) {
        char path[FILE_PATH];
        (void)snprintf(path, sizeof path, DIRECTORY "/%x", i);
        DIR *dir = disk_list(root, path, O_NOFOLLOW);
        if (!dir)
            continue;
        proceeds = remove_older_in(dir, before_ms, proceed, arg);
        (void)closedir(dir);
    }
    (void)subvolume_disk(sub)->close(root);
}
