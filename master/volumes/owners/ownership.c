/*
 * This file implements the rules for who may claim a disk, which larder-protocol(7), 'Owners',
 * summarizes.
 *
 * There are two special cases:
 *
 * - An index from minikeyvalue or an older larder has never had an epoch. Its master claims the
 *   volumes that the index already uses and those in --volumes, even if they have objects.
 * - If the PLACE in a disk's owner line has been removed from the store, the disk may be mounted
 *   anywhere.
 *
 * A master that stops cleanly releases its disks, so that the next start need not wait a second for
 * the owner to become inactive.
 */
#include "master/volumes/owners/ownership.h"

#include <stdio.h>
#include <string.h>

/* Judges a disk without an owner. On a volume that this store has never claimed, it may be claimed
 * only if it is empty. */
static enum ownership judge_unowned(const struct ownership_case *disk, char why[OWNERSHIP_WHY])
{
    if (!disk->has_epoch || disk->restored)
        return OWNERSHIP_WAIT;
    if (!disk->fresh)
        return OWNERSHIP_FREE;

    (void)snprintf(
        why, OWNERSHIP_WHY,
        "%s has objects but no owner: start the master with their index, or create one with "
        "'larder rebuild'",
        disk->volume);
    return OWNERSHIP_EMPTY;
}

/* Judges a disk that an epoch of this store owns. The sequence number distinguishes an outdated
 * copy of the index from the current one. The epoch's ID alone would accept a copy that was made in
 * the middle of that epoch. */
static enum ownership judge_epoch(const struct ownership_case *disk, char why[OWNERSHIP_WHY])
{
    const struct owner *owner = disk->owner;
    if (disk->has_epoch && strcmp(owner->epoch.id, disk->epoch.id) == 0)
        return OWNERSHIP_OURS;

    /* If this index has everything that the owner wrote, the disk may be claimed once the owner has
     * stopped. */
    if (disk->knows_epoch && disk->last >= owner->epoch.number) {
        if (!disk->has_epoch || disk->restored)
            return OWNERSHIP_WAIT;
        if (owner_has_released(owner) || !disk->active)
            return OWNERSHIP_FREE;

        /* The owner is this master's previous run, which was killed. */
        if (strcmp(owner->master, disk->master) == 0)
            return OWNERSHIP_WAIT;
        (void)snprintf(why, OWNERSHIP_WHY,
                       "the master %s is using %s with a copy of this index: "
                       "stop one of the two",
                       owner->master, disk->volume);
        return OWNERSHIP_WAIT;
    }

    /* Otherwise the owner wrote changes that this index lacks. A master without an epoch may still
     * be catching up, and a restored index is expected to be older, so both only wait. */
    if (!disk->has_epoch)
        return OWNERSHIP_WAIT;
    bool has_no_rival =
        owner_has_released(owner) || !disk->active || strcmp(owner->master, disk->master) == 0;
    if (disk->restored && has_no_rival) {
        (void)snprintf(why, OWNERSHIP_WHY,
                       "this index is older than %s, as is usual after a restore; unless you still "
                       "have the newer index, run 'larder verify --repair'",
                       disk->volume);
        return OWNERSHIP_WAIT;
    }

    (void)snprintf(why, OWNERSHIP_WHY,
                   "this index is older than %s: %s%s wrote to it later; stop this master and use "
                   "the newer index, or, if that is lost, run 'larder verify --repair'",
                   disk->volume, owner_has_released(owner) ? "another master" : "the master ",
                   owner_has_released(owner) ? "" : owner->master);
    return disk->restored ? OWNERSHIP_WAIT : OWNERSHIP_OLDER;
}

enum ownership ownership_judge(const struct ownership_case *disk, char why[OWNERSHIP_WHY])
{
    const struct owner *owner = disk->owner;
    why[0] = '\0';
    if (!owner->store[0])
        return judge_unowned(disk, why);

    if (strcmp(owner->store, disk->store) != 0) {
        const char *master = owner_has_released(owner) ? "stopped" : owner->master;
        if (disk->blank)
            (void)snprintf(why, OWNERSHIP_WHY,
                           "%s belongs to store %s (master %s), and this index is new: is --db "
                           "right? If that store's index is lost, 'larder rebuild' recreates it "
                           "from the volumes",
                           disk->volume, owner->store, master);
        else
            (void)snprintf(why, OWNERSHIP_WHY,
                           "%s belongs to store %s (master %s), not to this one (%s): drain it and "
                           "remove it from that store first",
                           disk->volume, owner->store, master, disk->store);

        /* An empty disk can be taken from another store, because nothing is lost. */
        bool inactive = owner_has_released(owner) || !disk->active;
        return inactive && disk->has_epoch && !disk->restored ? OWNERSHIP_EMPTY : OWNERSHIP_OTHER;
    }

    if (strcmp(owner->location, disk->location) != 0 && !disk->moved) {
        (void)snprintf(why, OWNERSHIP_WHY,
                       "the disk at %s is misplaced; its location is %s: mount it there, or empty "
                       "it if 'larder recover DIR' finds that no object needs it",
                       disk->location, owner->location);
        return OWNERSHIP_OTHER;
    }

    /* A disk of this store is free if it has no owner from this shard: only another shard has
     * claimed it, or its owner line is a placeholder (webdav_owner.c). */
    if (disk->other_shard || strcmp(owner->epoch.id, OWNER_NO_EPOCH) == 0)
        return disk->has_epoch && !disk->restored ? OWNERSHIP_FREE : OWNERSHIP_WAIT;
    return judge_epoch(disk, why);
}
