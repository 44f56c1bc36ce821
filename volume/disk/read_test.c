/* Reads a block of a disk, and searches for a readable file if that fails; see read_test.h. */
#include "volume/disk/read_test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "volume/disk/disk.h"
#include "volume/disk/path.h"

enum {
    BLOCK = 4096, /* A multiple of the alignment that O_DIRECT needs on any disk. */
    /* A disk fails the test if at least FAILURES_MIN reads fail, and none succeeds. */
    FAILURES_MIN = 2,
    FAILURES_MAX = 8,
    /* The files of one directory tend to be neighbours on the disk, and can fail together. */
    FAILURES_PER_DIRECTORY = 3,
    ENTRIES_MAX = 10000,
    DEPTH_MAX = 4
};

/* ext4 and XFS return EUCLEAN for corrupt metadata. EBADMSG and EILSEQ report checksum errors. */
bool is_disk_error(int err)
{
    return err == EIO || err == EUCLEAN || err == EBADMSG || err == ENXIO || err == ENODEV ||
           err == EREMOTEIO || err == ESHUTDOWN || err == EILSEQ || err == ENOTRECOVERABLE;
}

/* Classifies a failed read. Besides the errors of is_disk_error(), direct I/O passes on the block
 * layer's own codes for a bad medium, a timeout and a broken link. */
static enum read_result result_of_error(int err)
{
    if (err == ENOENT)
        return READ_EMPTY;

    bool is_from_device = err == ENODATA || err == ETIMEDOUT || err == ENOLINK;
    return is_from_device || is_disk_error(err) ? READ_FAILED : READ_UNKNOWN;
}

/* Returns 0 or an errno. An empty file counts as missing. */
static int read_uncached(int dir_fd, const char *path, bool is_direct)
{
    alignas(BLOCK) char block[BLOCK];
    int fd = openat(dir_fd, path, O_RDONLY | O_CLOEXEC | (is_direct ? O_DIRECT : 0));
    if (fd < 0)
        return errno;

    int err = is_direct ? 0 : posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    ssize_t got = pread(fd, block, sizeof block, 0);
    if (got <= 0)
        err = got < 0 ? errno : ENOENT;
    (void)close(fd);
    return err;
}

static enum read_result read_first_block(int dir_fd, const char *path)
{
    int err = read_uncached(dir_fd, path, true);
    if (err == EINVAL) /* The file system has no direct I/O. */
        err = read_uncached(dir_fd, path, false);
    return err ? result_of_error(err) : READ_PASSED;
}

/* --- The search for another file --- */

struct search {
    int dir_fd;
    dev_t device;
    const char *bad_file; /* The identity file, which has been tried already. */
    struct buf path;      /* The current entry, and in the end the file that was read. */
    unsigned entries, failures;
    bool has_unread_entry; /* An entry has failed, or could not be tested. */
};

static enum read_result try_directory(struct search *search, unsigned depth);

/* Tests the file or directory at `search->path`. Returns READ_EMPTY for what would prove nothing,
 * such as another disk that is mounted here, or a file without blocks. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits the recursion. */
static enum read_result try_entry(struct search *search, unsigned depth)
{
    const char *path = buf_text(&search->path);
    struct stat info;
    if (strcmp(path, search->bad_file) == 0 || strstr(path, "/lost+found"))
        return READ_EMPTY;
    if (fstatat(search->dir_fd, path, &info, AT_SYMLINK_NOFOLLOW))
        return result_of_error(errno);
    if (info.st_dev != search->device)
        return READ_EMPTY;

    if (S_ISDIR(info.st_mode) && depth < DEPTH_MAX)
        return try_directory(search, depth + 1);
    if (S_ISREG(info.st_mode) && info.st_blocks)
        return read_first_block(search->dir_fd, path);
    return READ_EMPTY;
}

/* Returns READ_PASSED if a file below the directory was read, and READ_FAILED if the directory
 * itself cannot be read. It counts the failures of the directory's entries. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits the recursion. */
static enum read_result try_directory(struct search *search, unsigned depth)
{
    DIR *dir = disk_list(search->dir_fd, buf_text(&search->path), 0);
    if (!dir)
        return result_of_error(errno);

    size_t len = search->path.len;
    unsigned failures = 0;
    enum read_result result = READ_EMPTY;
    while (result != READ_PASSED && failures < FAILURES_PER_DIRECTORY &&
           search->failures < FAILURES_MAX && search->entries < ENTRIES_MAX) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry) {
            result = errno ? result_of_error(errno) : READ_EMPTY;
            break;
        }
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;

        search->entries++;
        buf_truncate(&search->path, len);
        buf_addf(&search->path, "/%s", entry->d_name);
        result = try_entry(search, depth);
        search->has_unread_entry |= result == READ_FAILED || result == READ_UNKNOWN;
        if (result == READ_FAILED) {
            failures++;
            search->failures++;
            result = READ_UNKNOWN; /* It has been counted, so the parent must not count it again. */
        }
    }
    (void)closedir(dir);
    return result;
}

/*
 * Searches below `directory` for a file that can be read, and stores its path in `substitute`.
 * `failures` is the number of reads that have failed already.
 */
static enum read_result find_substitute(int dir_fd, const char *directory, const char *bad_file,
                                        unsigned failures, struct buf *substitute)
{
    struct stat top;
    if (fstatat(dir_fd, directory, &top, 0))
        return result_of_error(errno);

    struct search search = {
        .dir_fd = dir_fd, .device = top.st_dev, .bad_file = bad_file, .failures = failures};
    buf_adds(&search.path, directory);
    enum read_result result = try_directory(&search, 0);
    if (result == READ_PASSED) {
        *substitute = search.path;
        return result;
    }

    buf_free(&search.path);
    if (search.failures >= FAILURES_MIN)
        return READ_FAILED;

    bool may_have_files = search.has_unread_entry || search.entries == ENTRIES_MAX;
    return result == READ_EMPTY && may_have_files ? READ_UNKNOWN : result;
}

enum read_result read_test_run(int dir_fd, const char *directory, struct buf *substitute)
{
    if (substitute->len && read_first_block(dir_fd, buf_text(substitute)) == READ_PASSED)
        return READ_PASSED;
    buf_free(substitute);

    char identity[PATH_SUBVOLUME_NAME + sizeof "/.larder/id"];
    (void)snprintf(identity, sizeof identity, "%s/.larder/id", directory);
    enum read_result result = read_first_block(dir_fd, identity);
    if (result == READ_PASSED)
        return result;
    if (result == READ_FAILED)
        return find_substitute(dir_fd, directory, identity, 1, substitute);

    /* A disk can have objects before it has an identity, so test one of those. It is not kept as a
     * substitute, because there is no bad sector to avoid. */
    SCOPED_BUF other = {};
    return find_substitute(dir_fd, directory, identity, 0, &other);
}
