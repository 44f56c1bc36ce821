/*
 * Writes, opens and removes the files that hold block checksums (checksum_file.h). These files can
 * be recreated, so this module makes its system calls directly, and uses disk.h only for syncs.
 */
#include "volume/objects/checksum_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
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

/* Opens the draft's temporary file for appending, and creates it at the first call. */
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
                   const struct buf *output, bool sync)
{
    int fd = open_draft(draft, sub, root);
    if (fd < 0)
        return false;

    bool written = durable_write_all(fd, output->data, output->len) == ST_OK;
    if (written && sync)
        written = subvolume_disk(sub)->sync(fd) == 0;
    bool closed = close(fd) == 0;
    return written && closed;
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

/* Syncs the directories of a checksum file, all of which may be new except for the disk's root. */
static bool sync_directories(const struct store_op *op, int root)
{
    const struct disk *disk = subvolume_disk(subvolumes_find(op->disks, op->subvolume));
    char path[FILE_PATH];
    bool synced = true;
    file_path(op, path);

    for (char *slash; synced && (slash = strrchr(path, '/'));) {
        *slash = '\0';
        int fd = openat(root, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0)
            return false;
        synced = disk->sync(fd) == 0;
        (void)close(fd);
    }
    return synced;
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
    if (!draft->durable)
        return true;
    return sync_directories(op, root);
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
    if (!draft->failed)
        root = draft->root ? *draft->root : store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    draft->failed = root < 0;
    if (draft->failed)
        return;

    bool is_saved = append(draft, sub, root, output, last && draft->durable);
    if (is_saved && last)
        is_saved = publish(draft, op, root);
    draft->failed = !is_saved;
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

void checksum_file_discard(struct checksum_draft *draft, const struct store_op *op)
{
    if (!draft->temp[0])
        return;

    struct subvolume *sub = NULL;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root >= 0) {
        if (unlinkat(root, draft->temp, 0))
            subvolume_remove_temp_later(sub, draft->temp);
        (void)subvolume_disk(sub)->close(root);
    } else if (sub) {
        subvolume_remove_temp_later(sub, draft->temp);
    }
    draft->temp[0] = '\0';
}

/* --- Reading --- */

static int open_path(int root, const char *path, int access)
{
    return openat(root, path, access | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

static int open_in(const struct store_op *op, int root, int access)
{
    char path[FILE_PATH];
    file_path(op, path);
    return open_path(root, path, access);
}

static int open_for_reading(const struct store_op *op)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return -1;

    int fd = open_in(op, root, O_RDONLY);
    (void)subvolume_disk(sub)->close(root);
    return fd;
}

/* Returns true if the file belongs to an object with this hash and size. An object that got its MD5
 * late has two trailers: one with the digest, and one with the MD5. Either may match. */
static bool has_trailer(int fd, const char *hash, uint64_t size)
{
    char expected[CHECKSUM_TRAILER_MAX], found[2 * CHECKSUM_TRAILER_MAX];
    size_t len = checksums_trailer(hash, size, expected);
    ssize_t got = pread(fd, found, 2 * len, (off_t)checksums_trailer_offset(size));
    return (got >= (ssize_t)len && memcmp(found, expected, len) == 0) ||
           (got == (ssize_t)(2 * len) && memcmp(found + len, expected, len) == 0);
}

/* Returns `fd` if it has the trailer. Otherwise closes it, and returns -1. */
static int keep_if_matching(int fd, const char *hash, uint64_t size)
{
    if (fd < 0 || has_trailer(fd, hash, size))
        return fd;
    (void)close(fd);
    return -1;
}

int checksum_file_open(const struct store_op *op, const char *hash, uint64_t size)
{
    return keep_if_matching(open_for_reading(op), hash, size);
}

int checksum_file_open_moved(int root, const char *path, const char *hash, uint64_t size)
{
    return keep_if_matching(open_path(root, path, O_RDONLY), hash, size);
}

int checksum_file_open_cached(const struct store_op *op)
{
    char path[FILE_PATH];
    file_path(op, path);
    return subvolume_open_cached(subvolumes_find(op->disks, op->subvolume), path,
                                 O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
}

/* --- Objects whose MD5 is pending --- */

void checksum_file_add_md5(const struct store_op *op, int root, const char *digest, const char *md5,
                           uint64_t size)
{
    char trailer[CHECKSUM_TRAILER_MAX];
    size_t len = checksums_trailer(md5, size, trailer);
    int fd = open_in(op, root, O_RDWR);
    if (fd < 0)
        return;

    if (has_trailer(fd, digest, size) && !has_trailer(fd, md5, size)) {
        ssize_t written = pwrite(fd, trailer, len, (off_t)(checksums_trailer_offset(size) + len));
        if (written == (ssize_t)len)
            (void)subvolume_disk(subvolumes_find(op->disks, op->subvolume))->sync(fd);
    }
    (void)close(fd);
}

/* The trailer is located from the end of the file, because the object may have lost its size. */
void checksum_file_read_pending(const struct store_op *op, char digest[BLOCK_DIGEST_HEX + 1])
{
    char text[CHECKSUM_PAGE] = "";
    struct stat file;
    int fd = open_for_reading(op);
    if (fd < 0)
        return;

    if (fstat(fd, &file) == 0) {
        off_t offset = file.st_size - file.st_size % CHECKSUM_PAGE;
        if (pread(fd, text, sizeof text - 1, offset) > 0)
            checksums_parse_pending(text, digest);
    }
    (void)close(fd);
}

/* --- Moving and removing --- */

void checksum_file_touch(const struct store_op *op, int root)
{
    char path[FILE_PATH];
    file_path(op, path);
    (void)utimensat(root, path, NULL, AT_SYMLINK_NOFOLLOW);
}

void checksum_file_move(const struct store_op *op, int root, const char *path)
{
    char from[FILE_PATH];
    file_path(op, from);
    int fd = open_path(root, from, O_RDONLY);
    if (fd < 0)
        return;

    (void)subvolume_disk(subvolumes_find(op->disks, op->subvolume))->sync(fd);
    (void)close(fd);
    (void)renameat(root, from, root, path);
}

void checksum_file_remove(const struct store_op *op, int root)
{
    char path[FILE_PATH];
    file_path(op, path);
    (void)unlinkat(root, path, 0);
}

/* Removes the old files of one subdirectory. Returns false if `proceed` has stopped the work. */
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
