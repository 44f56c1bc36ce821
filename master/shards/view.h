/* How this shard is, and how it finds the others: for verdict, status and metrics. Any thread. */
#ifndef LARDER_MASTER_VIEW_H
#define LARDER_MASTER_VIEW_H

#include "master/shards/map/shards.h"

struct shard_view {
    unsigned name; /* 0: it has not joined yet */
    bool removed, serves, cramped;
    bool emptied; /* it only redirects, and volumes may refuse it by now */
    size_t count;
    size_t away;                 /* others that are down, or whose index is out of date, */
    unsigned first_away;         /* and one of them */
    bool gives;                  /* keys are still to leave from here, and this master sends them */
    uint64_t passed, moved;      /* see struct shard_map */
    uint64_t still_ms;           /* with `gives`: since the last batch */
    unsigned awaited;            /* while keys move: see shards_awaited() */
    const char *settings;        /* that it runs with, */
    char wanted[SHARD_SETTINGS]; /* and those of the first shard; "": the same */
};

/* False, with all zero, where the store has never had a second shard. */
bool shards_view(struct shards *shards, struct shard_view *view);

#endif
