/*
 * Decides, from what all volumes say, whether this index is the right one for them. Two things
 * follow: whether the master may claim disks, and whether it may say that a key does not exist
 * (enum index_doubt). It runs on the loop of the health checks.
 */
#ifndef LARDER_MASTER_TRUST_H
#define LARDER_MASTER_TRUST_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

struct master;
struct trust;

/* What the last health check of one volume says about this index. */
enum vote {
    VOTE_UNASKED,
    VOTE_SILENT,      /* it did not respond, or another server did */
    VOTE_UNJUDGED,    /* it knows of changes that this follower may still get from the log */
    VOTE_UNCLAIMED,   /* it may still become this store's */
    VOTE_ACCEPTS,     /* it is this store's, or it keeps no owner */
    VOTE_NEWER_INDEX, /* a newer copy of this index has written to it */
    VOTE_OTHER_STORE, /* it holds the objects of another store */
    VOTE_SHARD_GONE,  /* the store no longer has this shard */
    VOTES
};

/* Returns NULL if memory runs out. */
struct trust *trust_new(struct master *master) MUST_CHECK;
void trust_free(struct trust *trust);

/* Records the vote of the volume at this position in the table. Returns true if claims were held
 * back until now and no longer are, so that the volumes should be checked again at once. */
bool trust_note(struct trust *trust, size_t volume, enum vote vote) MUST_CHECK;
/* Takes account of the time and of volumes that were added, removed or lost. Call it regularly. */
void trust_update(struct trust *trust);

/* Returns NULL if disks may be claimed. Otherwise it returns the reason, for operators; that is ""
 * while the wait is a normal part of the start. */
const char *trust_hold(const struct trust *trust);

#endif
