/*
 * The state of a subvolume, which only subvolume.c, subvolume_check.c and subvolume_space.c use.
 *
 * Only subvolume_evaluate() changes the state, which it derives from the other members. An I/O
 * error or a failed sync is remembered until the process restarts. Free space and the mount's state
 * are measured again by every check.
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
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "volume/disk/disk.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolume.h"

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
    struct drives drives;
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

/* --- In subvolume.c --- */

const char *subvolume_directory_name(const struct subvolume *sub);

uint64_t subvolume_stuck_after_ms(const struct subvolume *sub);

/*
 * Sets the state to the worst one that applies, and logs a change. The caller holds the lock.
 *
 * A subvolume that has failed before it was ever found counts as read-only rather than missing.
 * That way it is reported and refuses writes, but is not mistaken for an unmounted disk.
 */
void subvolume_evaluate(struct subvolume *sub);

/* Returns the current state, which is SUBVOLUME_MISSING if a check of the disk is hung. This is
 * computed at every use, because the hung thread cannot record it. The caller holds the lock. */
enum subvolume_state subvolume_state_now(struct subvolume *sub);

/* Logs an error and updates the state. `failed` makes the disk read-only until a restart. Running
 * out of space is not counted as an error unless `failed` is set. */
void subvolume_note_error(struct subvolume *sub, const char *request, const char *doing,
                          const char *path, int err, bool failed);

/* --- In subvolume_space.c --- */

/* Returns true if the free space is less than the reserve plus 1/32 of it. A disk that is already
 * full needs the reserve plus 1/16, so that its state does not flip with every object. The caller
 * holds the lock. */
bool subvolume_is_full(const struct subvolume *sub, uint64_t free);

/* Returns how many bytes can be written before subvolume_is_full() is true. The caller holds the
 * lock. */
uint64_t subvolume_usable_space(const struct subvolume *sub);

/*
 * Repeats the checks of subvolume_admit() just before the disk is used.
 *
 * A write that has already been admitted waits for a hung disk instead of failing, because its
 * sender cannot start over. For a write, this function therefore ignores a hung check of the disk.
 * When the disk recovers, the write often resumes before the check has finished. Refusing the write
 * at that point would fail it on a working disk.
 */
enum status subvolume_admit_again(struct subvolume *sub, enum subvolume_use use);

/* --- In subvolume_check.c --- */

/* Returns true, and logs it, if a disk without an identity must be refused because it ignores case.
 * A disk that already has objects is accepted. So is any disk if DIR ignores case too, because an
 * earlier release has then created the volume, which still needs its remaining subvolumes. */
bool subvolume_refuse_if_ignores_case(const struct subvolume *sub, int fd, enum log_level level);

/* Records whether the file system ignores case. Only a disk that has just appeared clears the flag,
 * so that a check which fails to notice it does not end the protection. The caller holds
 * check_lock. */
void subvolume_note_letter_case(struct subvolume *sub, bool ignores_case, bool new_disk);
