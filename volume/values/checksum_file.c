#include "volume/values/checksum_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolumes.h"
#include "volume/values/checksums.h"
#include "volume/values/store.h"

#define DIRECTORY ".larder/checksums"

/* The first digit of a file's name selects one of 16 subdirectories. A single directory could not
 * hold the files of a large ext4 disk, and more would waste space in a small store. */
enum {
    SUBDIRECTORIES = 16,
    SUBDIRECTORY_LEN = sizeof DIRECTORY + 1,
    FILE_PATH = SUBDIRECTORY_LEN + 1 + CHECKSUM_NAME,
    SPILL_BYTES = 64 * 1024
};

static void file_path(const struct store_at *at, char path[FILE_PATH])
{
    char name[CHECKSUM_NAME];
    checksums_name(at->file, name);
    (void)snprintf(path, FILE_PATH, DIRECTORY "/%c/%s", name[0], name);
}

/* --- Writing --- */

static bool write_all(const struct disk *disk, int fd, const struct buf *output)
{
    for (size_t done = 0; done < output->len;) {
        ssize_t n = disk->write(fd, output->data + done, output->len - done);
        if (n <= 0 && (n == 0 || errno != EINTR))
            return false;
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool append(struct checksum_draft *draft, struct subvolume *sub, int root,
                   const struct buf *output)
{
    const struct disk *disk = subvolume_disk(sub);
    int fd = draft->temp[0] ? disk->open(root, draft->temp, O_WRONLY | O_APPEND | O_NOFOLLOW, 0)
                            : subvolume_make_temp(sub, root, draft->temp);
    if (fd < 0)
        return false;
    bool written = write_all(disk, fd, output);
    return disk->close(fd) == 0 && written;
}

static bool rename_into_place(const struct disk *disk, int root, const char *temp, char *path)
{
    if (disk->rename(root, temp, root, path) == 0)
        return true;
    if (errno != ENOENT)
        return false;
    (void)disk->mkdir(root, DIRECTORY, 0755); /* if either fails, so does the rename */
    path[SUBDIRECTORY_LEN] = '\0';
    (void)disk->mkdir(root, path, 0755);
    path[SUBDIRECTORY_LEN] = '/';
    return disk->rename(root, temp, root, path) == 0;
}

/* A concurrent DELETE removes the object first and its checksum file second. Looking for the object
 * after the rename therefore guarantees that one of the two sides removes the file. */
static bool publish(struct checksum_draft *draft, const struct store_at *at,
                    const struct disk *disk, int root)
{
    char path[FILE_PATH];
    struct stat object;
    file_path(at, path);
    if (!rename_into_place(disk, root, draft->temp, path))
        return false;
    draft->temp[0] = '\0';
    if (disk->stat_at(root, at->file, &object) && errno == ENOENT)
        (void)disk->unlink(root, path);
    return true;
}

/* The files are tiny, so they may use the reserve of a full disk, as deletions do. */
static void write_draft(struct checksum_draft *draft, const struct store_at *at,
                        const struct buf *output, bool last)
{
    struct subvolume *sub;
    enum status st;
    int root = draft->failed || !buf_ok(output) ? -1 : store_enter(at, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0) {
        draft->failed = true;
        return;
    }
    const struct disk *disk = subvolume_disk(sub);
    draft->failed = !append(draft, sub, root, output) || (last && !publish(draft, at, disk, root));
    if (draft->failed)
        log_event(LOG_WARN, "checksums",
                  "request=%s subvolume=%u path=\"%s\" error=\"cannot save the block checksums in "
                  "%s: %s\" advice=\"check the disk; the next read computes them again\"",
                  at->request, at->subvolume, at->file, DIRECTORY, strerror(errno));
    (void)disk->close(root);
}

void checksum_file_spill(struct checksum_draft *draft, const struct store_at *at,
                         struct buf *output)
{
    if (output->len < SPILL_BYTES)
        return;
    write_draft(draft, at, output, false);
    buf_clear(output);
}

bool checksum_file_commit(struct checksum_draft *draft, const struct store_at *at,
                          const struct buf *output)
{
    write_draft(draft, at, output, true);
    checksum_file_discard(draft, at);
    return !draft->failed;
}

/* If this fails, the next start of the volume server removes the file. */
void checksum_file_discard(struct checksum_draft *draft, const struct store_at *at)
{
    struct subvolume *sub;
    enum status st;
    int root = draft->temp[0] ? store_enter(at, SUBVOLUME_READ, &sub, &st) : -1;
    if (root >= 0) {
        (void)subvolume_disk(sub)->unlink(root, draft->temp);
        (void)subvolume_disk(sub)->close(root);
    }
    draft->temp[0] = '\0';
}

/* --- Reading --- */

/* The quick way does not check the disk's identity. It need not, because the trailer identifies the
 * content that the checksums belong to. */
static int open_file(const struct store_at *at, struct subvolume *sub)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY;
    char path[FILE_PATH];
    enum status st;
    file_path(at, path);
    int fd = subvolume_open_now(sub, path, flags);
    int root = fd < 0 ? subvolume_enter(sub, SUBVOLUME_READ, at->request, &st) : -1;
    if (root >= 0) {
        fd = subvolume_disk(sub)->open(root, path, flags, 0);
        (void)subvolume_disk(sub)->close(root);
    }
    return fd;
}

int checksum_file_open(const struct store_at *at, const char *md5, uint64_t size)
{
    char expected[CHECKSUM_TRAILER_MAX], found[CHECKSUM_TRAILER_MAX];
    struct subvolume *sub = subvolumes_find(at->all, at->subvolume);
    int fd = sub ? open_file(at, sub) : -1;
    if (fd < 0)
        return -1;
    const struct disk *disk = subvolume_disk(sub);
    size_t len = checksums_trailer(md5, size, expected);
    if (disk->read(fd, found, len, checksums_trailer_offset(size)) == (ssize_t)len &&
        memcmp(found, expected, len) == 0)
        return fd;
    (void)disk->close(fd);
    return -1;
}

/* --- Removing --- */

void checksum_file_remove(const struct store_at *at, int root)
{
    char path[FILE_PATH];
    file_path(at, path);
    (void)subvolume_disk(subvolumes_find(at->all, at->subvolume))->unlink(root, path);
}

static bool remove_older_in(DIR *dir, const struct disk *disk, uint64_t before_ms,
                            bool (*proceed)(void *arg), void *arg)
{
    for (const struct dirent *entry; (entry = readdir(dir));) {
        struct stat file;
        if (!proceed(arg))
            return false;
        if (disk->stat_at(dirfd(dir), entry->d_name, &file) == 0 && S_ISREG(file.st_mode) &&
            file.st_mtime < (time_t)(before_ms / 1000))
            (void)disk->unlink(dirfd(dir), entry->d_name);
    }
    return true;
}

void checksum_files_remove_older(const struct store_at *at, uint64_t before_ms,
                                 bool (*proceed)(void *arg), void *arg)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(at, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;
    bool proceeds = true;
    for (unsigned i = 0; i < SUBDIRECTORIES && proceeds; i++) {
        char path[FILE_PATH];
        (void)snprintf(path, sizeof path, DIRECTORY "/%x", i);
        DIR *dir = disk_list(root, path, O_NOFOLLOW);
        if (!dir)
            continue;
        proceeds = remove_older_in(dir, subvolume_disk(sub), before_ms, proceed, arg);
        (void)closedir(dir);
    }
    (void)subvolume_disk(sub)->close(root);
}
