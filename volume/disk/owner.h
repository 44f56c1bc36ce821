/*
 * Decides which masters may change the disks of this volume (larder-protocol(7), 'Owners').
 *
 * An epoch is one run of a master on its index. A master claims a disk for its epoch, which becomes
 * the disk's owner. From then on, requests from other epochs cannot change the disk. In a store
 * with shards, a disk has one owner per shard, and all of them belong to the same store.
 *
 * An epoch also carries the number of the last durable change to its index. A disk saves the
 * highest number that it has seen, which lets a master notice that its index is an outdated copy.
 *
 * Requests without an epoch, such as those from curl or minikeyvalue, can create files, and can
 * replace or remove files that were created that way. While the disk is owned, they cannot change a
 * file that an epoch wrote.
 */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/owner.h"
#include "volume/disk/deleted_names.h"

struct disk_queue;
struct subvolume;
struct subvolumes;

/*
 * owners_note_request() notes that a request from `epoch` has arrived for one disk. If it returns
 * false, the request must be refused. It returns true in these cases:
 *
 * - The request has no epoch.
 * - `epoch` owns the disk, or the disk has no owner.
 * - `epoch` owns the volume's own directory (subvolume 0), and the epoch's shard has no owner on
 *   this disk yet.
 *
 * owners_note_health_check() notes a health check, which counts for all disks. Neither function
 * blocks.
 */
[[nodiscard]] bool owners_note_request(struct subvolumes *disks, unsigned subvolume,
                                       const struct epoch *epoch);
void owners_note_health_check(struct subvolumes *disks, const struct epoch *epoch);

/* An event loop calls this every OWNERS_TICK_MS. A late call shows that the process was stalled and
 * could not have seen any request, so that time does not make an owner inactive. Never blocks. */
enum { OWNERS_TICK_MS = 250 };
void owners_tick(struct subvolumes *disks);

/* A change to one file, and the epoch that requests it. The caller owns the strings. */
struct owners_change {
    struct subvolumes *disks;
    unsigned subvolume;
    int root; /* the open directory of the subvolume */
    const struct epoch *epoch;
    const char *file, *request;
    bool exclusive; /* no other change may run at the same time */
};
/*
 * Makes the final ownership check before a rename, an unlink or a similar change. Blocks.
 *
 * After ST_OK, the owner cannot change until owners_end_change(), which must follow soon. Returns
 * ST_NOT_LEADER if the request's epoch does not own the disk, and ST_FORBIDDEN if a request without
 * an epoch would change an owner's object.
 */
[[nodiscard]] enum status owners_begin_change(const struct owners_change *change);
void owners_end_change(struct subvolume *sub);

/*
 * Call these two before `file` is deleted or created. The second belongs within a change, and may
 * block.
 *
 * A copy of the index may still list a deleted file as garbage. If that copy passed for the index
 * after a power failure, its master would delete a new file of the same name. So before a name is
 * used again, the disk saves the epoch's number, which exposes every such copy as outdated.
 */
void owners_note_deletion(struct subvolume *sub, const char *file);
[[nodiscard]] enum status owners_prepare_creation(struct subvolume *sub, int root,
                                                  const struct epoch *epoch, const char *file);

/* Blocks all changes to the disk until owners_end_change(), so that the caller can examine a file
 * and move it without a race. */
void owners_stop_changes(struct subvolume *sub);

/* A master's request to change the owner of a disk. */
struct owner_claim {
    struct owner owner; /* the new owner; if its `store` is "", the owner is removed */
    /* the sender's epoch; if it already owns the disk, `expected` is not checked */
    struct epoch epoch;
    struct epoch expected; /* the current owner as the master last saw it; empty if none */
    bool only_if_empty;    /* refuse the claim if the disk holds objects */
    unsigned shard;        /* 0 for a store without shards, which is treated as shard 1 */
};
enum { OWNERS_WHY = 2 * VOLUME_NAME_MAX + 256 };
/* Applies a claim to one disk. After ST_OK, all changes of the previous owner have ended, and the
 * new owner is durable unless the disk is too full to record it. After ST_CONFLICT, nothing has
 * changed and `why` holds a message. Blocks. */
[[nodiscard]] enum status owners_claim(struct subvolumes *disks, unsigned subvolume,
                                       const struct owner_claim *claim, char why[OWNERS_WHY]);

/*
 * Releases all disks that the claim's epoch owns. They still belong to the store, and a master with
 * that store's index can claim them at once.
 *
 * If claim->owner.store is "", the epoch's owner entry is deleted from those disks instead, and so
 * are the entries of other shards that are not active.
 *
 * A failure on one disk does not stop the others from being released. The results are those of
 * owners_claim().
 */
[[nodiscard]] enum status owners_release(struct subvolumes *disks, const struct owner_claim *claim,
                                         char why[OWNERS_WHY]);

/* owners_remove_departed() handles owners whose shard has left the store. If another shard is using
 * the disk, such an owner is removed. Otherwise it is only marked as released, because a disk must
 * still record which store its objects belong to. The function blocks if it has anything to change.
 * `has_left` must not block. */
typedef bool owners_has_left(void *arg, const char *store, unsigned shard);
void owners_remove_departed(struct subvolumes *disks, owners_has_left *has_left, void *arg);

/*
 * Copies the disk's owner for this shard to *owner, and sets *active if that owner was seen within
 * the last second. Never blocks.
 *
 * Returns false if the shard has no owner on the disk. The results then describe another shard's
 * owner if there is one, and otherwise owner->store is "".
 */
bool owners_report(struct subvolumes *disks, unsigned subvolume, unsigned shard,
                   struct owner *owner, bool *active);

struct shard_owner {
    struct shard_owner *next; /* the list is sorted by shard */
    unsigned shard;
    struct owner owner;
    uint64_t saved;  /* the epoch's number as last saved in the disk's owner file */
    uint64_t needed; /* the highest number that a change on the disk may depend on */
    /* loop_now_ms() of the last save, change and request */
    uint64_t saved_ms, changed_ms, seen_ms;
    /* The owner was read from the disk, and not saved since. Its last deletions are unknown. */
    bool is_from_last_run;
};
/* Calls `fn`, which must not block, for each owner of the disk. */
void owners_each(struct subvolumes *disks, unsigned subvolume,
                 void (*fn)(void *arg, const struct shard_owner *entry, bool active), void *arg);

/* Saves the current number of each owner's epoch on the disks. Call it at shutdown. Blocks. */
void owners_save(struct subvolumes *disks);

/* Returns true if the disk whose directory is `root` holds objects, or may do so. Blocks. */
[[nodiscard]] bool owners_disk_has_objects(int root);

/* --- For subvolume.c and subvolume_check.c --- */

/* The ownership state of one subvolume. */
struct disk_owner {
    pthread_rwlock_t changes;     /* held for reading by changes, and for writing by claims */
    pthread_mutex_t saving;       /* held while a number is saved; taken after `changes` */
    pthread_mutex_t lock;         /* guards the members below; never held during disk I/O */
    enum status read_error;       /* why the owner files could not be read, or ST_OK */
    struct shard_owner *first;    /* adding or removing an entry also requires `changes` */
    struct deleted_names deleted; /* the deletions that the saved numbers may not cover yet */
    uint64_t aged_ms;             /* loop_now_ms() of the last deleted_names_age() */
};
void disk_owner_init(struct disk_owner *owner);
void disk_owner_destroy(struct disk_owner *owner);
/* Reads the owners from the disk whose directory is `root`. It does so only if this is the first
 * check of that disk (`is_new`), or if the previous read failed. */
void disk_owner_read(struct disk_owner *owners, const char *subvolume, int root, bool is_new);
/* Saves each owner's epoch number if it has risen since the last save. Unless `now` is set, it does
 * so only every few seconds, and only for an owner that has changed the disk. A sync that hangs
 * counts as a stall of `queue`. */
void disk_owner_save(struct disk_owner *owners, struct disk_queue *queue, int root, bool now);
