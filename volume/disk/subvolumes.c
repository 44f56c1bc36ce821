/*
 * Opens the volume's directory, DIR, and keeps the table of its subvolumes.
 *
 * open_all() runs a series of checks at startup, and each failure has a message for the operator.
 * Serving the wrong directory, or running two processes on one directory, would silently lose
 * objects.
 *
 * DIR stays open until shutdown, and all access goes through that descriptor. If another disk is
 * mounted over DIR's path, the next check notices, and nothing is written to that disk.
 */
#include "volume/disk/subvolumes.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/nanoseconds.h"
#include "volume/disk/disk.h"
#include "volume/disk/identity.h"
#include "volume/disk/letter_case.h"
#include "volume/disk/owner.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"

/* Only the table changes after subvolumes_open(). */
struct subvolumes {
    struct subvolume_home home; /* each subvolume points to this */
    char *dir;
    int meta_fd; /* DIR/.larder */
    int lock_fd; /* holds the lock on DIR */
    char id[IDENTITY_SIZE + 1];
    pthread_mutex_t lock; /* held while a subvolume is added to the table */
    /* Entries are never removed, so event loops can read the table without a lock. */
    _Atomic(struct subvolume *) table[PATH_SUBVOLUMES];
    atomic_uint end;                  /* see subvolumes_end() */
    atomic_uint_least64_t changed_ns; /* DIR's ctime at the last call of may_have_changed() */
    atomic_int list_error;            /* the errno of the last discover(), or 0 */
};

/* Stores a formatted message in *error, and returns `st`. */
PRINTF_LIKE(3, 4)
static enum status refuse(char **error, enum status st, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (vasprintf(error, format, args) < 0)
        out_of_memory();
    va_end(args);
    return st;
}

/* Returns the cause of a failed write for a startup message, because status_text() is worded for
 * clients. errno must still be that of the failed call. */
static const char *reason(enum status st)
{
    if (st == ST_READ_ONLY)
        return "it is mounted read-only";
    return st == ST_IO || st == ST_NOT_FOUND ? strerror(errno) : status_text(st);
}

/* Opens DIR and DIR/.larder, and creates them if necessary. The parents of DIR are not created,
 * because a missing parent usually means a typing error or an unmounted disk. */
static enum status open_dir(struct subvolumes *disks, char **error)
{
    const char *dir = disks->dir;
    if (mkdir(dir, 0755) && errno != EEXIST)
        return refuse(error, status_of_errno(errno), "cannot create the directory %s: %s", dir,
                      strerror(errno));

    disks->home.dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disks->home.dir_fd < 0)
        return refuse(error, status_of_errno(errno), "cannot open the directory %s: %s", dir,
                      strerror(errno));

    enum status st = durable_mkdir(disks->home.dir_fd, ".larder");
    if (st)
        return refuse(error, st, "cannot write to %s: creating .larder: %s", dir, reason(st));

    disks->meta_fd = openat(disks->home.dir_fd, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disks->meta_fd < 0)
        return refuse(error, status_of_errno(errno), "cannot open %s/.larder: %s", dir,
                      strerror(errno));
    return ST_OK;
}

/* Returns true if DIR is really a subvolume of another volume. A subvolume's .larder has an
 * identity but no lock file. Serving a subvolume as DIR would expose its objects under the wrong
 * paths. */
static bool is_a_subvolume(const struct subvolumes *disks)
{
    return faccessat(disks->meta_fd, "id", F_OK, 0) == 0 &&
           faccessat(disks->meta_fd, "lock", F_OK, 0) != 0;
}

/* Locks DIR, and opens DIR/.larder/subvolumes. That directory has a record for each subvolume,
 * which is a file that holds the identity of its disk. Take the lock before reading anything that
 * another process could be changing. */
static enum status take_lock(struct subvolumes *disks, char **error)
{
    enum status st;
    if (is_a_subvolume(disks))
        return refuse(
            error, ST_FOREIGN,
            "%s is a subvolume (svXX) of another volume; use its parent directory as --dir",
            disks->dir);

    disks->lock_fd = durable_lock(disks->meta_fd, "lock", &st);
    if (st == ST_LOCKED)
        return refuse(
            error, st,
            "%s is in use by another larder-volume; stop that one, or choose another --dir",
            disks->dir);
    if (st)
        return refuse(error, st, "cannot write to %s: locking .larder/lock: %s", disks->dir,
                      reason(st));

    st = durable_mkdir(disks->meta_fd, "subvolumes");
    if (st)
        return refuse(error, st, "cannot write to %s: creating .larder/subvolumes: %s", disks->dir,
                      reason(st));

    disks->home.records_fd =
        openat(disks->meta_fd, "subvolumes", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disks->home.records_fd < 0)
        return refuse(error, ST_IO, "cannot open %s/.larder/subvolumes: %s", disks->dir,
                      strerror(errno));
    return ST_OK;
}

/* Reads the volume's identity, or creates one at the first start. If subvolumes are recorded, this
 * is not the first start and .larder/id has been lost. That is an error, which a new identity would
 * hide. */
static enum status load_identity(struct subvolumes *disks, char **error)
{
    enum status st = identity_read(disks->meta_fd, "id", disks->id);
    if (st == ST_CORRUPT || (st == ST_NOT_FOUND && identity_is_recorded(&disks->home, "", NULL)))
        return refuse(error, ST_FOREIGN,
                      "%s has lost its identity: .larder/id is %s; restore that file, or delete "
                      ".larder to start as a new volume with the existing objects",
                      disks->dir, st == ST_CORRUPT ? "corrupt" : "missing");

    if (st == ST_NOT_FOUND && letter_case_is_ignored(disks->home.dir_fd) &&
        !owners_disk_has_objects(disks->home.dir_fd))
        return refuse(error, ST_FOREIGN,
                      "cannot use %s: " LETTER_CASE_ERROR "; " LETTER_CASE_ADVICE, disks->dir);

    if (st == ST_NOT_FOUND)
        st = identity_assign(disks->home.dir_fd, &disks->home, "", disks->id);
    if (st)
        return refuse(error, st, "cannot read or create %s/.larder/id: %s", disks->dir,
                      status_text(st));
    return ST_OK;
}

/* Checks that a file can be created. A full disk is accepted, because it can still serve reads. */
static enum status check_writable(const struct subvolumes *disks, char **error)
{
    enum status st = durable_mkdir(disks->meta_fd, "tmp");
    if (!st)
        st = durable_write(disks->meta_fd, "tmp/start", "", 0);
    if (st && st != ST_NO_SPACE)
        return refuse(error, st, "cannot write to %s: %s", disks->dir, reason(st));
    (void)unlinkat(disks->meta_fd, "tmp/start", 0);
    return ST_OK;
}

unsigned subvolumes_end(const struct subvolumes *disks)
{
    return disks->end;
}

/* Adds a subvolume to the table. */
static struct subvolume *add(struct subvolumes *disks, unsigned index, const char *id)
{
    struct subvolume *sub = subvolume_new(&disks->home, index, id);
    if (index >= disks->end)
        disks->end = index + 1;
    atomic_store(&disks->table[index], sub);
    return sub;
}

/* Marks the subvolumes that have a record. Returns false, with errno set, if the records cannot be
 * listed. Trying each of the 4096 possible names would take most of the time of a start. */
static bool list_records(const struct subvolumes *disks, bool recorded[PATH_SUBVOLUMES])
{
    DIR *dir = disk_list(disks->home.records_fd, ".", 0);
    if (!dir)
        return false;

    for (const struct dirent *entry; (errno = 0, entry = readdir(dir));)
        recorded[path_subvolume(entry->d_name, strlen(entry->d_name))] = true;

    int err = errno;
    (void)closedir(dir);
    errno = err;
    return err == 0;
}

/* Adds the recorded subvolumes to the table, so that an unmounted one is noticed. An unreadable
 * record is an error, because without it an empty mount point would pass for an empty disk. */
static enum status read_records(struct subvolumes *disks, char **error)
{
    bool recorded[PATH_SUBVOLUMES] = {false};
    if (!list_records(disks, recorded))
        return refuse(error, ST_IO, "cannot list %s/.larder/subvolumes: %s", disks->dir,
                      strerror(errno));

    for (unsigned i = 1; i < PATH_SUBVOLUMES; i++) {
        if (!recorded[i])
            continue;

        char name[PATH_SUBVOLUME_NAME], id[IDENTITY_SIZE + 1];
        path_subvolume_name(i, name);
        enum status st = identity_read(disks->home.records_fd, name, id);
        if (st == ST_NOT_FOUND)
            continue;
        if (st)
            return refuse(error, st, "cannot read %s/.larder/subvolumes/%s: %s", disks->dir, name,
                          status_text(st));

        add(disks, i, id);
    }
    return ST_OK;
}

/* The order matters. Only .larder, the lock and the directory for records are created before the
 * identity has been checked. */
static enum status open_all(struct subvolumes *disks, char **error)
{
    enum status st = open_dir(disks, error);
    if (!st)
        st = take_lock(disks, error);
    if (!st)
        st = load_identity(disks, error);
    if (!st)
        st = check_writable(disks, error);
    if (!st)
        st = read_records(disks, error);
    if (!st)
        add(disks, 0, disks->id);
    return st;
}

/* If the file system reveals why DIR is not writable, replaces *error with a message that gives
 * that cause and its remedy. */
static void add_advice(const char *dir, enum status st, char **error)
{
    SCOPED_BUF cause = {}, remedy = {};
    if (file_advice_directory(dir, ".larder", st, &cause, &remedy)) {
        free(*error);
        (void)refuse(error, st, "cannot write to %s (--dir): %s; %s", dir, buf_text(&cause),
                     buf_text(&remedy));
    }
}

/* The descriptors start as -1, so that subvolumes_free() can clean up after a failure at any
 * step. */
enum status subvolumes_open(struct subvolumes **disks, const struct subvolumes_options *options,
                            char **error)
{
    char unique[IDENTITY_SIZE + 1];
    *error = NULL;
    struct subvolumes *new = xcalloc(1, sizeof *new);
    new->home = (struct subvolume_home){
        .dir_fd = -1,
        .records_fd = -1,
        .disk = options->disk,
        .queues = options->queues,
        .reserve = options->reserve,
        .sync = options->sync,
        .spin_up_ms = options->spin_up_ms,
    };
    new->meta_fd = new->lock_fd = -1;
    (void)pthread_mutex_init(&new->lock, NULL);

    new->home.dir = new->dir = xstrdup(options->dir);
    enum status st = durable_new_identity(unique);
    if (!st) {
        (void)snprintf(new->home.temp_prefix, sizeof new->home.temp_prefix, "%.16s", unique);
        st = open_all(new, error);
        if (st)
            add_advice(options->dir, st, error);
    }

    if (st)
        subvolumes_free(new);
    else
        *disks = new;
    return st;
}

void subvolumes_free(struct subvolumes *disks)
{
    if (!disks)
        return;

    for (unsigned i = 0; i < PATH_SUBVOLUMES; i++)
        subvolume_free(atomic_load(&disks->table[i]));

    int fds[] = {disks->home.records_fd, disks->lock_fd, disks->meta_fd, disks->home.dir_fd};
    for (size_t i = 0; i < countof(fds); i++)
        if (fds[i] >= 0)
            (void)close(fds[i]);

    (void)pthread_mutex_destroy(&disks->lock);
    free(disks->dir);
    free(disks);
}

const char *subvolumes_id(const struct subvolumes *disks)
{
    return disks->id;
}

int subvolumes_meta_fd(const struct subvolumes *disks)
{
    return disks->meta_fd;
}

struct subvolume *subvolumes_find(struct subvolumes *disks, unsigned index)
{
    return index < PATH_SUBVOLUMES ? atomic_load(&disks->table[index]) : NULL;
}

/* The lookup is repeated under the lock, because another thread may have added the subvolume. */
struct subvolume *subvolumes_get(struct subvolumes *disks, unsigned index)
{
    assert(index < PATH_SUBVOLUMES);
    struct subvolume *sub = subvolumes_find(disks, index);
    if (sub)
        return sub;

    SCOPED_LOCK(&disks->lock);
    sub = atomic_load(&disks->table[index]);
    if (!sub)
        sub = add(disks, index, "");
    return sub;
}

/* Returns whether DIR must be searched for new subvolumes. That is skipped if DIR's disk is resting
 * and DIR is unchanged, because listing DIR would wake the disk once the kernel has evicted the
 * directory's blocks. The function remembers DIR's ctime, and ends the rest if that has changed. */
static bool may_have_changed(struct subvolumes *disks)
{
    struct subvolume *top = subvolumes_find(disks, 0);
    struct stat info;
    if (!disks->home.spin_up_ms || fstat(disks->home.dir_fd, &info))
        return true;

    uint64_t changed_ns = nanoseconds(info.st_ctim);
    if (atomic_exchange(&disks->changed_ns, changed_ns) != changed_ns)
        subvolume_note_use(top);
    return !subvolume_is_resting(top);
}

/* Adds subvolume directories that have appeared in DIR. */
static void discover(struct subvolumes *disks)
{
    DIR *dir = disk_list(disks->home.dir_fd, ".", 0);
    int error = dir ? 0 : errno;
    bool is_repeated = atomic_exchange(&disks->list_error, error) == error;
    if (!dir) {
        if (!is_repeated)
            log_event(LOG_ERROR, "subvolume", "doing=\"list %s\" error=\"%s\"", disks->dir,
                      strerror(error));
        return;
    }

    const struct dirent *entry;
    while ((entry = readdir(dir))) {
        unsigned index = path_subvolume(entry->d_name, strlen(entry->d_name));
        if (index != 0)
            subvolumes_get(disks, index);
    }
    (void)closedir(dir);
}

/* Checks DIR, searches it for new subvolumes, and then checks each subvolume. If DIR hangs or
 * another thread is checking it, the first two steps are skipped, so that a second thread does not
 * get stuck on DIR. */
void subvolumes_check(struct subvolumes *disks)
{
    bool is_checked = subvolume_tend(subvolumes_find(disks, 0));
    if (is_checked && may_have_changed(disks))
        discover(disks);

    for (unsigned i = 1; i < disks->end; i++) {
        struct subvolume *sub = subvolumes_find(disks, i);
        if (sub)
            (void)subvolume_tend(sub);
    }
}

void subvolumes_each(struct subvolumes *disks, void (*fn)(void *arg, struct subvolume *sub),
                     void *arg)
{
    for (unsigned i = 0; i < disks->end; i++) {
        struct subvolume *sub = subvolumes_find(disks, i);
        if (sub)
            fn(arg, sub);
    }
}
