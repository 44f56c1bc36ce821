/* Checks a subvolume's disk, and publishes the results. subvolume_state.h has the rules. */
#include "volume/disk/subvolume_state.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/base/nanoseconds.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/identity.h"
#include "volume/disk/letter_case.h"
#include "volume/disk/read_test.h"
#include "volume/disk/sysfs_drives.h"

enum {
    CHECK_SLOW_MS = 1000, /* a check that takes longer may be hung */
    TEST_READ_MS = 500    /* minimum time between test reads of one disk */
};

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
    struct drives drives;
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

    bool is_link =
        err == ENOENT &&
        !fstatat(sub->home->dir_fd, subvolume_directory_name(sub), &info, AT_SYMLINK_NOFOLLOW) &&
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

bool subvolume_refuse_if_ignores_case(const struct subvolume *sub, int fd, enum log_level level)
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

/* Runs a read test, and reports a bad sector that it has had to avoid. The caller holds
 * check_lock. */
static enum read_result run_read_test(struct subvolume *sub)
{
    bool had_substitute = sub->substitute.len > 0;
    enum read_result result =
        read_test_run(sub->home->dir_fd, subvolume_directory_name(sub), &sub->substitute);
    if (sub->substitute.len && !had_substitute)
        subvolume_note_error(sub, "probe", "read", ".larder/id", EIO, false);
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

    /* A file system that has changed its size may have been extended to another drive. */
    bool is_resized = (uint64_t)check->fs.f_blocks * check->fs.f_frsize != sub->total;
    check->drives = check->first || is_resized ? sysfs_drives_of(fd) : sub->drives;

    check->id_version = read_id_version(fd);
    bool is_unchanged = !check->first && check->id_version == sub->id_version;
    if (is_unchanged && (check->rests || sub->substitute.len)) {
        keep_identity(sub, check);
        return;
    }

    check->no_attributes =
        fgetxattr(fd, "user.larder.md5", NULL, 0) < 0 && (errno == EOPNOTSUPP || errno == ENOSYS);
    check->result = identity_check(fd, sub->home, sub->name, sub->id, check->level, check->id);

    /* If only the identity file is on a bad sector, the disk is still the one that was last
     * found. */
    if (is_unchanged && check->result == IDENTITY_UNREADABLE) {
        (void)run_read_test(sub);
        if (sub->substitute.len)
            keep_identity(sub, check);
    }

    check->ignores_case = letter_case_is_ignored(fd);
    bool has_no_identity = check->result == IDENTITY_MATCH && !check->id[0];
    if (check->ignores_case && has_no_identity &&
        subvolume_refuse_if_ignores_case(sub, fd, check->level))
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
    SCOPED_LOCK(&sub->lock);
    if (count != UINT64_MAX)
        sub->quarantined = count;
}

/* Publishes the result of a check that found the disk missing, unusable or unreadable. If the
 * directory has simply never been created, `problem_logged` stays false, so that the first real
 * problem is still logged as an error. */
static void publish_absent(struct subvolume *sub, const struct check *check)
{
    bool unreadable = check->result == IDENTITY_UNREADABLE;

    SCOPED_LOCK(&sub->lock);
    sub->present = sub->unreadable = false;
    sub->refused = check->refused;
    sub->problem_logged = check->refused || sub->id[0] || sub->was_present;
    sub->failed = sub->failed || unreadable;
    sub->errors += unreadable;
    sub->device = 0;
    sub->inode = 0;

    if (!sub->id[0])
        sub->was_present = false; /* without an identity, a removed directory is no loss */

    subvolume_evaluate(sub);
}

void subvolume_note_letter_case(struct subvolume *sub, bool ignores_case, bool new_disk)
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

    SCOPED_LOCK(&sub->lock);
    memcpy(sub->id, check->id, sizeof sub->id);
    sub->present = sub->was_present = true;
    sub->refused = sub->problem_logged = false;
    sub->unreadable = sub->unreadable && !check->first;
    sub->device = check->directory.st_dev;
    sub->inode = check->directory.st_ino;
    sub->drives = check->drives;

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

    sub->full = (fs->f_files > 0 && fs->f_favail == 0) || subvolume_is_full(sub, sub->free);
    sub->mounted_read_only = (fs->f_flag & ST_RDONLY) != 0;
    sub->no_attributes = check->no_attributes;
    if (check->first)
        sub->quarantined = check->quarantined;

    subvolume_evaluate(sub);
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

/* Records the start of a check, or its end if `since` is 0. The queue gets the time too, so that
 * the other subvolumes on the same disk notice a hang. */
static void set_checking(struct subvolume *sub, struct disk_queue *queue, uint64_t since)
{
    (void)pthread_mutex_lock(&sub->lock);
    uint64_t took = since ? 0 : loop_now_ms() - sub->checking_since;
    sub->checking_since = since;
    (void)pthread_mutex_unlock(&sub->lock);
    disk_queue_set_check_start(queue, since);

    if (took > subvolume_stuck_after_ms(sub))
        log_event(LOG_WARN, "subvolume",
                  "subvolume=\"%s\" event=hung seconds=%llu advice=\"the disk responds again; "
                  "check its load and the kernel log\"",
                  sub->name, (unsigned long long)took / 1000);
}

/*
 * Checks the disk and publishes the result. The caller holds check_lock.
 *
 * A disk that has just appeared is synced before it is used. A killed process may have left files
 * that are visible but not durable, and a master could otherwise come to rely on them.
 */
static void check_disk(struct subvolume *sub, struct disk_queue *queue, bool rests)
{
    struct check check = {.result = IDENTITY_MISMATCH,
                          .rests = rests,
                          .level = sub->problem_logged ? LOG_DEBUG : LOG_ERROR};
    set_checking(sub, queue, loop_now_ms());

    int fd = -1;
    if (home_is_unchanged(sub->home)) {
        fd = openat(sub->home->dir_fd, subvolume_directory_name(sub),
                    O_RDONLY | O_DIRECTORY | O_CLOEXEC);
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
                (void)subvolume_sync_error(sub, "-", "syncfs", subvolume_directory_name(sub),
                                           errno);
        }

        sub->id_version = check.id_version;
        disk_owner_read(&sub->owner, sub->name, fd, check.first);
        subvolume_note_letter_case(sub, check.ignores_case, check.first);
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
    set_checking(sub, queue, 0);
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

/* Tries again to remove the files of subvolume_remove_temp_later(). A name is never used twice, so
 * this cannot hit an upload in progress. A failure was logged the first time, and is not again. */
static void remove_leftovers(struct subvolume *sub, int root)
{
    (void)pthread_mutex_lock(&sub->lock);
    SCOPED_BUF names = sub->leftovers;
    sub->leftovers = (struct buf){};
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

    int root = openat(sub->home->dir_fd, subvolume_directory_name(sub),
                      O_RDONLY | O_DIRECTORY | O_CLOEXEC);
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

/*
 * Makes the disk count as missing while it fails its read test. After such a failure, it stays
 * read-only until a restart.
 */
static void publish_read_test(struct subvolume *sub, const struct shared_read_test *test)
{
    SCOPED_LOCK(&sub->lock);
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
    subvolume_evaluate(sub);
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

void subvolume_check(struct subvolume *sub)
{
    struct disk_queue *queue = subvolume_queue(sub);
    SCOPED_LOCK(&sub->check_lock);
    check_disk(sub, queue, false);
}

/* A disk whose check is already slow is skipped, so that a second thread does not get stuck. */
bool subvolume_tend(struct subvolume *sub)
{
    struct disk_queue *queue = subvolume_queue(sub);
    uint64_t since = subvolume_device(sub) ? disk_queue_check_start(queue) : 0;
    if (since != 0 && loop_now_ms() - since > CHECK_SLOW_MS)
        return false;
    if (pthread_mutex_trylock(&sub->check_lock))
        return false;

    check_disk(sub, queue, subvolume_is_resting(sub));
    queue = subvolume_queue(sub);
    if (subvolume_device(sub) && !subvolume_is_resting(sub))
        test_reads(sub, queue);
    (void)pthread_mutex_unlock(&sub->check_lock);

    if (subvolume_device(sub) && disk_queue_needs_probe(queue))
        probe_sync(sub);
    write_pending(sub);
    return true;
}
