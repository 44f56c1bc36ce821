/*
 * Counts the votes of the volumes, and reports the resulting state to index/trust.h.
 *
 * A volume that was offline while a newer copy of the index was in use cannot distinguish an
 * outdated copy from the current one. If the outdated copy claimed that volume, the current index
 * would be locked out of it. So a master claims nothing until it has a quorum: it has checked every
 * volume once, and more than half of them have responded. The newer copy had a quorum too, and any
 * two majorities share a volume. At least one of the responses therefore reveals that this copy is
 * outdated.
 *
 * Exactly half is accepted after a short wait, so that a store with two volumes can start when one
 * is dead. Volumes that are lost (--down-after) or removed are not counted, so every store starts
 * eventually. The quorum is needed only once after each start. A follower in a cluster has a quorum
 * only once its index contains all the changes that the volumes have recorded. It therefore needs
 * no new quorum when it becomes the leader.
 *
 * In a cluster of `larder server`, a majority of the machines is a quorum too, however few of the
 * volumes they have. A newer copy of such an index comes only from a forced takeover, after most
 * machines were lost.
 *
 * The volumes that such a takeover has skipped are not counted until the sole master has claimed
 * them again. A mere response must not suffice, because those volumes could then give an outdated
 * copy a majority that shares no volume with the survivor's (tests/model).
 *
 * An empty index may belong to a new store, or to a store whose index was lost. In the second case,
 * the volumes have objects that the index does not know. These rules therefore apply:
 *
 * - The master accepts writes as soon as one volume accepts the index.
 * - It does not report a key as missing until most volumes have responded.
 * - After the first write, it assumes that the store is new. It distrusts the index again if
 *   volumes turn out to belong to another store (see judge()).
 * - If it still has no volumes after REGISTER_MS, it assumes that the store is new and empty.
 *
 * A distrusted index returns 503 instead of 404, and refuses listings. If it is empty and a volume
 * belongs to another store, it refuses all reads and writes.
 */
#include "master/volumes/owners/votes.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/index/trust.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    TIE_MS = 3000,
    REGISTER_MS = 1500, /* Running volumes register within this time (volume/masters/register.c). */
    /* Volumes added this soon after the index was created are its "founders". */
    FOUNDING_MS = 10 * 60 * 1000
};

struct votes {
    struct master *master;
    enum vote *of; /* The votes, indexed by position in the volume table. */
    size_t count;
    uint64_t started_ms;
    bool has_quorum;
    bool has_keys;  /* The index has been seen to contain a key. */
    char hold[256]; /* The reason that votes_hold() returns while there is no quorum. */
};

struct vote_count {
    size_t with[VOTES]; /* The number of volumes with each vote. */
    size_t members;
    size_t claimed; /* The number of volumes that this index has claimed before. */
    /* These count only volumes that this index has never claimed. */
    size_t joining;  /* Volumes that were just added, and are being checked or claimed. */
    size_t silent;   /* Volumes that have not responded. */
    size_t foreign;  /* Volumes that belong to another store. */
    size_t founders; /* Founders that belong to another store. */
    /* These count only volumes that take part in the quorum. */
    /* The volumes that take part, and those of them that are unchecked, unjudged, or have
     * responded. */
    size_t voters, unchecked, unjudged, responded;
    bool most_machines; /* Most machines of a managed cluster have a volume that responded. */
};

/* Returns true if the index has a key. Once it has had one, it is not read again. */
static bool has_keys(struct votes *votes)
{
    struct index_cursor cursor;
    if (votes->has_keys)
        return true;

    index_cursor_begin(&cursor, votes->master->index, "/", 1, NULL);
    votes->has_keys = index_cursor_next(&cursor);
    enum status st = index_cursor_end(&cursor);
    return st || votes->has_keys; /* If the index cannot be read, assume that it has keys. */
}

/* Returns true if the volume at position `i` has responded, which all votes after VOTE_NO_RESPONSE
 * imply. */
static bool has_responded(const void *arg, size_t i)
{
    const struct votes *votes = arg;
    return i < votes->count && votes->of[i] > VOTE_NO_RESPONSE;
}

/*
 * Counts the votes. While the index is empty, `fresh` volumes (those that the store has never
 * claimed) take no part in the quorum, so a new store does not wait for them.
 *
 * Once the index has keys, `fresh` volumes do take part, because some of them may hold objects: a
 * WebDAV server without an identity stays `fresh` even after it has been claimed.
 */
static struct vote_count count_votes(struct votes *votes)
{
    struct volumes *volumes = votes->master->volumes;
    struct vote_count counts = {.voters = 0};
    bool all_count = !votes->has_quorum && has_keys(votes);

    for (size_t i = 0, count = volumes_count(volumes); i < count; i++) {
        struct volume_facts facts;
        const char *name = volumes_name(volumes, i);
        enum vote vote = i < votes->count ? votes->of[i] : VOTE_UNCHECKED;
        if (!volumes_facts(volumes, name, &facts) || facts.removed)
            continue;

        counts.with[vote]++;
        counts.members++;
        counts.claimed += !facts.fresh;
        counts.silent += facts.fresh && vote <= VOTE_NO_RESPONSE;
        counts.joining += facts.fresh && (vote == VOTE_UNCHECKED || vote == VOTE_UNCLAIMED) &&
                          loop_wall_ms() - facts.added_ms < REGISTER_MS;
        if (facts.fresh && vote == VOTE_OTHER_STORE) {
            counts.foreign++;
            counts.founders +=
                facts.added_ms < index_created_ms(votes->master->index) + FOUNDING_MS;
        }

        bool lost = vote == VOTE_NO_RESPONSE && !volumes_keeps(volumes, name);
        bool skipped = facts.local.left_behind && facts.local.unverified && !votes->master->cluster;
        if (lost || skipped || (facts.fresh && !all_count))
            continue;
        counts.voters++;
        counts.unchecked += vote == VOTE_UNCHECKED;
        counts.unjudged += vote == VOTE_UNJUDGED;
        counts.responded += vote > VOTE_NO_RESPONSE;
    }

    counts.most_machines = !votes->has_quorum && !counts.unchecked && votes->master->cluster &&
                           votes->master->config->cluster_maintain &&
                           volumes_on_most_hosts(volumes, has_responded, votes);
    return counts;
}

/* Returns true if a volume has shown that the index is outdated, but check_result.c has not marked
 * the index as restored yet. The index must not be used in the meantime. */
static bool is_outdated(const struct master *master, const struct vote_count *counts)
{
    return counts->with[VOTE_NEWER_INDEX] && trust_would_be_outdated(master);
}

/* Returns true if the responses are no majority, but are accepted after TIE_MS. */
static bool is_tie(const struct vote_count *counts)
{
    return 2 * counts->responded == counts->voters || counts->most_machines;
}

/* Returns true if the votes form a quorum. A restored index needs none: it claims nothing until it
 * is repaired, and the repair reads every volume that the operator has not excluded. */
static bool reaches_quorum(const struct votes *votes, const struct vote_count *counts)
{
    if (trust_needs_reconciling(votes->master))
        return true;
    if (counts->unchecked || counts->unjudged || is_outdated(votes->master, counts))
        return false;
    if (!counts->voters || 2 * counts->responded > counts->voters)
        return true;
    return is_tie(counts) && loop_now_ms() - votes->started_ms >= TIE_MS;
}

/* Returns the state of an empty index. `accepts` is the number of volumes that belong to this
 * store. A volume of another store is a reason to distrust the index even if other volumes accept
 * it, because a blank volume accepts any index. */
static enum trust_state judge_empty_index(const struct votes *votes,
                                          const struct vote_count *counts, size_t accepts)
{
    const size_t *with = counts->with;
    if (!counts->members)
        return loop_now_ms() - votes->started_ms < REGISTER_MS ? TRUST_CHECKING : TRUST_FULL;
    if (with[VOTE_OTHER_STORE] || !accepts) {
        if ((with[VOTE_UNCHECKED] || with[VOTE_UNCLAIMED]) && !counts->claimed)
            return TRUST_CHECKING;
        if (with[VOTE_OTHER_STORE])
            return TRUST_OTHER_STORE;
        if (!counts->claimed)
            return TRUST_NO_VOLUME;
    }
    return TRUST_FULL;
}

/*
 * Returns the state that results from a missing quorum, which restricts reads. Claims must wait for
 * the full quorum, but the restriction ends earlier in two cases:
 *
 * - If a majority has responded, it ends even if some volumes are still unchecked.
 * - If all volumes have been checked and exactly half have responded, it ends without the wait of
 *   TIE_MS.
 */
static enum trust_state judge_quorum(const struct votes *votes, const struct vote_count *counts)
{
    if (is_outdated(votes->master, counts))
        return TRUST_CHECKING;
    if (votes->has_quorum)
        return TRUST_FULL;
    if (counts->unjudged && master_term(votes->master))
        return TRUST_CHECKING;
    if (2 * counts->responded > counts->voters)
        return TRUST_FULL;
    if (counts->unchecked)
        return TRUST_CHECKING;
    return is_tie(counts) ? TRUST_FULL : TRUST_NO_QUORUM;
}

/* Returns the state of trust that the votes lead to. The tests go from the most severe to the
 * least, and the first one that finds a problem decides. */
static enum trust_state judge(struct votes *votes, const struct vote_count *counts)
{
    struct master *master = votes->master;
    const size_t *with = counts->with;
    size_t accepts = with[VOTE_ACCEPTS] + with[VOTE_UNJUDGED] + with[VOTE_NEWER_INDEX];
    if (with[VOTE_SHARD_GONE] > accepts)
        return TRUST_SHARD_GONE;

    /* The index is superseded if more volumes report a newer index than accept this one. That does
     * not apply in a cluster: a former leader gets the same reports, but it catches up from the
     * log. */
    if (trust_is_accepted(master) && !master->cluster &&
        with[VOTE_NEWER_INDEX] > with[VOTE_ACCEPTS] && trust_may_judge_volumes(master))
        return TRUST_SUPERSEDED;

    bool unsharded = !shards_active(master->shards);
    bool empty = unsharded && !has_keys(votes);
    enum trust_state state = empty ? judge_empty_index(votes, counts, accepts) : TRUST_FULL;
    if (state == TRUST_FULL)
        state = judge_quorum(votes, counts);
    if (state != TRUST_FULL)
        return state;

    /* Volumes of another store make the index suspect if one of them is a founder, or if there are
     * several and they are at least half of all volumes. A single such volume that was added later
     * does not. */
    if (unsharded &&
        (counts->founders || (counts->foreign > 1 && 2 * counts->foreign >= counts->members)))
        return TRUST_MIXED;

    /* An empty index reports no key as missing while a new volume is being checked, or while half
     * of the volumes have never responded, because those may hold a store. */
    if (empty && counts->joining)
        return TRUST_CHECKING;
    bool is_unconfirmed = empty && counts->silent && 2 * counts->silent >= counts->members;
    return is_unconfirmed ? TRUST_UNCONFIRMED : TRUST_FULL;
}

void votes_update(struct votes *votes)
{
    struct vote_count counts = count_votes(votes);
    votes->has_quorum = votes->has_quorum || reaches_quorum(votes, &counts);
    enum trust_state state = judge(votes, &counts);

    votes->hold[0] = '\0';
    if (state == TRUST_NO_QUORUM)
        (void)snprintf(votes->hold, sizeof votes->hold,
                       "the master does not write to it yet, because only %zu of %zu volumes have "
                       "responded since the start, and a newer index may have used the others",
                       counts.responded, counts.voters);
    trust_set_voted(votes->master, state);
}

bool votes_record(struct votes *votes, size_t volume, enum vote vote)
{
    if (volume >= votes->count) {
        votes->of = xreallocarray(votes->of, volume + 1, sizeof *votes->of);
        while (votes->count <= volume)
            votes->of[votes->count++] = VOTE_UNCHECKED;
    }

    /* A volume of another store keeps that vote while it is offline, and while the master tries to
     * claim it. The claim succeeds only if the volume is empty. */
    bool stays_foreign = votes->of[volume] == VOTE_OTHER_STORE &&
                         (vote == VOTE_NO_RESPONSE || vote == VOTE_UNCLAIMED);
    if (votes->of[volume] == vote || stays_foreign)
        return false;

    bool had_quorum = votes->has_quorum;
    votes->of[volume] = vote;
    votes_update(votes);
    return votes->has_quorum && !had_quorum;
}

const char *votes_hold(const struct votes *votes)
{
    return votes->has_quorum ? NULL : votes->hold;
}

struct votes *votes_new(struct master *master)
{
    struct votes *votes = xcalloc(1, sizeof *votes);
    votes->master = master;
    votes->started_ms = loop_now_ms();
    votes_update(votes);
    return votes;
}

void votes_free(struct votes *votes)
{
    free(votes->of);
    free(votes);
}
