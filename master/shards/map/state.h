/* What a master knows of the shards. This folder reads it; master/shards/ keeps it true. */
#ifndef LARDER_MASTER_STATE_H
#define LARDER_MASTER_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "master/context.h"
#include "master/shards/map/shards.h"

/* Another shard, as this master has met it. In memory only. */
struct peer {
    char address[SHARD_ADDRESS]; /* where it was heard last; "": nowhere yet */
    char hint[SHARD_ADDRESS];    /* where a third one has it */
    bool down;
    bool revived;     /* by a greeting from there, and none of ours has been answered since */
    bool knows_us;    /* at our address: we are no copy that runs beside the original */
    bool in_progress; /* a greeting is under way */
    uint64_t due_ms;  /* of the next one */
    struct shard_news news;
};

/* Before this entry a restored index has none of other shards' keys. */
struct purged {
    uint64_t life;
    size_t len;
    char entry[SHARD_POSITION];
};

struct shards {
    struct master *master;
    _Atomic bool active;
    _Atomic bool unknown; /* see shards_note_unknown() */
    _Atomic enum index_doubt doubt;
    _Atomic bool written;      /* see shards_note_write() */
    _Atomic bool low_on_space; /* the disk of its index is nearly full */
    _Atomic uint64_t roll;     /* see struct shard_report */
    /* Set at the start: */
    char address[SHARD_ADDRESS];   /* of this master */
    char contact[SHARD_ADDRESS];   /* --join; "": none */
    char settings[SHARD_SETTINGS]; /* that it runs with */
    bool applies;                  /* its index was new, and is to become a shard's */
    struct heartbeat *greeter;
    struct key_sender *giver;

    pthread_rwlock_t lock;       /* over what follows */
    struct shard_map *map;       /* as the index has it */
    struct peer *peers;          /* of map->shards, in their order */
    uint64_t advanced_ms;        /* loop_now_ms() of the last new list or batch given */
    bool unread;                 /* the index may have another one by now: no key is served */
    _Atomic bool restored;       /* index_restored(), as of the map */
    char closed[SHARD_POSITION]; /* keys before it that are to leave get no lock */
    struct purged purged;

    pthread_mutex_t queue_lock;
    struct map_change *queue;
    bool changing;
};

/* With the lock held. NULL: the map has none of that name. */
struct peer *shards_peer(const struct shards *shards, unsigned name);
/* With the lock held: whether map and records can be gone by. */
bool shards_serves(const struct shards *shards) MUST_CHECK;
/* With the lock held: it is to take keys, and lacks room for them. */
bool shards_are_cramped(const struct shards *shards) MUST_CHECK;
/* With the lock held: a shard that is not ready for keys to move by this list; 0: none. */
unsigned shards_laggard(const struct shards *shards);

#endif
