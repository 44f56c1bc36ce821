/*
 * Asks the kernel for a read lease, which it refuses while the file is open for writing. If this
 * process may not have a lease, inotify decides: a file is being written from an IN_MODIFY until
 * the next IN_CLOSE_WRITE.
 */
#include "common/base/files/file_writers.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/files/durable.h"
#include "common/base/lock.h"

enum { TRACKED_MAX = 8, READS_MAX = 256 };

/* The events of one inotify watch that concern one name. */
struct source {
    int watch;               /* The watch descriptor, or 0 if there is none. */
    char name[NAME_MAX + 1]; /* The file's name if a directory is watched, and otherwise "". */
    bool is_written;         /* The last event was a write, so the file is still open. */
};

/* Each file is watched both directly and through its directory. Only the directory reveals the
 * first writes to a new file. Only the file itself can be watched if its directory is unreadable,
 * or if it is mounted into a container. */
enum { OF_FILE, OF_DIRECTORY, SOURCES };

struct tracked {
    char path[PATH_MAX];
    struct source sources[SOURCES];
    struct stat aimed; /* The file at which the sources were last aimed. */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* Protects the variables below. */
static int inotify = -1;
static struct tracked tracked[TRACKED_MAX];
static size_t tracked_count;

/* --- inotify. The caller holds the lock. --- */

/* After an overflow, the IN_CLOSE_WRITE may be lost, so no file counts as being written. */
static void apply_event(const struct inotify_event *event)
{
    for (size_t i = 0; i < tracked_count; i++)
        for (size_t s = 0; s < SOURCES; s++) {
            struct source *source = &tracked[i].sources[s];
            bool concerns_source =
                event->wd == source->watch && !strcmp(event->len ? event->name : "", source->name);
            if (event->mask & IN_Q_OVERFLOW || concerns_source)
                source->is_written = event->mask & IN_MODIFY;
        }
}

static void read_events(void)
{
    alignas(struct inotify_event) char events[4096];
    for (int i = 0; i < READS_MAX; i++) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): it does not block. */
        ssize_t len = read(inotify, events, sizeof events);
        if (len <= 0)
            return;

        for (size_t at = 0; at < (size_t)len;) {
            const struct inotify_event *event = (const void *)(events + at);
            apply_event(event);
            at += sizeof *event + event->len;
        }
    }
}

static bool is_in_use(int watch)
{
    for (size_t i = 0; i < tracked_count; i++)
        if (tracked[i].sources[OF_FILE].watch == watch ||
            tracked[i].sources[OF_DIRECTORY].watch == watch)
            return true;
    return false;
}

/* Makes the source watch `path`, and forgets its state if that is another file than before. inotify
 * returns the same descriptor for as long as `path` names the same file. */
static void aim(struct source *source, const char *path, const char *name)
{
    int old = source->watch;
    int watch = inotify_add_watch(
        inotify, path, IN_MODIFY | IN_CLOSE_WRITE | IN_MOVE | IN_DELETE | IN_EXCL_UNLINK);
    if (watch == old && strcmp(source->name, name) == 0)
        return;

    *source = (struct source){.watch = watch < 0 ? 0 : watch};
    (void)snprintf(source->name, sizeof source->name, "%s", name);
    if (old && !is_in_use(old))
        (void)inotify_rm_watch(inotify, old);
}

/* Updates `aimed`. Returns whether the path leads to another file than last time, or to a file that
 * may have been moved. */
static bool update_stat(struct tracked *file)
{
    const struct stat old = file->aimed, *now = &file->aimed;
    if (stat(file->path, &file->aimed))
        return true;

    return now->st_dev != old.st_dev || now->st_ino != old.st_ino ||
           now->st_ctim.tv_sec != old.st_ctim.tv_sec || now->st_ctim.tv_nsec != old.st_ctim.tv_nsec;
}

/* Aims the sources at the file that the path names now, and applies the pending events. While the
 * file is missing, its former directory stays watched. */
static void update(struct tracked *file)
{
    char real[PATH_MAX], name[NAME_MAX + 1];
    if (inotify < 0)
        inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (inotify < 0)
        return;

    bool is_watched = file->sources[OF_FILE].watch && file->sources[OF_DIRECTORY].watch;
    bool has_changed = update_stat(file);
    if ((has_changed || !is_watched) && realpath(file->path, real)) {
        aim(&file->sources[OF_FILE], real, "");
        (void)snprintf(name, sizeof name, "%s", strrchr(real, '/') + 1);
        aim(&file->sources[OF_DIRECTORY], dirname(real), name);
    }

    read_events();
}

static struct tracked *find(const char *path)
{
    for (size_t i = 0; i < tracked_count; i++)
        if (strcmp(tracked[i].path, path) == 0)
            return &tracked[i];
    return NULL;
}

/* --- Leases --- */

enum writers { WRITERS_UNKNOWN, WRITERS_NONE, WRITERS_SOME };

/* Returns whether the file may be on a network file system. A lease proves nothing there, because
 * it is also refused if the server has not delegated the file. */
static bool is_remote(int fd)
{
    struct statfs info;
    if (fstatfs(fd, &info))
        return true;
    uint32_t type = (uint32_t)info.f_type;
    return type == NFS_SUPER_MAGIC || type == CIFS_SUPER_MAGIC || type == SMB2_SUPER_MAGIC;
}

/* Takes a read lease for a moment, to find out whether the file has writers. A writer that arrives
 * during the lease causes a signal. The default, SIGIO, would end this process, so SIGURG is
 * chosen, which is ignored. */
static enum writers try_lease(const char *path)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return WRITERS_UNKNOWN;

    enum writers writers = WRITERS_UNKNOWN;
    if (!is_remote(fd) && fcntl(fd, F_SETSIG, SIGURG) == 0) {
        if (fcntl(fd, F_SETLEASE, F_RDLCK) == 0)
            writers = WRITERS_NONE;
        else if (errno == EAGAIN)
            writers = WRITERS_SOME;
    }

    (void)close(fd); /* This ends the lease. */
    return writers;
}

/* --- The interface --- */

void file_writers_track(const char *path)
{
    SCOPED_LOCK(&lock);
    struct tracked *file = find(path);
    if (!file && tracked_count < TRACKED_MAX) {
        file = &tracked[tracked_count++];
        (void)snprintf(file->path, sizeof file->path, "%s", path);
    }
    if (file)
        update(file);
}

bool file_writers_exist(const char *path)
{
    struct stat info;
    /* A file without a name, such as /dev/fd/3, stays open because that keeps it in existence. */
    if (stat(path, &info) || !S_ISREG(info.st_mode) || !info.st_nlink)
        return false;

    enum writers writers = try_lease(path);
    if (writers != WRITERS_UNKNOWN)
        return writers == WRITERS_SOME;

    /* A lease could not tell, so the events from inotify decide. */
    SCOPED_LOCK(&lock);
    struct tracked *file = find(path);
    if (file)
        update(file);
    return file && (file->sources[OF_FILE].is_written || file->sources[OF_DIRECTORY].is_written);
}

static bool was_modified(const char *path, const struct stat *before)
{
    struct stat now;
    return !stat(path, &now) && now.st_ino == before->st_ino &&
           (now.st_size != before->st_size || now.st_mtim.tv_sec != before->st_mtim.tv_sec ||
            now.st_mtim.tv_nsec != before->st_mtim.tv_nsec);
}

/* A writer may finish between the read and the check for writers, but then the file has changed. */
enum status file_writers_read(const char *path, struct buf *out, bool *is_finished)
{
    struct stat before;
    bool is_regular = !stat(path, &before) && S_ISREG(before.st_mode);
    enum status st = durable_read_limited(AT_FDCWD, path, EDITED_FILE_MAX, out);
    *is_finished = st || !is_regular || (!file_writers_exist(path) && !was_modified(path, &before));
    return st;
}
