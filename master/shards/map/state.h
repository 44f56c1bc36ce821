/*
 * A master's state about the shards. The files in this directory mostly read it, and those in
 * master/shards keep it up to date.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "master/context.h"
#include "master/shards/map/shards.h"

/* What this master has observed about another shard. It is not stored in the index. */
struct peer {
    char address[SHARD_ADDRESS]; /* the address in the shard's last report; "" if none yet */
    char hint[SHARD_ADDRESS];    /* the shard's address according to a third shard */
    enum release release;        /* according to the last response to a heartbeat */
    bool has_responded; /* true if a master of the shard has responded to the last heartbeat */
    bool down;
    /* True if the shard was marked up because of its own heartbeat, and has not responded to one
     * from this master since. */
    bool revived;
    /* True if the peer's map lists this master's address. That shows that this master is not a
     * duplicate: if it ran on a copy of an index while the original master was up, the peer would
     * keep the original's address. */
    bool knows_us;
    bool settings_differ; /* true if its last response showed different bucket settings */
    bool in_progress;     /* true while a heartbeat to the shard is in progress */
    uint64_t due_ms;      /* when the next heartbeat is due */
    struct peer_status status;
};

/* How far shards_purge() has got. All entries before `entry` that belonged to other shards have
 * been deleted. This holds only while the shard's incarnation equals `incarnation`. */
struct purge_progress {
    uint64_t incarnation;
    size_t len;
    char entry[SHARD_POSITION];
};

struct shards {
    struct master *master;
    _Atomic bool active;
    _Atomic bool unknown;      /* see shards_note_unknown() */
    _Atomic bool emptied;      /* true if this shard is leaving or has left, and has no keys */
    _Atomic bool low_on_space; /* true if the index disk is nearly full */
    _Atomic uint64_t volumes_digest; /* see struct shard_report */
    /* These members are set at startup. */
    char address[SHARD_ADDRESS];   /* this master's address */
    char contact[SHARD_ADDRESS];   /* the --join address, or "" */
    char settings[SHARD_SETTINGS]; /* the shared options that this master runs with */
    bool wants_to_join; /* true if the index was new, and the master asks to join a store */
    struct heartbeat *heartbeat;
    struct key_sender *sender;

    pthread_rwlock_t lock; /* protects the members from `map` to `purged` */
    struct shard_map *map; /* the map that is stored in the index */
    struct peer *peers;    /* one element for each of map->shards, in the same order */
    uint64_t advanced_ms;  /* loop_now_ms() when the list or `given` last changed */
    bool map_unreadable;   /* true if loading the latest map failed; no key is served then */
    _Atomic bool restored; /* the value of index_restored() when the map was loaded */
    /* Keys before this position cannot be locked if they are due to move away. */
    char closed[SHARD_POSITION];
    struct purge_progress purged;

    /* Protects the queue of changes to the map (change.c). */
    pthread_mutex_t queue_lock;
    struct map_change *queue;
    bool changing;
};

/* Returns the state of a shard, or NULL if the map has no such shard. The lock must be held. */
struct peer *shards_peer(const struct shards *shards, unsigned name);
/* Returns true if the map and the records can be trusted. The lock must be held. */
[[nodiscard]] bool shards_serves(const struct shards *shards);
/* Returns true if this shard has keys to receive but too little free space. The lock must be
 * held. */
[[nodiscard]] bool shards_lack_space(const struct shards *shards);
/* Returns another shard that is not ready to move keys under the current list, or 0 if all are
 * ready. The lock must be held. */
unsigned shards_laggard(const struct shards *shards);
