/*
 * Checks a subvolume's disk, keeps its state, and opens its directory for operations.
 *
 * Only evaluate() changes the state, which it derives from the other members. An I/O error or a
 * failed sync is remembered until the process restarts. Free space and the mount's state are
 * measured again by every check.
 *
 * The main danger is an unmounted disk. Its mount point is an empty directory, in which every
 * object would seem to be missing, and a new object would be hidden when the disk is mounted again.
 * So a directory is trusted only if it has the device and inode that the last successful check saw.
 * Every operation compares them in verify(), and runs a check first if they differ.
 *
 * Only one thread at a time checks a subvolume. It publishes all its results at once, so other
 * threads keep using the previous results if a check hangs. After CHECK_STUCK_MS, the disk counts
 * as missing. If the disk may sleep, that limit and the one for stalled syncs allow for a spin-up.
 * A disk also counts as missing while it fails its read test (read_test.h).
 *
 * Two comparisons rely on the order of an enum. `use >= SUBVOLUME_WRITE` means any kind of write,
 * and a state from SUBVOLUME_READ_ONLY on means that the disk is read-only or missing.
 *
 * Locks:
 * - `lock` may be taken while any other lock is held, and is never held during disk I/O.
 * - `check_lock` is held during a check. `id`, `device`, `inode`, `unreadable` and `no_attributes`
 *   change only with both `check_lock` and `lock` held, so either lock is enough to read them.
 * - `small_files` is the lock of subvolume_lock(). It is never held together with `check_lock`.
 */
#include "volume/disk/subvolume.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/nanoseconds.h"
#include "common/base/quantity.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/identity.h"
#include "volume/disk/letter_case.h"
#include "volume/disk/owner.h"
#include "volume/disk/read_test.h"

enum {
    CHECK_SLOW_MS = 1000,   /* a check that takes longer may be hung */
    CHECK_STUCK_MS = 10000, /* a check that takes longer is considered hung */
    TEST_READ_MS = 500,     /* minimum time between test reads of one disk */
    REST_AFTER_MS = 10000,  /* see subvolume_is_resting() */
    BLOCK = 4096            /* the unit in which files take up space */
};

struct subvolume {
    const struct subvolume_home *home;
    unsigned index;
    char name[PATH_SUBVOLUME_NAME];
    struct disk_owner owner;
    _Atomic(struct disk_queue *) queue; /* the queue of the file system that was last found */
    atomic_uint_least64_t temps;        /* counter for the names of temporary files */
    atomic_uint_least64_t used_ms; /* loop_coarse_ms() of the last use, if the disk may sleep */
    struct disk exact_calls;       /* replaces the home's table while `ignores_case` is set */
    atomic_bool ignores_case;
    atomic_uint marks;        /* changes only with `check_lock` held */
    atomic_bool saves_inodes; /* likewise */
    _Atomic unsigned sweep_position;
    pthread_mutex_t small_files;
    pthread_mutex_t check_lock; /* guards the next four members */
    struct buf substitute;      /* see read_test_run() */
    uint64_t id_version;        /* read_id_version() when the identity last matched */
    bool xattrs_logged;         /* The lack of extended attributes has been logged. */
    bool problem_logged;        /* The last check found a problem and logged it. */
    pthread_mutex_t lock;       /* guards the members below */
    char id[IDENTITY_SIZE + 1]; /* the expected identity; "" if there is none yet */
    bool present;               /* the last check found the disk */
    bool was_present;           /* an earlier check found the disk */
    bool refused;               /* the last check found a wrong disk or an unusable path */
    bool failed;                /* an I/O error or a failed sync occurred; never cleared */
    bool unreadable;            /* the last conclusive read test failed */
    bool mounted_read_only;     /* found by a check, or after EROFS */
    bool full;                  /* too little free space, or after ENOSPC or EDQUOT */
    bool no_attributes;         /* the file system has no extended attributes */
    dev_t device;               /* with `inode`, identifies the directory that was last found */
    ino_t inode;
    uint64_t free, total, used, files, inodes_percent, errors, quarantined;
    uint64_t reclaimable; /* see subvolume_add_reclaimable() */
    uint64_t reserved;    /* see subvolume_reserve_space() */
    uint64_t writes;      /* number of calls of subvolume_note_written() */
    struct write_stamp stamp;
    bool stamping;     /* a thread is updating the stamp */
    bool stamp_failed; /* a failed stamp update was logged; cleared when the stamp next changes */
    enum subvolume_state state;
    uint64_t checking_since; /* loop_now_ms() when the current check began, or 0 */
    uint64_t tested_ms;      /* see struct subvolume_report */
    struct buf leftovers;    /* the paths of temporary files to remove, each followed by a NUL */
};

struct subvolume *subvolume_new(const struct subvolume_home *home, unsigned index,
                                const char *recorded)
{
    struct subvolume *sub = calloc(1, sizeof *sub);
    if (!sub)
        return NULL;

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

/* If memory runs out, the file stays until the next start. */
void subvolume_remove_temp_later(struct subvolume *sub, const char *name)
{
    (void)pthread_mutex_lock(&sub->lock);
    buf_add(&sub->leftovers, name, strlen(name) + 1);
    (void)pthread_mutex_unlock(&sub->lock);
}

/* Tries again to remove the files of subvolume_remove_temp_later(). A name is never used twice, so
 * this cannot hit an upload in progress. A failure was logged the first time, and is not again. */
static void remove_leftovers(struct subvolume *sub, int root)
{
    (void)pthread_mutex_lock(&sub->lock);
    struct buf names = sub->leftovers;
    sub->leftovers = (struct buf)BUF_INIT;
    (void)pthread_mutex_unlock(&sub->lock);

    unsigned removed = 0;
    for (size_t at = 0; at < names.len; at += strlen(names.data + at) + 1) {
        if (sub->home->disk->unlink(root, names.data + at) == 0)
            removed++;
        else if (errno != ENOENT)
            subvolume_remove_temp_later(sub, names.data + at);
    }

    if (removed > 0)
        log_event(LOG_INFO, "subvolume", "temp_files_removed=%u", removed);
    buf_free(&names);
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
    (void)pthread_mutex_lock(&sub->lock);
    sub->quarantined++;
    (void)pthread_mutex_unlock(&sub->lock);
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

static uint64_t stuck_after_ms(const struct subvolume *sub)
{
    return CHECK_STUCK_MS + (uint64_t)sub->home->spin_up_ms;
}

/* Returns for how long the disk's syncs have been stalled, not counting a possible spin-up. */
static uint64_t stalled_ms(struct subvolume *sub)
{
    uint64_t ms = disk_queue_stalled_ms(subvolume_queue(sub));
    return ms > sub->home->spin_up_ms ? ms - sub->home->spin_up_ms : 0;
}

/*
 * Sets the state to the worst one that applies, and logs a change. The caller holds the lock.
 *
 * A subvolume that has failed before it was ever found counts as read-only rather than missing.
 * That way it is reported and refuses writes, but is not mistaken for an unmounted disk.
 */
static void evaluate(struct subvolume *sub)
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

/* Returns the current state, which is SUBVOLUME_MISSING if a check of the disk is hung. This is
 * computed at every use, because the hung thread cannot record it. The caller holds the lock. */
static enum subvolume_state state_now(struct subvolume *sub)
{
    /* A hung check of another subvolume on the same file system counts too. */
    uint64_t since = sub->checking_since;
    if (since == 0 && sub->device != 0)
        since = disk_queue_check_start(subvolume_queue(sub));
    bool is_hung = since != 0 && loop_now_ms() - since > stuck_after_ms(sub);
    return is_hung ? SUBVOLUME_MISSING : sub->state;
}

enum subvolume_state subvolume_state(struct subvolume *sub)
{
    (void)pthread_mutex_lock(&sub->lock);
    enum subvolume_state state = state_now(sub);
    (void)pthread_mutex_unlock(&sub->lock);
    return state;
}

bool subvolume_failed(struct subvolume *sub)
{
    (void)pthread_mutex_lock(&sub->lock);
    bool failed = sub->failed;
    (void)pthread_mutex_unlock(&sub->lock);
    return failed;
}

static uint64_t usable_space(const struct subvolume *sub);

void subvolume_report(struct subvolume *sub, struct subvolume_report *report)
{
    (void)pthread_mutex_lock(&sub->lock);
    *report = (struct subvolume_report){
        .state = state_now(sub),
        .free = sub->free,
        .total = sub->total,
        .usable = usable_space(sub),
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
        .present = sub->was_present || sub->id[0] || sub->failed || sub->refused,
        .no_attributes = sub->present && sub->no_attributes,
    };

    memcpy(report->id, sub->id, sizeof report->id);
    (void)pthread_mutex_unlock(&sub->lock);
    memcpy(report->name, sub->name, sizeof report->name);
}

dev_t subvolume_device(struct subvolume *sub)
{
    (void)pthread_mutex_lock(&sub->lock);
    dev_t device = sub->device;
    (void)pthread_mutex_unlock(&sub->lock);
    return device;
}

/*
 * Returns the number of bytes to keep free. The reserve is for writes that must always succeed:
 * tombstones, the files of common/format/reserve.h, notes on corrupt replicas, directories and the
 * file system's own metadata. The caller holds the lock.
 *
 * The default is larger than the index's, unless the disk is tiny, because the two may share a
 * disk.
 */
static uint64_t reserve_of(const struct subvolume *sub)
{
    const uint64_t min = 20 << 20, max = 1 << 30, share = sub->total / 20;
    if (sub->home->reserve != SUBVOLUME_RESERVE_DEFAULT)
        return quantity_space_of(sub->home->reserve, sub->total);
    if (share < min && sub->total >= 2 * min)
        return min;
    return share < max ? share : max;
}

/* Returns the part of the reserve that even SUBVOLUME_WRITE_RESERVE leaves free. Delete markers,
 * which are written that way, must not use up the space that the deletion of versions needs. This
 * part is smaller than what a conversion or a repair leaves free, so their fragments cannot use up
 * the space for delete markers. */
static uint64_t last_reserve_of(const struct subvolume *sub)
{
    const uint64_t max = 64 << 20, eighth = reserve_of(sub) / 8;
    return eighth < max ? eighth : max;
}

/* Returns the bytes that a write must leave free. A conversion needs space before it frees any, so
 * without a part of the reserve, a full store could not shrink. A repair may use more, so that a
 * new disk of the same size can hold all the fragments of the disk that it replaces.
 * A conversion that frees space on the disk counts as a repair; see volume/requests/pull.c. */
static uint64_t reserve_for(const struct subvolume *sub, enum subvolume_use use)
{
    if (use == SUBVOLUME_WRITE_RESERVE)
        return last_reserve_of(sub);
    if (use == SUBVOLUME_REPAIR)
        return reserve_of(sub) / 4;
    return reserve_of(sub) - (use == SUBVOLUME_CONVERT ? reserve_of(sub) / 2 : 0);
}

/* Returns true if the free space is less than the reserve plus 1/32 of it. A disk that is already
 * full needs the reserve plus 1/16, so that its state does not flip with every object. The caller
 * holds the lock. */
static bool is_full(const struct subvolume *sub, uint64_t free)
{
    uint64_t reserve = reserve_of(sub);
    return free < reserve || free - reserve < reserve / (sub->full ? 16 : 32);
}

/* Returns how many bytes can be written before is_full() is true. The caller holds the lock. */
static uint64_t usable_space(const struct subvolume *sub)
{
    uint64_t reserve = reserve_of(sub);
    return sub->full || is_full(sub, sub->free) ? 0 : sub->free - reserve - reserve / 32;
}

/* Free space is measured only once a second, and a fast client could fill the disk in less time. */
void subvolume_note_written(struct subvolume *sub, uint64_t bytes)
{
    uint64_t taken = (bytes + BLOCK - 1) / BLOCK * BLOCK;
    (void)pthread_mutex_lock(&sub->lock);
    sub->writes++;
    sub->free = sub->free > taken ? sub->free - taken : 0;
    if (sub->present && is_full(sub, sub->free)) {
        sub->full = true;
        evaluate(sub);
    }
    (void)pthread_mutex_unlock(&sub->lock);
}

void subvolume_add_reclaimable(struct subvolume *sub, int64_t bytes)
{
    (void)pthread_mutex_lock(&sub->lock);
    sub->reclaimable += (uint64_t)bytes;
    (void)pthread_mutex_unlock(&sub->lock);
}

bool subvolume_has_spare_space(struct subvolume *sub, uint64_t bytes)
{
    (void)pthread_mutex_lock(&sub->lock);
    bool spare = state_now(sub) == SUBVOLUME_UP && bytes <= sub->free &&
                 sub->free - bytes >= reserve_of(sub) + reserve_of(sub) / 16;
    (void)pthread_mutex_unlock(&sub->lock);
    return spare;
}

/* Returns ST_OK if the disk can be used for `use` and has space for `bytes` (see
 * subvolume_admit()). With `waits`, a hung disk is not a reason to refuse. */
static enum status admit(struct subvolume *sub, enum subvolume_use use, uint64_t bytes, bool waits)
{
    (void)pthread_mutex_lock(&sub->lock);
    enum subvolume_state state = waits ? sub->state : state_now(sub);

    /* A subvolume that never existed is not an unmounted disk. The first write creates it. */
    bool absent = state == SUBVOLUME_MISSING && !sub->id[0] && !sub->was_present && !sub->refused;

    /* The announced size of the object must fit without using the reserve. */
    uint64_t space = sub->free + sub->reclaimable;
    uint64_t keep = reserve_for(sub, use);
    bool fits = absent || (bytes <= space && space - bytes >= keep);
    (void)pthread_mutex_unlock(&sub->lock);

    if (state == SUBVOLUME_MISSING && !absent)
        return ST_UNAVAILABLE;
    if (use != SUBVOLUME_READ && state == SUBVOLUME_READ_ONLY)
        return ST_READ_ONLY;
    if (use == SUBVOLUME_WRITE && state == SUBVOLUME_FULL)
        return ST_NO_SPACE;
    return use >= SUBVOLUME_WRITE && !fits ? ST_NO_SPACE : ST_OK;
}

/* This needs no disk I/O, so the event loop can refuse a request before it reads the body. */
enum status subvolume_admit(struct subvolume *sub, enum subvolume_use use, uint64_t bytes)
{
    return admit(sub, use, bytes, false);
}

/* The free space is measured again before a refusal, because files may just have been removed. */
enum status subvolume_reserve_space(struct subvolume *sub, enum subvolume_use use, uint64_t bytes)
{
    (void)pthread_mutex_lock(&sub->lock);
    sub->reserved += bytes;
    uint64_t reserved = sub->reserved;
    (void)pthread_mutex_unlock(&sub->lock);

    enum status st = admit(sub, use, reserved, true);
    if (st == ST_NO_SPACE) {
        (void)subvolume_check(sub, true);
        st = admit(sub, use, reserved, true);
    }

    if (st)
        subvolume_release_space(sub, bytes);
    return st;
}

void subvolume_release_space(struct subvolume *sub, uint64_t bytes)
{
    (void)pthread_mutex_lock(&sub->lock);
    sub->reserved -= bytes;
    (void)pthread_mutex_unlock(&sub->lock);
}

/*
 * Repeats the checks of subvolume_admit() just before the disk is used.
 *
 * A write that has already been admitted waits for a hung disk instead of failing, because its
 * sender cannot start over. For a write, this function therefore ignores a hung check of the disk.
 * When the disk recovers, the write often resumes before the check has finished. Refusing the write
 * at that point would fail it on a working disk.
 */
static enum status admit_again(struct subvolume *sub, enum subvolume_use use)
{
    return admit(sub, use, 0, use >= SUBVOLUME_WRITE);
}

/* --- Errors --- */

/* Logs an error and updates the state. `failed` makes the disk read-only until a restart. Running
 * out of space is not counted as an error unless `failed` is set. */
static void note_error(struct subvolume *sub, const char *request, const char *doing,
                       const char *path, int err, bool failed)
{
    bool no_space = err == ENOSPC || err == EDQUOT;
    log_event(failed ? LOG_ERROR : LOG_WARN, "subvolume",
              "request=%s subvolume=\"%s\" doing=\"%s\" path=\"%s\" error=\"%s\"%s", request,
              sub->name, doing, path, strerror(err),
              failed ? " advice=\"check the disk; it is read-only until a restart\"" : "");

    (void)pthread_mutex_lock(&sub->lock);
    sub->failed = sub->failed || failed;
    sub->full = sub->full || no_space;
    sub->mounted_read_only = sub->mounted_read_only || err == EROFS;
    sub->errors += failed || !no_space;
    evaluate(sub);
    (void)pthread_mutex_unlock(&sub->lock);
}

/* EFBIG means that the object exceeds a limit of the file system or of the process. */
enum status subvolume_error(struct subvolume *sub, const char *request, const char *doing,
                            const char *path, int err)
{
    note_error(sub, request, doing, path, err, is_disk_error(err));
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
    note_error(sub, request, doing, path, err, true);
    return status_of_errno(err) == ST_NO_SPACE ? ST_NO_SPACE : ST_IO;
}

/* --- Checking the disk --- */

static const char *directory_name(const struct subvolume *sub)
{
    return sub->index == 0 ? "." : sub->name;
}

/* The results of one check. They belong to the thread that holds check_lock. */
struct check {
    enum log_level level; /* LOG_ERROR for a new problem, LOG_DEBUG for one that persists */
    enum identity_result result;
    bool rests;   /* the disk must not be read, unless it is not the one that was last found */
    bool refused; /* something exists at the path, but must not be used */
    char id[IDENTITY_SIZE + 1];
    uint64_t id_version; /* see read_id_version() */
    struct stat directory;
    struct statvfs fs;
    bool no_attributes, ignores_case;
    bool first; /* this disk has just appeared; `quarantined` is set only then */
    uint64_t quarantined;
};

/* Returns false if the path of DIR no longer leads to the directory that was opened, for example
 * because a disk was mounted over it. */
static bool home_is_unchanged(const struct subvolume_home *home)
{
    struct stat held, there;
    return fstat(home->dir_fd, &held) == 0 && stat(home->dir, &there) == 0 &&
           held.st_dev == there.st_dev && held.st_ino == there.st_ino;
}

/* Returns advice for an operator whose subvolume exists but cannot be opened. */
static const char *open_advice(int err)
{
    if (err == EACCES || err == EPERM)
        return "check its owner and mode, and those of a link's target";
    if (err == ENOTDIR || err == ELOOP)
        return "a subvolume must be a directory or a link to one; move this file away";
    if (err == ENOENT)
        return "it is a dangling link; mount the disk that it points to, or remove it";
    return "check the disk and its mount options";
}

/*
 * Records that opening the subvolume's directory failed with `err`. There are three cases:
 *
 * - The process ran out of file descriptors or memory. That says nothing about the disk, so the
 *   result is IDENTITY_UNKNOWN.
 * - Nothing exists at the path. The subvolume is not `refused`, so a write can create the
 *   directory, provided that DIR records no identity for it.
 * - Any other failure sets `refused`, because a master would otherwise keep sending writes there.
 *   That includes a dangling link, which usually points to an unmounted disk.
 */
static void note_open_failure(const struct subvolume *sub, struct check *check, int err)
{
    struct stat info;
    if (err == EMFILE || err == ENFILE || err == ENOMEM) {
        check->result = IDENTITY_UNKNOWN;
        return;
    }

    bool is_link = err == ENOENT &&
                   !fstatat(sub->home->dir_fd, directory_name(sub), &info, AT_SYMLINK_NOFOLLOW) &&
                   S_ISLNK(info.st_mode);
    check->refused = err != ENOENT || is_link;
    if (check->refused)
        log_event(check->level, "subvolume",
                  "subvolume=\"%s\" doing=\"open its directory\" error=\"%s\" advice=\"%s\"",
                  sub->name, strerror(err), open_advice(err));
    else if (sub->id[0] != '\0')
        log_event(check->level, "subvolume",
                  "subvolume=\"%s\" expected=%s error=\"its directory is gone\" advice=\"mount the "
                  "disk; to do without it, stop the volume and delete %s/.larder/subvolumes/%s\"",
                  sub->name, sub->id, sub->home->dir, sub->name);

    check->result = is_disk_error(err) ? IDENTITY_UNREADABLE : IDENTITY_MISMATCH;
}

/* Returns true, and logs it, if a disk without an identity must be refused because it ignores case.
 * A disk that already has objects is accepted. So is any disk if DIR ignores case too, because an
 * earlier release has then created the volume, which still needs its remaining subvolumes. */
static bool refuse_if_ignores_case(const struct subvolume *sub, int fd, enum log_level level)
{
    if (!letter_case_is_ignored(fd) || letter_case_is_ignored(sub->home->dir_fd) ||
        owners_disk_has_objects(fd))
        return false;

    log_event(level, "subvolume",
              "subvolume=\"%s\" error=\"the disk is not used: " LETTER_CASE_ERROR
              "\" advice=\"" LETTER_CASE_ADVICE "\"",
              sub->name);
    return true;
}

/* Returns a number that changes if the identity file is replaced or removed. Unlike reading the
 * file, this sets no access time, which would wake a sleeping disk. */
static uint64_t read_id_version(int root)
{
    struct stat info;
    if (fstatat(root, ".larder/id", &info, 0))
        return 0;
    return info.st_ino + nanoseconds(info.st_ctim);
}

/* Runs a read test, and reports a bad sector that it has had to avoid. The caller holds check_lock.
 */
static enum read_result run_read_test(struct subvolume *sub)
{
    bool had_substitute = sub->substitute.len > 0;
    enum read_result result =
        read_test_run(sub->home->dir_fd, directory_name(sub), &sub->substitute);
    if (sub->substitute.len && !had_substitute)
        note_error(sub, "probe", "read", ".larder/id", EIO, false);
    return result;
}

/* Assumes that the disk is the one that the last check found, without reading its identity. */
static void keep_identity(const struct subvolume *sub, struct check *check)
{
    check->result = IDENTITY_MATCH;
    check->no_attributes = sub->no_attributes;
    memcpy(check->id, sub->id, sizeof check->id);
}

/* Reads the file system's statistics, and then checks the disk's identity. An unchanged identity
 * file is not read if the disk rests, or if that file is on a bad sector. */
static void examine(struct subvolume *sub, struct check *check, int fd)
{
    if (fstat(fd, &check->directory) || fstatvfs(fd, &check->fs)) {
        log_event(check->level, "subvolume", "subvolume=\"%s\" doing=statvfs error=\"%s\"",
                  sub->name, strerror(errno));
        check->result = IDENTITY_UNREADABLE;
        return;
    }

    check->first = check->directory.st_dev != sub->device || check->directory.st_ino != sub->inode;
    check->id_version = read_id_version(fd);
    bool is_unchanged = !check->first && check->id_version == sub->id_version;
    if (is_unchanged && (check->rests || sub->substitute.len)) {
        keep_identity(sub, check);
        return;
    }

    check->no_attributes =
        fgetxattr(fd, "user.larder.md5", NULL, 0) < 0 && (errno == EOPNOTSUPP || errno == ENOSYS);
    check->result = identity_check(fd, sub->home, sub->name, sub->id, check->level, check->id);

    /*
     * If only the identity file is on a bad sector, the disk is still the one that was last found.
     */
    if (is_unchanged && check->result == IDENTITY_UNREADABLE) {
        (void)run_read_test(sub);
        if (sub->substitute.len)
            keep_identity(sub, check);
    }

    check->ignores_case = letter_case_is_ignored(fd);
    bool has_no_identity = check->result == IDENTITY_MATCH && !check->id[0];
    if (check->ignores_case && has_no_identity && refuse_if_ignores_case(sub, fd, check->level))
        check->result = IDENTITY_MISMATCH;
}

/* Removes the temporary files of earlier processes. This process's files are kept, because a disk
 * can reappear while a PUT is writing to it. After a failure, a later check tries again. */
static void clear_temp(struct subvolume *sub, int fd)
{
    const char *own_prefix = sub->home->temp_prefix;
    char path[sizeof ".larder/tmp/" + NAME_MAX];
    DIR *dir = disk_list(fd, ".larder/tmp", 0);
    unsigned removed = 0;
    const struct dirent *entry;

    while (dir && (entry = readdir(dir))) {
        if (entry->d_name[0] == '.' || !strncmp(entry->d_name, own_prefix, strlen(own_prefix)))
            continue;
        (void)snprintf(path, sizeof path, ".larder/tmp/%s", entry->d_name);
        if (sub->home->disk->unlink(fd, path)) {
            log_event(LOG_WARN, "subvolume", "doing=\"remove temp file %s\" error=\"%s\"",
                      entry->d_name, strerror(errno));
            subvolume_remove_temp_later(sub, path);
        } else {
            removed++;
        }
    }

    if (removed > 0)
        log_event(LOG_INFO, "subvolume", "temp_files_removed=%u", removed);
    if (dir)
        (void)closedir(dir);
}

/* Returns the number of quarantined replicas, not counting their notes (see
 * volume/scrub/quarantine.h). */
static uint64_t count_quarantined(int fd, uint64_t if_unreadable)
{
    DIR *dir = disk_list(fd, ".larder/quarantine", 0);
    if (!dir)
        return errno == ENOENT ? 0 : if_unreadable;

    uint64_t count = 0;
    const struct dirent *entry;
    while ((entry = readdir(dir))) {
        const char *end = strrchr(entry->d_name, '.');
        bool is_note = end && (!strcmp(end, ".untold") || !strcmp(end, ".reason"));
        if (entry->d_name[0] != '.' && !is_note)
            count++;
    }
    (void)closedir(dir);
    return count;
}

void subvolume_recount_quarantined(struct subvolume *sub, int root)
{
    uint64_t count = count_quarantined(root, UINT64_MAX);
    (void)pthread_mutex_lock(&sub->lock);
    if (count != UINT64_MAX)
        sub->quarantined = count;
    (void)pthread_mutex_unlock(&sub->lock);
}

/* Publishes the result of a check that found the disk missing, unusable or unreadable. If the
 * directory has simply never been created, `problem_logged` stays false, so that the first real
 * problem is still logged as an error. */
static void publish_absent(struct subvolume *sub, const struct check *check)
{
    bool unreadable = check->result == IDENTITY_UNREADABLE;

    (void)pthread_mutex_lock(&sub->lock);
    sub->present = sub->unreadable = false;
    sub->refused = check->refused;
    sub->problem_logged = check->refused || sub->id[0] || sub->was_present;
    sub->failed = sub->failed || unreadable;
    sub->errors += unreadable;
    sub->device = 0;
    sub->inode = 0;

    if (!sub->id[0])
        sub->was_present = false; /* without an identity, a removed directory is no loss */

    evaluate(sub);
    (void)pthread_mutex_unlock(&sub->lock);
}

/* Records whether the file system ignores case. Only a disk that has just appeared clears the flag,
 * so that a check which fails to notice it does not end the protection. The caller holds
 * check_lock. */
static void note_letter_case(struct subvolume *sub, bool ignores_case, bool new_disk)
{
    if (ignores_case && !sub->ignores_case)
        log_event(LOG_WARN, "subvolume",
                  "subvolume=\"%s\" error=\"" LETTER_CASE_ERROR "; such writes are refused, and "
                  "all requests are slower\" advice=\"drain the volume, and " LETTER_CASE_ADVICE
                  "\"",
                  sub->name);
    if (ignores_case || new_disk)
        sub->ignores_case = ignores_case;
}

/* The two trees of a subvolume have about 2^17 directories, which hardly matter to a file system
 * that has PLENTY of inodes left. Clients can use up FEW inodes before the next check and its sweep
 * would help. */
bool subvolume_is_short_of_inodes(uint64_t available, uint64_t total)
{
    enum { FEW = 1 << 13, PLENTY = 1 << 21 };
    if (total == 0) /* The file system has no fixed number of inodes. */
        return false;
    return available < FEW || (available < total / 2 && available < PLENTY);
}

bool subvolume_saves_inodes(const struct subvolume *sub)
{
    return sub->saves_inodes;
}

_Atomic unsigned *subvolume_sweep_position(struct subvolume *sub)
{
    return &sub->sweep_position;
}

/* A disk keeps saving inodes when the shortage ends, because each new shortage would otherwise need
 * another sweep. The caller holds check_lock. */
static void note_inodes(struct subvolume *sub, const struct check *check)
{
    if (check->first) {
        sub->saves_inodes = false;
        sub->sweep_position = 0;
    }

    if (sub->saves_inodes || !subvolume_is_short_of_inodes(check->fs.f_favail, check->fs.f_files))
        return;
    sub->saves_inodes = true;
    log_event(LOG_INFO, "subvolume",
              "subvolume=\"%s\" free_inodes=%llu doing=\"remove empty directories from now on\"",
              sub->name, (unsigned long long)check->fs.f_favail);
}

/* Publishes the result of a check that found the right disk. `failed` is not cleared, because the
 * data of a failed sync is lost even if the disk seems healthy again. */
static void publish(struct subvolume *sub, const struct check *check)
{
    const struct statvfs *fs = &check->fs;
    atomic_store(&sub->queue, disk_queue_of(sub->home->queues, check->directory.st_dev));

    (void)pthread_mutex_lock(&sub->lock);
    memcpy(sub->id, check->id, sizeof sub->id);
    sub->present = sub->was_present = true;
    sub->refused = sub->problem_logged = false;
    sub->unreadable = sub->unreadable && !check->first;
    sub->device = check->directory.st_dev;
    sub->inode = check->directory.st_ino;

    /* f_bavail is the space available to this process; f_bfree includes the space reserved for
     * root. File systems without a fixed number of inodes report 0 in f_files. */
    sub->free = (uint64_t)fs->f_bavail * fs->f_frsize;
    sub->total = (uint64_t)fs->f_blocks * fs->f_frsize;
    sub->used = (uint64_t)(fs->f_blocks - fs->f_bfree) * fs->f_frsize;
    sub->files = fs->f_files > fs->f_ffree ? fs->f_files - fs->f_ffree : 0;
    sub->inodes_percent =
        fs->f_files > fs->f_favail
            ? (uint64_t)(100 * (double)(fs->f_files - fs->f_favail) / (double)fs->f_files)
            : 0;

    sub->full = (fs->f_files > 0 && fs->f_favail == 0) || is_full(sub, sub->free);
    sub->mounted_read_only = (fs->f_flag & ST_RDONLY) != 0;
    sub->no_attributes = check->no_attributes;
    if (check->first)
        sub->quarantined = check->quarantined;

    evaluate(sub);
    (void)pthread_mutex_unlock(&sub->lock);
}

/* Logs that the check could not run. The previous state remains in effect. */
static void postpone(struct subvolume *sub, enum log_level level)
{
    log_event(level, "subvolume",
              "subvolume=\"%s\" error=\"the disk was not checked: out of file descriptors or "
              "memory\" advice=\"raise the limit (ulimit -n), or lower --max-connections\"",
              sub->name);
    sub->problem_logged = true;
}

/*
 * Checks the disk and publishes the result. The caller holds check_lock.
 *
 * A disk that has just appeared is synced before it is used. A killed process may have left files
 * that are visible but not durable, and a master could otherwise come to rely on them.
 */
static void check_disk(struct subvolume *sub, bool rests)
{
    struct check check = {.result = IDENTITY_MISMATCH,
                          .rests = rests,
                          .level = sub->problem_logged ? LOG_DEBUG : LOG_ERROR};

    int fd = -1;
    if (home_is_unchanged(sub->home)) {
        fd = openat(sub->home->dir_fd, directory_name(sub), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0)
            examine(sub, &check, fd);
        else
            note_open_failure(sub, &check, errno);
    }

    if (check.result == IDENTITY_MATCH) {
        if (check.first) {
            subvolume_note_use(sub);
            buf_free(&sub->substitute);
            clear_temp(sub, fd);
            sub->marks = identity_marks(fd);
            check.quarantined = count_quarantined(fd, 0);
            /* A process that crashed may have renamed files without syncing their directories. */
            if (sub->home->sync && syncfs(fd))
                (void)subvolume_sync_error(sub, "-", "syncfs", directory_name(sub), errno);
        }

        sub->id_version = check.id_version;
        disk_owner_read(&sub->owner, sub->name, fd, check.first);
        note_letter_case(sub, check.ignores_case, check.first);
        note_inodes(sub, &check);
        publish(sub, &check);
    } else if (check.result == IDENTITY_UNKNOWN) {
        postpone(sub, check.level);
    } else {
        check.refused = check.refused || fd >= 0;
        publish_absent(sub, &check);
    }

    if (fd >= 0)
        (void)close(fd);
}

/* Warns once if the file system has no extended attributes. The caller holds check_lock. */
static void warn_if_no_xattrs(struct subvolume *sub)
{
    if (!sub->no_attributes || sub->xattrs_logged)
        return;
    sub->xattrs_logged = true;
    log_event(LOG_WARN, "subvolume",
              "subvolume=\"%s\" error=\"its file system has no extended attributes, so objects are "
              "stored without their MD5 and corruption is neither detected nor repaired\" "
              "advice=\"use ext4, XFS, or NFS 4.2 or later\"",
              sub->name);
}

/* Syncs a temporary file to find out whether a stalled disk has recovered. Such a disk gets no new
 * objects, so no other sync would show that. */
static void probe_sync(struct subvolume *sub)
{
    char name[SUBVOLUME_TEMP_NAME];
    enum status st;
    const struct disk *disk = sub->home->disk;
    int root = subvolume_enter(sub, SUBVOLUME_DELETE, "probe", &st);
    if (root < 0)
        return;

    int fd = subvolume_make_temp(sub, root, name);
    int err = disk_queue_sync_one(subvolume_queue(sub), disk, fd >= 0 ? fd : root);
    if (err)
        (void)subvolume_sync_error(sub, "probe", "fsync", name, err);

    if (fd >= 0) {
        (void)disk->close(fd);
        if (disk->unlink(root, name))
            subvolume_remove_temp_later(sub, name);
    }
    (void)disk->close(root);
}

/* Updates the write stamp (write_stamp.h). `root` is the subvolume's directory. The stamp of a
 * resting disk is not even read, unless it has to rise. */
static void update_stamp(struct subvolume *sub, int root)
{
    (void)pthread_mutex_lock(&sub->lock);
    struct write_stamp stamp = sub->stamp;
    uint64_t writes = sub->writes;
    bool is_current = stamp.first && stamp.writes_covered == writes;
    bool starts = sub->id[0] && !sub->stamping && !(is_current && subvolume_is_resting(sub));
    sub->stamping = sub->stamping || starts;
    (void)pthread_mutex_unlock(&sub->lock);
    if (!starts)
        return;

    enum status st = write_stamp_update(&stamp, subvolume_queue(sub), root, writes);

    (void)pthread_mutex_lock(&sub->lock);
    bool is_new_failure = st && !sub->stamp_failed;

    /* Only the first of a series of failures is logged. The series ends when the stamp changes. */
    sub->stamp_failed = st || (sub->stamp_failed && stamp.last == sub->stamp.last);
    sub->stamp = stamp;
    sub->stamping = false;
    (void)pthread_mutex_unlock(&sub->lock);

    if (is_new_failure)
        log_event(LOG_WARN, "subvolume",
                  "subvolume=\"%s\" doing=\"update .larder/stamp\" error=\"%s\" advice=\"check the "
                  "disk; until this succeeds, the master may not notice a rollback of the disk\"",
                  sub->name, status_text(st));
}

/* Removes leftover temporary files. Also saves the write stamp and the owners' epoch numbers, which
 * needs syncs. A disk whose syncs hang must remain readable, but a hung check makes the disk count
 * as missing. So this function runs after the check, without check_lock. */
static void write_pending(struct subvolume *sub)
{
    struct disk_queue *queue = subvolume_queue(sub);
    if (disk_queue_stalled_ms(queue) || subvolume_state(sub) >= SUBVOLUME_READ_ONLY)
        return;

    int root = openat(sub->home->dir_fd, directory_name(sub), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return;

    if (subvolume_is_at(sub, root)) {
        if (!subvolume_is_resting(sub) && disk_queue_stamp_begin(queue)) {
            disk_queue_test_freeze(queue, root);
            disk_queue_stamp_end(queue);
        }

        remove_leftovers(sub, root);
        update_stamp(sub, root);
        if (disk_queue_stamp_begin(queue)) {
            disk_owner_save(&sub->owner, queue, root, false);
            disk_queue_stamp_end(queue);
        }
    }
    (void)close(root);
}

/* Records the start of a check, or its end if `since` is 0. The queue gets the time too, so that
 * the other subvolumes on the same disk notice a hang. */
static void set_checking(struct subvolume *sub, struct disk_queue *queue, uint64_t since)
{
    (void)pthread_mutex_lock(&sub->lock);
    uint64_t took = since ? 0 : loop_now_ms() - sub->checking_since;
    sub->checking_since = since;
    (void)pthread_mutex_unlock(&sub->lock);
    disk_queue_set_check_start(queue, since);

    if (took > stuck_after_ms(sub))
        log_event(LOG_WARN, "subvolume",
                  "subvolume=\"%s\" event=hung seconds=%llu advice=\"the disk responds again; "
                  "check its load and the kernel log\"",
                  sub->name, (unsigned long long)took / 1000);
}

/*
 * Makes the disk count as missing while it fails its read test. After such a failure, it stays
 * read-only until a restart.
 */
static void publish_read_test(struct subvolume *sub, const struct shared_read_test *test)
{
    (void)pthread_mutex_lock(&sub->lock);
    if (test->failed && !sub->unreadable) {
        log_event(LOG_ERROR, "subvolume",
                  "subvolume=\"%s\" error=\"the disk fails every read\" advice=\"check the kernel "
                  "log and the cables, or replace the disk\"",
                  sub->name);
        sub->failed = true;
        sub->errors++;
    }

    sub->unreadable = test->failed;
    sub->tested_ms = test->began_ms;
    evaluate(sub);
    (void)pthread_mutex_unlock(&sub->lock);
}

/* Tests the disk, unless another subvolume on it has just done so. The caller holds check_lock. */
static void test_reads(struct subvolume *sub, struct disk_queue *queue)
{
    struct shared_read_test test = disk_queue_read_test(queue);
    uint64_t now = loop_now_ms();
    bool is_due = test.device != sub->device || now - test.ended_ms >= TEST_READ_MS;
    if (is_due)
        warn_if_no_xattrs(sub);

    /* An empty subvolume has nothing to read, so the next subvolume tries too. */
    if (is_due || !test.is_conclusive) {
        set_checking(sub, queue, now);
        enum read_result result = run_read_test(sub);
        set_checking(sub, queue, 0);

        /* A test that could not run keeps the time of the last one, so commands keep waiting. */
        test = (struct shared_read_test){.device = sub->device,
                                         .began_ms = result == READ_UNKNOWN ? sub->tested_ms : now,
                                         .ended_ms = loop_now_ms(),
                                         .is_conclusive =
                                             result == READ_PASSED || result == READ_FAILED};
        test.failed = test.is_conclusive ? result == READ_FAILED : sub->unreadable;
        disk_queue_set_read_test(queue, test);
    }
    publish_read_test(sub, &test);

    /* A failed disk does not rest, because no request would wake it to notice its recovery. */
    if (test.failed)
        subvolume_note_use(sub);
}

/* Without `wait`, a disk whose check is already slow is skipped, so that a second thread does not
 * get stuck on it. */
bool subvolume_check(struct subvolume *sub, bool wait)
{
    struct disk_queue *queue = subvolume_queue(sub);
    uint64_t since = subvolume_device(sub) ? disk_queue_check_start(queue) : 0;
    if (!wait && since != 0 && loop_now_ms() - since > CHECK_SLOW_MS)
        return false;

    if (wait)
        (void)pthread_mutex_lock(&sub->check_lock);
    else if (pthread_mutex_trylock(&sub->check_lock))
        return false;

    set_checking(sub, queue, loop_now_ms());
    check_disk(sub, !wait && subvolume_is_resting(sub));
    set_checking(sub, queue, 0);

    queue = subvolume_queue(sub);
    if (!wait && subvolume_device(sub) && !subvolume_is_resting(sub))
        test_reads(sub, queue);
    (void)pthread_mutex_unlock(&sub->check_lock);

    if (!wait && subvolume_device(sub) && disk_queue_needs_probe(queue))
        probe_sync(sub);
    if (!wait)
        write_pending(sub);
    return true;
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
        if (!st && refuse_if_ignores_case(sub, fd, LOG_ERROR))
            st = ST_UNAVAILABLE;
        if (!st)
            st = identity_assign(fd, sub->home, sub->name, id);
        disk_queue_wait_end(queue, began);
    }

    if (!has_id && !st) {
        note_letter_case(sub, letter_case_is_ignored(fd), false);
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
    const char *name = directory_name(sub);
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
    (void)pthread_mutex_lock(&sub->lock);
    bool known =
        sub->present && sub->device == directory->st_dev && sub->inode == directory->st_ino;
    *has_id = sub->id[0] != '\0';
    (void)pthread_mutex_unlock(&sub->lock);
    return known;
}

bool subvolume_is_at(struct subvolume *sub, int root)
{
    struct stat directory;
    bool has_id;
    return fstat(root, &directory) == 0 && is_known(sub, &directory, &has_id);
}

/* Verifies that the open directory is on the right disk. If it is not the directory that the last
 * check found, the disk is checked again. That can change the state, so admit_again() is then
 * repeated too. */
static enum status verify(struct subvolume *sub, int fd, enum subvolume_use use,
                          const char *request)
{
    struct stat directory;
    bool has_id;
    if (sub->home->disk->stat(fd, &directory))
        return subvolume_error(sub, request, "stat", directory_name(sub), errno);

    if (!is_known(sub, &directory, &has_id)) {
        (void)subvolume_check(sub, true);
        if (!is_known(sub, &directory, &has_id))
            return ST_UNAVAILABLE;
        enum status admitted = admit_again(sub, use);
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
    *st = admit_again(sub, use);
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
            (void)subvolume_check(sub, true);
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

    int len = snprintf(path, sizeof path, "%s/%s", directory_name(sub), file);
    if (len >= (int)sizeof path)
        return -1;
    return subvolume_disk(sub)->open_cached(sub->home->dir_fd, path, flags);
}
