/*
 * This module decides, from the health checks of all volumes, whether this index is the right one
 * for them. The decision controls whether the master may claim disks, and whether it may report
 * that a key does not exist (index/trust.h). The module runs on the event loop of the health
 * checks.
 */
#pragma once

#include <stddef.h>

struct master;
struct votes;

/* A vote is what the last health check of one volume indicates about this index. */
enum vote {
    VOTE_UNCHECKED,
    VOTE_NO_RESPONSE, /* The volume did not respond, or a different server did. */
    /* The volume has recorded changes that this follower's index lacks. The index may be outdated,
     * or may just be catching up with the cluster's log. */
    VOTE_UNJUDGED,
    VOTE_UNCLAIMED,   /* The volume may still be claimed by this store. */
    VOTE_ACCEPTS,     /* The volume belongs to this store, or does not track owners. */
    VOTE_NEWER_INDEX, /* A newer copy of this index has written to the volume. */
    VOTE_OTHER_STORE, /* The volume holds the objects of another store. */
    VOTE_SHARD_GONE,  /* The volume's list says that this shard has left the store. */
    VOTES
};

[[nodiscard]] struct votes *votes_new(struct master *master);
void votes_free(struct votes *votes);

/* Records the vote of the volume at this position in the table. Returns true if this vote completed
 * the quorum, in which case the volumes should be checked again at once. */
[[nodiscard]] bool votes_record(struct votes *votes, size_t volume, enum vote vote);
/* Reevaluates the votes, to account for elapsed time and for volumes that were added, removed or
 * lost. Call it regularly. */
void votes_update(struct votes *votes);

/* Returns NULL if disks may be claimed. Otherwise returns the reason, for operators, which is ""
 * while the wait is a normal part of startup. */
const char *votes_hold(const struct votes *votes);
