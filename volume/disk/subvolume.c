/*
 * Keeps a subvolume's state, names its temporary files, and opens its directory for operations.
 * subvolume_state.h has the rules.
 */
#include "volume/disk/subvolume.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/identity.h"
#include "volume/disk/letter_case.h"
#include "volume/disk/read_test.h"
#include "volume/disk/subvolume_state.h"

enum {
    CHECK_STUCK_MS = 10000, /* a check that takes longer is considered hung */
    REST_AFTER_MS = 10000   /* see subvolume_is_resting() */
};

struct subvolume *subvolume_new(const struct subvolume_home *home, unsigned index,
                                const char *recorded)
{
    struct subvolume *sub = xcalloc(1, sizeof *sub);
    sub->home = home;
    sub->index = index;
    sub->exact_calls = letter_case_exact_calls(home->disk);
    sub->state = SUBVOLUME_MISSING;
    path_subvolume_name(index, sub->name);
    (void)snprintf(sub->id, sizeof sub->id, "%s", recorded);
    atomic_store(&sub->queue, disk_queue_of(home->queues, 0));

    (void)pthread_mutex_init(&sub->small_files, NULL);
    (void)pthread_mutex_init(&sub->check_lock, NULL);
    (void)pthread_mutex_init(&sub->lock, NULL);
    disk_owner_init(&sub->owner);
    return sub;
}

void subvolume_free(struct subvolume *sub)
{
    if (!sub)
        return;

    disk_owner_destroy(&sub->owner);
    buf_free(&sub->leftovers);
    buf_free(&sub->substitute);

    (void)pthread_mutex_destroy(&sub->lock);
    (void)pthread_mutex_destroy(&sub->check_lock);
    (void)pthread_mutex_destroy(&sub->small_files);
    free(sub);
}

const struct disk *subvolume_disk(const struct subvolume *sub)
{
    return sub->ignores_case ? &sub->exact_calls : sub->home->disk;
}

const char *subvolume_name(const struct subvolume *sub)
{
    return sub->name;
}

const char *subvolume_directory_name(const struct subvolume *sub)
{
    return sub->index == 0 ? "." : sub->name;
}

struct disk_owner *subvolume_owner(struct subvolume *sub)
{
    return &sub->owner;
}

struct disk_queue *subvolume_queue(struct subvolume *sub)
{
    return atomic_load(&sub->queue);
}

/* The prefix is unique to this process, so that files left by earlier processes can be recognized
 * and removed. */
void subvolume_name_temp(struct subvolume *sub, char name[SUBVOLUME_TEMP_NAME])
{
    (void)snprintf(name, SUBVOLUME_TEMP_NAME, ".larder/tmp/%s-%llx", sub->home->temp_prefix,
                   (unsigned long long)atomic_fetch_add(&sub->temps, 1));
}

/* The directory for temporary files may be missing on a disk that was never written to. It needs no
 * fsync, because every file that matters is renamed out of it. */
int subvolume_make_temp(struct subvolume *sub, int root, char name[SUBVOLUME_TEMP_NAME])
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW;
    const struct disk *disk = sub->home->disk;
    subvolume_name_temp(sub, name);
    int fd = disk->open(root, name, flags, 0644);
    if (fd >= 0 || errno != ENOENT)
        return fd;

    (void)disk->mkdir(root, ".larder", 0755); /* the open below reports any failure */
    (void)disk->mkdir(root, ".larder/tmp", 0755);
    return disk->open(root, name, flags, 0644);
}

void subvolume_remove_temp_later(struct subvolume *sub, const char *name)
{
    SCOPED_LOCK(&sub->lock);
    buf_add(&sub->leftovers, name, strlen(name) + 1);
}

void subvolume_lock(struct subvolume *sub)
{
    (void)pthread_mutex_lock(&sub->small_files);
}

void subvolume_unlock(struct subvolume *sub)
{
    (void)pthread_mutex_unlock(&sub->small_files);
}

void subvolume_add_quarantined(struct subvolume *sub)
{
    SCOPED_LOCK(&sub->lock);
    sub->quarantined++;
}

void subvolume_note_use(struct subvolume *sub)
{
    if (sub->home->spin_up_ms)
        sub->used_ms = loop_coarse_ms();
}

bool subvolume_is_resting(const struct subvolume *sub)
{
    return sub->home->spin_up_ms && loop_coarse_ms() > sub->used_ms + REST_AFTER_MS;
}

/* --- The state --- */

uint64_t subvolume_stuck_after_ms(const struct subvolume *sub)
{
    return CHECK_STUCK_MS + (uint64_t)sub->home->spin_up_ms;
}

/* Returns for how long the disk's syncs have been stalled, not counting a possible spin-up. */
static uint64_t stalled_ms(struct subvolume *sub)
{
    uint64_t ms = disk_queue_stalled_ms(subvolume_queue(sub));
    return ms > sub->home->spin_up_ms ? ms - sub->home->spin_up_ms : 0;
}

void subvolume_evaluate(struct subvolume *sub)
{
    enum subvolume_state state = SUBVOLUME_UP;
    bool never_seen = !sub->was_present && !sub->id[0];
    if (sub->unreadable || (!sub->present && !(never_seen && sub->failed)))
        state = SUBVOLUME_MISSING;
    else if (sub->failed || sub->mounted_read_only)
        state = SUBVOLUME_READ_ONLY;
    else if (sub->full)
        state = SUBVOLUME_FULL;

    if (state != sub->state)
        log_event(state == SUBVOLUME_UP ? LOG_INFO : LOG_WARN, "subvolume",
                  "subvolume=\"%s\" state=%s was=%s free=%llu", sub->name,
                  subvolume_state_text(state), subvolume_state_text(sub->state),
                  (unsigned long long)sub->free);
    sub->state = state;
}

enum subvolume_state subvolume_state_now(struct subvolume *sub)
{
    /* A hung check of another subvolume on the same file system counts too. */
    uint64_t since = sub->checking_since;
    if (since == 0 && sub->device != 0)
        since = disk_queue_check_start(subvolume_queue(sub));
    bool is_hung = since != 0 && loop_now_ms() - since > subvolume_stuck_after_ms(sub);
    return is_hung ? SUBVOLUME_MISSING : sub->state;
}

enum subvolume_state subvolume_state(struct subvolume *sub)
{
    SCOPED_LOCK(&sub->lock);
    return subvolume_state_now(sub);
}

bool subvolume_failed(struct subvolume *sub)
{
    SCOPED_LOCK(&sub->lock);
    return sub->failed;
}

void subvolume_report(struct subvolume *sub, struct subvolume_report *report)
{
    (void)pthread_mutex_lock(&sub->lock);
    *report = (struct subvolume_report){
        .state = subvolume_state_now(sub),
        .free = sub->free,
        .total = sub->total,
        .usable = subvolume_usable_space(sub),
        .used = sub->used,
        .files = sub->files,
        .inodes_percent = sub->inodes_percent,
        .errors = sub->errors,
        .quarantined = sub->quarantined,
        .slow = sub->device && disk_queue_is_slow(subvolume_queue(sub)),
        .stalled_ms = sub->device ? stalled_ms(sub) : 0,
        .tested_ms = sub->tested_ms,
        .stamp = sub->stamp,
        .device = sub->device,
        .drives = sub->drives,
        .present = sub->was_present || sub->id[0] || sub->failed || sub->refused,
        .no_attributes = sub->present && sub->no_attributes,
    };

    memcpy(report->id, sub->id, sizeof report->id);
    (void)pthread_mutex_unlock(&sub->lock);
    memcpy(report->name, sub->name, sizeof report->name);
}

dev_t subvolume_device(struct subvolume *sub)
{
    SCOPED_LOCK(&sub->lock);
    return sub->device;
}

/* --- Errors --- */

void subvolume_note_error(struct subvolume *sub, const char *request, const char *doing,
                          const char *path, int err, bool failed)
{
    bool no_space = err == ENOSPC || err == EDQUOT;
    log_event(failed ? LOG_ERROR : LOG_WARN, "subvolume",
              "request=%s subvolume=\"%s\" doing=\"%s\" path=\"%s\" error=\"%s\"%s", request,
              sub->name, doing, path, strerror(err),
              failed ? " advice=\"check the disk; it is read-only until a restart\"" : "");

    SCOPED_LOCK(&sub->lock);
    sub->failed = sub->failed || failed;
    sub->full = sub->full || no_space;
    sub->mounted_read_only = sub->mounted_read_only || err == EROFS;
    sub->errors += failed || !no_space;
    subvolume_evaluate(sub);
}

/* EFBIG means that the object exceeds a limit of the file system or of the process. */
enum status subvolume_error(struct subvolume *sub, const char *request, const char *doing,
                            const char *path, int err)
{
    subvolume_note_error(sub, request, doing, path, err, is_disk_error(err));
    if (err == EFBIG)
        return ST_TOO_LARGE;
    enum status st = status_of_errno(err);
    return st ? st : ST_IO;
}

/* With delayed allocation, a sync can fail with ENOSPC and drop the data. That marks the disk as
 * failed like any other sync error, but the client still gets ST_NO_SPACE. */
enum status subvolume_sync_error(struct subvolume *sub, const char *request, const char *doing,
                                 const char *path, int err)
{
    subvolume_note_error(sub, request, doing, path, err, true);
    return status_of_errno(err) == ST_NO_SPACE ? ST_NO_SPACE : ST_IO;
}

/* --- Opening the subvolume for an operation --- */

/* Assigns an identity to a disk that has none, before the first object is written to it. check_lock
 * prevents two concurrent PUTs from assigning different ones. */
static enum status ensure_identity(struct subvolume *sub, int fd, const char *request)
{
    char id[IDENTITY_SIZE + 1];
    enum status st = ST_OK;

    (void)pthread_mutex_lock(&sub->check_lock);
    bool has_id = sub->id[0] != '\0';
    if (!has_id) {
        struct disk_queue *queue = subvolume_queue(sub);
        uint64_t began = disk_queue_wait_begin(queue);
        st = durable_mkdir(fd, ".larder"); /* The test of the letter case needs it. */
        if (!st && subvolume_refuse_if_ignores_case(sub, fd, LOG_ERROR))
            st = ST_UNAVAILABLE;
        if (!st)
            st = identity_assign(fd, sub->home, sub->name, id);
        disk_queue_wait_end(queue, began);
    }

    if (!has_id && !st) {
        subvolume_note_letter_case(sub, letter_case_is_ignored(fd), false);
        (void)pthread_mutex_lock(&sub->lock);
        memcpy(sub->id, id, sizeof id);
        (void)pthread_mutex_unlock(&sub->lock);
        log_event(LOG_INFO, "subvolume", "subvolume=\"%s\" id=%s new", sub->name, id);
    }
    (void)pthread_mutex_unlock(&sub->check_lock);

    if (st)
        log_event(LOG_ERROR, "subvolume",
                  "request=%s subvolume=\"%s\" doing=\"assign an identity\" error=\"%s\"", request,
                  sub->name, status_text(st));
    return st;
}

/* Creates the subvolume's directory in DIR. Nothing is mounted there yet, so a slow sync here
 * counts as a stall of the disk that holds DIR (see disk_queue_wait_begin()). */
static enum status make_directory(const struct subvolume_home *home, const char *name)
{
    struct stat dir;
    struct disk_queue *queue =
        disk_queue_of(home->queues, fstat(home->dir_fd, &dir) ? 0 : dir.st_dev);
    uint64_t began = disk_queue_wait_begin(queue);
    enum status st = durable_mkdir(home->dir_fd, name);
    disk_queue_wait_end(queue, began);
    return st;
}

/* Opens the subvolume's directory. Returns the descriptor, or -1 with the reason in *st. A write
 * creates a missing directory; admit() has already checked that this is allowed. */
static int open_directory(struct subvolume *sub, enum subvolume_use use, const char *request,
                          enum status *st)
{
    const struct disk *disk = sub->home->disk;
    const char *name = subvolume_directory_name(sub);
    int fd = disk->open(sub->home->dir_fd, name, O_RDONLY | O_DIRECTORY, 0);

    if (fd < 0 && errno == ENOENT && use >= SUBVOLUME_WRITE) {
        *st = make_directory(sub->home, name);
        if (*st) {
            log_event(LOG_ERROR, "subvolume",
                      "request=%s subvolume=\"%s\" doing=mkdir error=\"%s\"", request, name,
                      status_text(*st));
            return -1;
        }
        fd = disk->open(sub->home->dir_fd, name, O_RDONLY | O_DIRECTORY, 0);
    }

    if (fd >= 0)
        return fd;
    if (errno == ENOENT || errno == ENOTDIR)
        *st = ST_NOT_FOUND;
    else
        *st = subvolume_error(sub, request, "open", name, errno);
    return -1;
}

/* Returns true if `directory` is the one that the last check found. Sets *has_id if the subvolume
 * has an identity. */
static bool is_known(struct subvolume *sub, const struct stat *directory, bool *has_id)
{
    SCOPED_LOCK(&sub->lock);
    bool known =
        sub->present && sub->device == directory->st_dev && sub->inode == directory->st_ino;
    *has_id = sub->id[0] != '\0';
    return known;
}

bool subvolume_is_at(struct subvolume *sub, int root)
{
    struct stat directory;
    bool has_id;
    return fstat(root, &directory) == 0 && is_known(sub, &directory, &has_id);
}

/* Verifies that the open directory is on the right disk. If it is not the directory that the last
 * check found, the disk is checked again. That can change the state, so subvolume_admit_again() is
 * then repeated too. */
static enum status verify(struct subvolume *sub, int fd, enum subvolume_use use,
                          const char *request)
{
    struct stat directory;
    bool has_id;
    if (sub->home->disk->stat(fd, &directory))
        return subvolume_error(sub, request, "stat", subvolume_directory_name(sub), errno);

    if (!is_known(sub, &directory, &has_id)) {
        subvolume_check(sub);
        if (!is_known(sub, &directory, &has_id))
            return ST_UNAVAILABLE;
        enum status admitted = subvolume_admit_again(sub, use);
        if (admitted)
            return admitted;
    }

    if (use >= SUBVOLUME_WRITE && !has_id)
        return ensure_identity(sub, fd, request);
    return ST_OK;
}

/* The directory is opened before it is verified. A descriptor keeps referring to the same
 * directory, so a concurrent mount or unmount cannot invalidate the result. */
int subvolume_enter(struct subvolume *sub, enum subvolume_use use, const char *request,
                    enum status *st)
{
    subvolume_note_use(sub);
    *st = subvolume_admit_again(sub, use);
    if (*st)
        return -1;

    int fd = open_directory(sub, use, request, st);
    if (fd >= 0) {
        *st = verify(sub, fd, use, request);
        if (!*st)
            return fd;
        (void)sub->home->disk->close(fd);
    } else if (*st == ST_NOT_FOUND) {
        (void)pthread_mutex_lock(&sub->lock);
        bool must_exist = sub->id[0] != '\0';
        (void)pthread_mutex_unlock(&sub->lock);
        if (must_exist) { /* the disk is probably unmounted; do not report its objects as gone */
            subvolume_check(sub);
            *st = ST_UNAVAILABLE;
        }
    }
    return -1;
}

unsigned subvolume_marks(const struct subvolume *sub)
{
    return sub->marks;
}

/* Adds the mark to .larder/id, unless the disk has it already. The caller holds check_lock. */
static enum status write_mark(struct subvolume *sub, enum format_mark mark, int root,
                              const char *request)
{
    if (!subvolume_is_at(sub, root))
        return ST_UNAVAILABLE;
    if (sub->marks & mark)
        return ST_OK;

    struct disk_queue *queue = subvolume_queue(sub);
    uint64_t began = disk_queue_wait_begin(queue);
    enum status st = identity_add_marks(root, mark);
    disk_queue_wait_end(queue, began);
    if (!st)
        sub->marks |= mark;

    log_event(
        st ? LOG_ERROR : LOG_INFO, "subvolume",
        "request=%s subvolume=\"%s\" doing=\"mark .larder/id, because earlier releases cannot "
        "use a disk with %s\" result=\"%s\"",
        request, sub->name, mark == FORMAT_FRAGMENTS ? "fragments" : "encrypted objects",
        status_text(st));
    return st;
}

enum status subvolume_add_mark(struct subvolume *sub, enum format_mark mark, const char *request)
{
    enum status st;
    if (sub->marks & mark)
        return ST_OK;

    int root = subvolume_enter(sub, SUBVOLUME_DELETE, request, &st);
    if (root < 0)
        return st;

    st = ensure_identity(sub, root, request);
    (void)pthread_mutex_lock(&sub->check_lock);
    if (!st)
        st = write_mark(sub, mark, root, request);
    (void)pthread_mutex_unlock(&sub->check_lock);

    (void)sub->home->disk->close(root);
    return st;
}

int subvolume_open_cached(struct subvolume *sub, const char *file, int flags)
{
    char path[PATH_MAX];
    if (subvolume_admit(sub, SUBVOLUME_READ, 0))
        return -1;

    int len = snprintf(path, sizeof path, "%s/%s", subvolume_directory_name(sub), file);
    if (len >= (int)sizeof path)
        return -1;
    return subvolume_disk(sub)->open_cached(sub->home->dir_fd, path, flags);
}
