/* Reads and writes a TARGET that is a directory, through a descriptor that stays on its disk. */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "tools/larder/offsite/medium/backend.h"
#include "tools/larder/offsite/medium/tree.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/output.h"

#define WRITE_AND_WAIT                                                                             \
    (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER)

/* A file has at most about two windows of this size in the page cache. */
enum { WINDOW_SIZE = 16 * 1024 * 1024 };

struct directory {
    struct medium medium;
    struct buf path;
    int root;
    dev_t device;
    bool is_fuse;
};

struct directory_writer {
    struct medium_writer writer;
    int file;
    off_t started; /* The disk has been asked to write the bytes before this offset. */
};

struct directory_reader {
    struct medium_reader reader;
    struct buf name;
    int file;
    bool avoids_cache;
};

static struct directory *directory_of(struct medium *medium)
{
    return (struct directory *)medium;
}

static const char *advice_for(int error)
{
    switch (error) {
    case ENOSPC:
    case EDQUOT:
        return "Free some space there, or use a larger disk";
    case EACCES:
    case EPERM:
        return "Check its owner and permissions";
    case ENOTDIR:
    case ELOOP:
    case EISDIR:
        return "Move the file, folder or symbolic link that is in its way";
    case EFBIG:
        return "Use a file system that supports larger files than FAT does";
    default:
        return "Check that the disk is connected, mounted and healthy";
    }
}

/* Appends a sentence that names this process's user. A container's host knows only the ID. */
static void add_user(struct buf *advice)
{
    struct passwd entry, *user = NULL;
    char strings[1024];
    (void)getpwuid_r(geteuid(), &entry, strings, sizeof strings, &user);

    buf_addf(advice, ". The user with the ID %u", (unsigned)geteuid());
    if (user)
        buf_addf(advice, " (%s)", user->pw_name);
    buf_adds(advice, " needs access");
}

/* Prints that an action has failed with the present errno, and returns false. */
static bool fail(struct directory *directory, const char *action, const char *name)
{
    int error = errno;
    if (status_of_errno(error) == ST_NO_SPACE)
        directory->medium.is_full = true;

    SCOPED_BUF advice = {};
    buf_adds(&advice, advice_for(error));
    if (error == EACCES || error == EPERM)
        add_user(&advice);

    output_error("cannot %s %s%s%s: %s. %s", action, buf_text(&directory->path), *name ? "/" : "",
                 name, strerror(error), buf_text(&advice));
    return false;
}

static bool list_files(struct medium *medium, const char *folder, medium_listed *each, void *arg)
{
    SCOPED_BUF path = {};
    buf_adds(&path, folder);

    const struct tree_listing listing = {.skips = medium_skips_folder, .each = each, .arg = arg};
    if (!tree_list(directory_of(medium)->root, &path, &listing))
        return fail(directory_of(medium), "list", buf_text(&path));
    return true;
}

/* --- Writing --- */

static bool fail_to_write(const struct medium_writer *writer)
{
    return fail(directory_of(writer->medium), "write", writer->name.data);
}

static bool create_file(struct medium_writer *writer, enum medium_creation creation)
{
    struct directory_writer *own = (struct directory_writer *)writer;
    if (creation == MEDIUM_ATOMIC && !medium_choose_temporary(writer))
        return false;

    own->file = tree_create(directory_of(writer->medium)->root, medium_present_name(writer));
    return own->file < 0 ? fail_to_write(writer) : true;
}

/* Returns false only if the disk has failed, and not if the file system lacks this call. */
static bool sync_range(int file, off_t start, off_t len, unsigned flags)
{
    int result = sync_file_range(file, start, len, flags);
    return !result || errno == ENOSYS || errno == EINVAL || errno == EOPNOTSUPP;
}

/* Starts to write the newest window to the disk, and drops the earlier ones from the page cache. */
static bool write_behind(struct directory_writer *own, off_t end)
{
    off_t earlier = own->started;
    own->started = end;
    if (!sync_range(own->file, earlier, end - earlier, SYNC_FILE_RANGE_WRITE))
        return false;
    if (!earlier)
        return true;

    if (!sync_range(own->file, 0, earlier, WRITE_AND_WAIT))
        return false;
    (void)posix_fadvise(own->file, 0, earlier, POSIX_FADV_DONTNEED);
    return true;
}

static bool write_file(struct medium_writer *writer, const char *data, size_t len)
{
    struct directory_writer *own = (struct directory_writer *)writer;
    if (durable_write_all(own->file, data, len))
        return fail_to_write(writer);

    off_t end = (off_t)(writer->written + len);
    if (end - own->started >= WINDOW_SIZE && !write_behind(own, end))
        return fail_to_write(writer);
    return true;
}

static bool close_file(struct directory_writer *own)
{
    int result = own->file < 0 ? 0 : close(own->file);
    own->file = -1;
    return !result;
}

static bool publish_file(struct directory_writer *own)
{
    struct medium_writer *writer = &own->writer;
    const int root = directory_of(writer->medium)->root;
    if (fsync(own->file) || !close_file(own))
        return fail_to_write(writer);

    /* A failed flush must not delete a replacement, because the old file is gone. */
    int old = tree_open(root, writer->name.data);
    if (old >= 0)
        (void)close(old);
    else if (errno == ENOENT)
        medium_note_added(writer);

    if (!tree_rename(root, writer->temporary.data, writer->name.data))
        return fail_to_write(writer);
    return true;
}

static bool finish_file(struct medium_writer *writer)
{
    struct directory_writer *own = (struct directory_writer *)writer;
    if (writer->temporary.len)
        return publish_file(own);
    if (!close_file(own))
        return fail_to_write(writer);

    medium_note_added(writer);
    return true;
}

static void discard_file(struct medium_writer *writer)
{
    (void)close_file((struct directory_writer *)writer);
    (void)tree_unlink(directory_of(writer->medium)->root, medium_present_name(writer));
}

/* syncfs() does not reach a FUSE driver, which may also spread the files over several disks. */
static bool sync_each_file(struct directory *directory)
{
    FOR_EACH_NAME (name, &directory->medium.added) {
        int file = tree_open(directory->root, name);
        if (file < 0 && errno == ENOENT)
            continue;

        bool is_synced = file >= 0 && !fsync(file);
        if (!is_synced)
            fail(directory, "sync", name);
        if (file >= 0)
            (void)close(file);
        if (!is_synced)
            return false;
    }

    /* This covers deletions, if the driver can sync a directory. */
    if (fsync(directory->root) && errno != EINVAL && errno != ENOSYS)
        return fail(directory, "sync", "");
    return true;
}

static bool flush_files(struct medium *medium)
{
    struct directory *directory = directory_of(medium);
    if (syncfs(directory->root))
        return fail(directory, "write the copy to the disk of", "");
    return directory->is_fuse ? sync_each_file(directory) : true;
}

static bool remove_files(struct medium *medium, const struct buf *names)
{
    struct directory *directory = directory_of(medium);
    bool are_removed = true;
    FOR_EACH_NAME (name, names) {
        if (tree_unlink(directory->root, name))
            tree_remove_folders(directory->root, name);
        else if (are_removed)
            are_removed = fail(directory, "delete", name);
    }
    return are_removed;
}

/* --- Reading --- */

/* The kernel drops only the pages that it has written. */
static bool drop_from_cache(int file)
{
    if (!sync_range(file, 0, 0, WRITE_AND_WAIT))
        return false;
    (void)posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
    return true;
}

/* Reads the marker from the disk. A disk that was pulled fails for every file. */
static bool probe_disk(const struct directory *directory)
{
    int file = tree_open(directory->root, OFFSITE_MARKER);
    if (file < 0)
        return errno == ENOENT;

    char byte;
    bool responds = drop_from_cache(file) && read(file, &byte, 1) >= 0;
    (void)close(file);
    return responds;
}

/* Sets the reader's status from errno. */
static void fail_to_read(struct directory_reader *own)
{
    struct directory *directory = directory_of(own->reader.medium);
    const int error = errno;
    bool blames_file = error == EIO || error == EBADMSG || error == EUCLEAN;

    if (error == ENOENT) {
        own->reader.status = ST_NOT_FOUND;
    } else if (blames_file && probe_disk(directory)) {
        own->reader.status = ST_CORRUPT;
    } else {
        errno = error;
        fail(directory, "read", buf_text(&own->name));
        own->reader.status = ST_IO;
    }
}

static void begin_reading(struct medium_reader *reader, const char *name, bool avoids_cache)
{
    struct directory_reader *own = (struct directory_reader *)reader;
    buf_adds(&own->name, name);
    own->avoids_cache = avoids_cache;

    own->file = tree_open(directory_of(reader->medium)->root, name);
    if (own->file < 0 || (avoids_cache && !drop_from_cache(own->file)))
        fail_to_read(own);
}

static size_t read_file(struct medium_reader *reader, void *to, size_t max)
{
    struct directory_reader *own = (struct directory_reader *)reader;
    ssize_t len = TEMP_FAILURE_RETRY(read(own->file, to, max));
    if (len >= 0)
        return (size_t)len;

    fail_to_read(own);
    return 0;
}

static void end_reading(struct medium_reader *reader)
{
    struct directory_reader *own = (struct directory_reader *)reader;
    buf_free(&own->name);
    if (own->file < 0)
        return;

    if (own->avoids_cache)
        (void)posix_fadvise(own->file, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(own->file);
}

/* --- Opening --- */

static void close_directory(struct medium *medium)
{
    struct directory *directory = directory_of(medium);
    if (directory->root >= 0)
        (void)close(directory->root);
    buf_free(&directory->path);
}

static const struct backend backend = {
    .writer_size = sizeof(struct directory_writer),
    .reader_size = sizeof(struct directory_reader),
    .close = close_directory,
    .list = list_files,
    .create = create_file,
    .write = write_file,
    .finish = finish_file,
    .discard = discard_file,
    .flush = flush_files,
    .remove = remove_files,
    .read_begin = begin_reading,
    .read = read_file,
    .read_end = end_reading,
};

struct medium *medium_open_directory(const char *path)
{
    struct medium *medium = medium_new(&backend, sizeof(struct directory));
    struct directory *directory = directory_of(medium);
    buf_adds(&directory->path, path);
    directory->root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    struct stat facts;
    struct statfs file_system;
    if (directory->root < 0 || fstat(directory->root, &facts) ||
        fstatfs(directory->root, &file_system)) {
        fail(directory, "open", "");
        medium_close(medium);
        return NULL;
    }

    directory->device = facts.st_dev;
    directory->is_fuse = file_system.f_type == FUSE_SUPER_MAGIC;
    return medium;
}

dev_t medium_directory_device(struct medium *medium)
{
    return directory_of(medium)->device;
}
