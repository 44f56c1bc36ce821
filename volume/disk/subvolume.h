/*
 * A subvolume is a directory of the volume, DIR/svXX, that usually has its own disk. This module
 * tracks its identity, state, free space and errors.
 *
 * No descriptor stays open between operations, so the disk can be unmounted and mounted at any
 * time. Each operation opens the directory with subvolume_enter().
 *
 * All functions may be called on any thread. An event loop must not call those that access the
 * disk, or subvolume_lock().
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/base/files/durable.h"
#include "common/base/status.h"
#include "common/format/format_marks.h"
#include "common/protocol/volume_health.h"
#include "volume/disk/path.h"
#include "volume/disk/write_stamp.h"

struct disk;
struct disk_owner;
struct disk_queue;
struct disk_queues;
struct subvolume;

enum subvolume_use {
    SUBVOLUME_READ,
    SUBVOLUME_DELETE,       /* changes the disk, but needs no free space */
    SUBVOLUME_WRITE,        /* creates the directory and its identity if necessary */
    SUBVOLUME_CONVERT,      /* the same, but may use half of the reserve */
    SUBVOLUME_REPAIR,       /* the same, but may use three quarters of the reserve */
    SUBVOLUME_WRITE_RESERVE /* the same, but may use seven eighths of it or more */
};

/* A consistent snapshot of a subvolume's state. */
struct subvolume_report {
    char name[PATH_SUBVOLUME_NAME];
    enum subvolume_state state;
    uint64_t free, total;       /* bytes */
    uint64_t usable;            /* bytes that objects can take before the disk is full */
    uint64_t used, files;       /* bytes and inodes in use on the whole file system */
    uint64_t inodes_percent;    /* the share of the inodes that is used, or 0 without a limit */
    uint64_t errors;            /* errors since the process started */
    uint64_t quarantined;       /* corrupt replicas in the quarantine */
    uint64_t stalled_ms;        /* see disk_queue_stalled_ms() */
    uint64_t tested_ms;         /* loop_now_ms() when the last completed read test began, or 0 */
    bool slow;                  /* See disk_queue_is_slow(). */
    char id[IDENTITY_SIZE + 1]; /* the expected identity; empty if there is none yet */
    struct write_stamp stamp;
    dev_t device;         /* equal for subvolumes on the same file system */
    struct drives drives; /* see sysfs_drives_of() */
    bool present;         /* false if the subvolume has never existed */
    bool no_attributes;   /* MD5s cannot be stored, so corruption goes undetected */
};

/* Selects the default reserve, which is 5% of the disk, but normally 20 MiB to 1 GiB. */
#define SUBVOLUME_RESERVE_DEFAULT UINT64_MAX

/* The settings that all subvolumes of a volume share. subvolumes.c owns this struct, and does not
 * change it after the first subvolume is created. */
struct subvolume_home {
    const char *dir;            /* the path of DIR, as given in --dir */
    int dir_fd;                 /* DIR, which stays open until shutdown */
    int records_fd;             /* DIR/.larder/subvolumes */
    const struct disk *disk;    /* not owned */
    struct disk_queues *queues; /* not owned */
    uint64_t reserve;           /* a QUANTITY_SPACE, or SUBVOLUME_RESERVE_DEFAULT */
    bool sync;                  /* false with --sync=none */
    unsigned spin_up_ms;        /* 0, unless the disks may sleep; see subvolume_is_resting() */
    char temp_prefix[20];       /* starts the names of this process's temporary files */
};

/* Creates a subvolume in memory. It counts as missing until its first check. `recorded` is its
 * identity according to DIR/.larder/subvolumes, or "", and is copied. `home` must outlive the
 * subvolume. */
[[nodiscard]] struct subvolume *subvolume_new(const struct subvolume_home *home, unsigned index,
                                              const char *recorded);
/* Frees a subvolume that is no longer in use. NULL is allowed. */
void subvolume_free(struct subvolume *sub);

/*
 * Checks the disk's identity, free space and mount flags. The first check of a disk also reads its
 * owners, removes the temporary files of earlier processes, and syncs it. Blocks, and first waits
 * for any other thread that is checking the subvolume.
 */
void subvolume_check(struct subvolume *sub);
/* Does the periodic work: checks the disk, tests it with a read (read_test.h), saves the write
 * stamp (write_stamp.h) and the owners' epoch numbers (owner.h), and removes the files of
 * subvolume_remove_temp_later(). Blocks, but returns false at once if another thread is checking
 * the subvolume or the disk hangs. */
bool subvolume_tend(struct subvolume *sub);

/* If the disks may sleep, a disk is *resting* once it has not been used for ten seconds.
 * subvolume_tend() then does only what the kernel can answer from memory, so it notices an
 * unmounted disk, but not one that hangs or fails. Neither function waits for the disk. */
bool subvolume_is_resting(const struct subvolume *sub);
/* Ends the rest. subvolume_enter() does that too. */
void subvolume_note_use(struct subvolume *sub);

/* Returns the last known state, or SUBVOLUME_MISSING if a check of the disk has hung for 10
 * seconds. */
enum subvolume_state subvolume_state(struct subvolume *sub);
void subvolume_report(struct subvolume *sub, struct subvolume_report *report);
/* Returns the device number of the file system, or 0 if the disk is missing or has not been checked
 * yet. */
dev_t subvolume_device(struct subvolume *sub);
/* Returns the queue whose threads do this disk's I/O. */
struct disk_queue *subvolume_queue(struct subvolume *sub);

/* Decides from the last known state, without disk I/O, whether an operation may proceed. `bytes` is
 * the size of the object to write, or 0 if it is unknown. Returns ST_OK, ST_UNAVAILABLE if the disk
 * is missing, ST_READ_ONLY or ST_NO_SPACE. */
[[nodiscard]] enum status subvolume_admit(struct subvolume *sub, enum subvolume_use use,
                                          uint64_t bytes);

/*
 * Opens the subvolume's directory for one operation, and verifies that it is on the right disk.
 * Blocks. A write must have passed subvolume_admit(), and waits if the disk hangs.
 *
 * Returns a descriptor, which the caller closes through subvolume_disk(). On failure it returns -1
 * and sets *st, for example to a result of subvolume_admit(), or to ST_NOT_FOUND if the directory
 * does not exist.
 */
[[nodiscard]] int subvolume_enter(struct subvolume *sub, enum subvolume_use use,
                                  const char *request, enum status *st);
/* Returns true if the open directory `root` is still the subvolume's. A disk can be replaced during
 * an upload. */
[[nodiscard]] bool subvolume_is_at(struct subvolume *sub, int root);

/* Opens a file of the subvolume for reading, without waiting for the disk. Returns -1 if that is
 * not possible for any reason. It does not verify that the right disk is mounted. The caller must
 * therefore check that the file has the device and inode of one that it opened earlier through
 * subvolume_enter(). */
[[nodiscard]] int subvolume_open_cached(struct subvolume *sub, const char *file, int flags);

/*
 * Records and logs that an operation failed with errno `err`, and returns the status for the
 * client. `doing` is a verb such as "write", and `path` is relative to the subvolume.
 *
 * An I/O error makes the subvolume read-only until a restart. ENOSPC makes it full and EROFS makes
 * it read-only, both until a check finds otherwise.
 */
enum status subvolume_error(struct subvolume *sub, const char *request, const char *doing,
                            const char *path, int err);

/* Like subvolume_error(), but for a failed sync. Any errno makes the disk read-only until a
 * restart, because the kernel may afterwards report success for data that it has dropped. */
enum status subvolume_sync_error(struct subvolume *sub, const char *request, const char *doing,
                                 const char *path, int err);

/* Returns true after an I/O error or a failed sync. No write may be acknowledged from then on, even
 * if its own sync succeeded. */
bool subvolume_failed(struct subvolume *sub);

const struct disk *subvolume_disk(const struct subvolume *sub);
const char *subvolume_name(const struct subvolume *sub);
/* Returns the ownership state, for use by owner.c. */
struct disk_owner *subvolume_owner(struct subvolume *sub);

/* subvolume_make_temp() creates a temporary file for writing, and stores its path, relative to the
 * subvolume's directory `root`, in `name`. It returns the descriptor, or -1 with errno set. */
enum { SUBVOLUME_TEMP_NAME = 64 };
[[nodiscard]] int subvolume_make_temp(struct subvolume *sub, int root,
                                      char name[SUBVOLUME_TEMP_NAME]);
/* Chooses a unique path for a temporary file, without creating the file. */
void subvolume_name_temp(struct subvolume *sub, char name[SUBVOLUME_TEMP_NAME]);
/* Hands over a temporary file that the caller no longer uses, but could not remove. A later
 * subvolume_tend() removes it once the disk is writable. */
void subvolume_remove_temp_later(struct subvolume *sub, const char *name);

/* Like subvolume_admit(), but also sets the bytes aside until subvolume_release_space(). Other
 * reservations cannot use them, so writes that begin together stay within their part of the
 * reserve. Blocks. */
[[nodiscard]] enum status subvolume_reserve_space(struct subvolume *sub, enum subvolume_use use,
                                                  uint64_t bytes);
void subvolume_release_space(struct subvolume *sub, uint64_t bytes);

/* Subtracts a newly written object from the free space, without waiting for the next check. */
void subvolume_note_written(struct subvolume *sub, uint64_t bytes);

/* Changes the number of bytes in temporary files that are removed well before the disk fills up.
 * subvolume_admit() counts them as free, and subvolume_has_spare_space() does not. */
void subvolume_add_reclaimable(struct subvolume *sub, int64_t bytes);
/* Returns true if the disk is up, and has `bytes` of free space in addition to the reserve. */
[[nodiscard]] bool subvolume_has_spare_space(struct subvolume *sub, uint64_t bytes);

/* Returns true if a file system with these numbers of inodes should do without empty directories.
 * `total` is 0 if it has no fixed number. */
[[nodiscard]] bool subvolume_is_short_of_inodes(uint64_t available, uint64_t total);
/* Returns true if the disk has been short of inodes since it appeared. Its empty directories are
 * then removed (parents.h and empty_directories.h). */
[[nodiscard]] bool subvolume_saves_inodes(const struct subvolume *sub);
/* Returns the position of empty_directories.c, which is 0 for a disk that has just appeared. */
_Atomic unsigned *subvolume_sweep_position(struct subvolume *sub);

/* Gives the disk a mark (identity.h), unless it has it. Blocks. */
[[nodiscard]] enum status subvolume_add_mark(struct subvolume *sub, enum format_mark mark,
                                             const char *request);
[[nodiscard]] unsigned subvolume_marks(const struct subvolume *sub);

/* Counts one more quarantined replica. */
void subvolume_add_quarantined(struct subvolume *sub);
/* Recounts the quarantined replicas. `root` is the subvolume's directory. Blocks. */
void subvolume_recount_quarantined(struct subvolume *sub, int root);

/* Serializes read-modify-write updates of small files, such as tombstones. Do not hold this lock
 * during a sync. */
void subvolume_lock(struct subvolume *sub);
void subvolume_unlock(struct subvolume *sub);
