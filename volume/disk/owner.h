/*
 * Who owns the disks of this volume (larder-protocol(7), 'Owners'). A master claims a disk for a
 * turn of its index, and requests of other turns change nothing there from then on. What comes
 * without a turn, as from plain curl or minikeyvalue, may put new files, and replace or remove
 * files that came so; while the disk is owned it may not touch what a turn has written.
 *
 * A disk has one owner a shard, all of one store. A change finds its own by its turn.
 */
#ifndef LARDER_VOLUME_OWNER_H
#define LARDER_VOLUME_OWNER_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/owner.h"

struct subvolume;
struct subvolumes;

/* A request of this turn has come, for one disk or (a health check) for all. False where another
 * owns the disk: nothing is to be done for it. A request without a turn always passes here. Never
 * blocks. */
bool owners_hear(struct subvolumes *disks, unsigned subvolume,
                 const struct epoch *epoch) MUST_CHECK;
void owners_hear_all(struct subvolumes *disks, const struct epoch *epoch);

/* What is to be changed, and for whom; the strings are the caller's. */
struct owners_change {
    struct subvolumes *all;
    unsigned subvolume;
    int root; /* the open directory of the subvolume */
    const struct epoch *by;
    const char *file, *request;
};
/* The last question before a rename, an unlink or the like. ST_OK: nobody else becomes the owner
 * before owners_end_change(), which must follow soon. ST_NOT_LEADER: another owns the disk;
 * ST_FORBIDDEN: there is a value that only its owner may touch. Blocks. */
enum status owners_begin_change(const struct owners_change *change) MUST_CHECK;
void owners_end_change(struct subvolume *sub);

/* Keeps all such changes out for a moment: for who looks at a value and moves it away. */
void owners_stop_changes(struct subvolume *sub);

/* What a master wants to become of a disk. */
struct owner_claim {
    struct owner owner; /* the new one; without a store: none */
    struct epoch by;    /* who asks: the owner may always */
    struct epoch saw;   /* of the owner that the master has seen; "": none */
    bool empty;         /* only if there is no value on the disk */
    unsigned shard;     /* 0: of a store without shards, which counts as 1 */
};
enum { OWNERS_WHY = 2 * VOLUME_NAME_MAX + 256 };
/* ST_OK: durable, and what had begun for the owner before has ended. ST_CONFLICT: nothing has
 * changed, and `why` says so to people. Blocks. */
enum status owners_claim(struct subvolumes *disks, unsigned subvolume,
                         const struct owner_claim *claim, char why[OWNERS_WHY]) MUST_CHECK;

/* The owner claim->by lets go of all disks that it has: they are the store's still, and whoever
 * knows its index may claim them at once. Where claim->owner has no store it owns them no
 * more, nor do shards that are silent. As owners_claim(); goes on behind a disk that fails. */
enum status owners_end(struct subvolumes *disks, const struct owner_claim *claim,
                       char why[OWNERS_WHY]) MUST_CHECK;

/* Ends the turns of shards that have left, and forgets them on disks that another shard uses: else
 * nothing would say whose the values are. `has_left` must not block. Blocks where there are any. */
typedef bool owners_left(void *arg, const char *store, unsigned shard);
void owners_dismiss(struct subvolumes *disks, owners_left *has_left, void *arg);

/* The shard's owner as far as it is known, and whether it was heard within the last second. False:
 * it has none; *owner is that of another shard then, or has no store. Never blocks. */
bool owners_report(struct subvolumes *disks, unsigned subvolume, unsigned shard,
                   struct owner *owner, bool *active);

struct shard_owner {
    struct shard_owner *next; /* by their shards */
    unsigned shard;
    struct owner owner;
    uint64_t saved;                          /* its number, as the file has it */
    uint64_t saved_ms, changed_ms, heard_ms; /* of loop_now_ms(); changed: by the owner */
};
/* Calls fn, which must not block, for each owner of the disk. */
void owners_each(struct subvolumes *disks, unsigned subvolume,
                 void (*fn)(void *arg, const struct shard_owner *entry, bool active), void *arg);

/* Writes how far the owners have come to the disks: before the end. Blocks. */
void owners_save(struct subvolumes *disks);

/* --- For subvolume.c --- */

/* A subvolume's part of all this. */
struct disk_owner {
    pthread_rwlock_t changes;  /* held by changes as readers, by claims alone */
    pthread_mutex_t about;     /* guards what follows; never held over a call on a disk */
    enum status unread;        /* why the owners are not known */
    struct shard_owner *first; /* they come and go with both locks held */
};
void disk_owner_init(struct disk_owner *owner);
void disk_owner_destroy(struct disk_owner *owner);
/* Reads it from the disk whose directory this is, if that has just come or could not be read. */
void disk_owner_read(struct disk_owner *owners, const char *subvolume, int root, bool is_new);
/* Writes how far it has come, where that is due: every few seconds, or `now`. */
void disk_owner_save(struct disk_owner *owners, int root, bool now);

#endif
