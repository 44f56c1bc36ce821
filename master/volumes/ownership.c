#include "master/volumes/ownership.h"

#include <stdio.h>
#include <string.h>

static enum ownership judge_unowned(const struct ownership_case *is, char why[OWNERSHIP_WHY])
{
    if (!is->has_epoch || is->restored)
        return OWNERSHIP_WAIT;
    if (!is->fresh)
        return OWNERSHIP_FREE;
    (void)snprintf(
        why, OWNERSHIP_WHY,
        "%s has values and no owner: start the master with their index, or make one with "
        "'larder rebuild'",
        is->volume);
    return OWNERSHIP_EMPTY;
}

/* The number tells an older copy of the index from the one that went on: with the turn alone a copy
 * that was made in the middle of it would be let in. */
static enum ownership judge_turn(const struct ownership_case *is, char why[OWNERSHIP_WHY])
{
    const struct owner *owner = is->owner;
    if (is->has_epoch && strcmp(owner->turn.id, is->turn.id) == 0)
        return OWNERSHIP_OURS;
    if (is->knows && is->last >= owner->turn.number) {
        if (!is->has_epoch || is->restored)
            return OWNERSHIP_WAIT;
        if (owner_has_released(owner) || !is->heard)
            return OWNERSHIP_FREE;
        if (strcmp(owner->master, is->master) == 0) /* ourselves, before we were killed */
            return OWNERSHIP_WAIT;
        (void)snprintf(why, OWNERSHIP_WHY,
                       "the master %s is using %s with a copy of this index: "
                       "stop one of the two",
                       owner->master, is->volume);
        return OWNERSHIP_WAIT;
    }
    if (!is->has_epoch)
        return OWNERSHIP_WAIT;
    (void)snprintf(why, OWNERSHIP_WHY,
                   "this index is older than %s: %s%s wrote there later; stop this master and use "
                   "that one's index, or if it is lost 'larder verify --repair'",
                   is->volume, owner_has_released(owner) ? "another master" : "the master ",
                   owner_has_released(owner) ? "" : owner->master);
    return is->restored ? OWNERSHIP_WAIT : OWNERSHIP_OLDER;
}

enum ownership ownership_judge(const struct ownership_case *is, char why[OWNERSHIP_WHY])
{
    const struct owner *owner = is->owner;
    why[0] = '\0';
    if (!owner->store[0])
        return judge_unowned(is, why);
    if (strcmp(owner->store, is->store) != 0) {
        const char *master = owner_has_released(owner) ? "stopped" : owner->master;
        if (is->blank)
            (void)snprintf(why, OWNERSHIP_WHY,
                           "%s belongs to store %s (master %s), and this index is new: is --db "
                           "right? If the index of that store is lost, 'larder rebuild' makes it "
                           "anew from the volumes",
                           is->volume, owner->store, master);
        else
            (void)snprintf(why, OWNERSHIP_WHY,
                           "%s belongs to store %s (master %s), not to this one, %s: drain and "
                           "remove it there first",
                           is->volume, owner->store, master, is->store);
        /* Where there is no value nothing would be lost. */
        bool silent = owner_has_released(owner) || !is->heard;
        return silent && is->has_epoch && !is->restored ? OWNERSHIP_EMPTY : OWNERSHIP_OTHER;
    }
    if (strcmp(owner->place, is->place) != 0 && !is->moved) {
        (void)snprintf(why, OWNERSHIP_WHY, "the disk at %s is %s: mount it there, or empty it",
                       is->place, owner->place);
        return OWNERSHIP_OTHER;
    }
    if (is->other_shard || strcmp(owner->turn.id, OWNER_NO_EPOCH) == 0)
        return is->has_epoch && !is->restored ? OWNERSHIP_FREE : OWNERSHIP_WAIT;
    return judge_turn(is, why);
}
