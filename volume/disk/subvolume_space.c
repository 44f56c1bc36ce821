/* Accounts for a subvolume's free space and its reserve, and decides which operations to admit. */
#include "volume/disk/subvolume_state.h"

#include "common/base/lock.h"
#include "common/base/quantity.h"

enum { BLOCK = 4096 }; /* the unit in which files take up space */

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

bool subvolume_is_full(const struct subvolume *sub, uint64_t free)
{
    uint64_t reserve = reserve_of(sub);
    return free < reserve || free - reserve < reserve / (sub->full ? 16 : 32);
}

uint64_t subvolume_usable_space(const struct subvolume *sub)
{
    uint64_t reserve = reserve_of(sub);
    return sub->full || subvolume_is_full(sub, sub->free) ? 0 : sub->free - reserve - reserve / 32;
}

/* Free space is measured only once a second, and a fast client could fill the disk in less time. */
void subvolume_note_written(struct subvolume *sub, uint64_t bytes)
{
    uint64_t taken = (bytes + BLOCK - 1) / BLOCK * BLOCK;
    SCOPED_LOCK(&sub->lock);
    sub->writes++;
    sub->free = sub->free > taken ? sub->free - taken : 0;
    if (sub->present && subvolume_is_full(sub, sub->free)) {
        sub->full = true;
        subvolume_evaluate(sub);
    }
}

void subvolume_add_reclaimable(struct subvolume *sub, int64_t bytes)
{
    SCOPED_LOCK(&sub->lock);
    sub->reclaimable += (uint64_t)bytes;
}

bool subvolume_has_spare_space(struct subvolume *sub, uint64_t bytes)
{
    SCOPED_LOCK(&sub->lock);
    return subvolume_state_now(sub) == SUBVOLUME_UP && bytes <= sub->free &&
           sub->free - bytes >= reserve_of(sub) + reserve_of(sub) / 16;
}

/* Returns ST_OK if the disk can be used for `use` and has space for `bytes` (see
 * subvolume_admit()). With `waits`, a hung disk is not a reason to refuse. */
static enum status admit(struct subvolume *sub, enum subvolume_use use, uint64_t bytes, bool waits)
{
    (void)pthread_mutex_lock(&sub->lock);
    enum subvolume_state state = waits ? sub->state : subvolume_state_now(sub);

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
        subvolume_check(sub);
        st = admit(sub, use, reserved, true);
    }

    if (st)
        subvolume_release_space(sub, bytes);
    return st;
}

void subvolume_release_space(struct subvolume *sub, uint64_t bytes)
{
    SCOPED_LOCK(&sub->lock);
    sub->reserved -= bytes;
}

enum status subvolume_admit_again(struct subvolume *sub, enum subvolume_use use)
{
    return admit(sub, use, 0, use >= SUBVOLUME_WRITE);
}
