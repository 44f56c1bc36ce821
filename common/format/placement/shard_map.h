/*
 * The shard map records which shard owns which key, as one shard sees it. Each shard stores its map
 * in its index as JSON, and includes it in its heartbeats. larder-shard-protocol(7) describes the
 * protocol.
 *
 * - A shard's name is a positive number.
 * - The shard list is the part of the map that all shards share. Each change gives it a new version
 *   number.
 * - A move transfers keys from source shards to destination shards when a shard joins or leaves.
 *   Keys move in batches, in key order.
 * - A position records how far a move has got. It is a key, and covers all keys that sort before
 *   it. History keys (version.h) are compared without their prefix, so they follow their object.
 * - A shard's incarnation is a number that increases whenever its index is replaced.
 *
 * These functions do no I/O and may be called from any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/base/release.h"
#include "common/format/objects/key.h"

struct buf;
struct json;

enum {
    SHARDS_MAX = 256,
    SHARD_ADDRESS = 280, /* the buffer size for "host:port" */
    SHARD_MASTERS = 1024,
    SHARD_SETTINGS = 512,
    SHARD_POSITION = KEY_CAPACITY + 2
};

#define SHARD_MAP_ENTRY "!shards" /* the index entry that stores the map */

/* The position that covers all keys: every key starts with '/', which sorts before '0'. The
 * position "" covers no keys. */
#define SHARD_END "0"

struct shard {
    unsigned name;               /* the shard's number, which starts at 1 and is never reused */
    char id[IDENTITY_SIZE + 1];  /* the ID of the shard's index */
    uint64_t incarnation;        /* increases when the shard's index is replaced */
    char masters[SHARD_MASTERS]; /* comma-separated addresses of the shard's masters */
    /* The position up to which the map's own shard (`self`) has received keys from the shard in
     * this entry, in the current move. */
    char taken[SHARD_POSITION];
};

/* The recovery state of a shard. A shard whose index was restored goes through STALE, SEEKING and
 * PLACED in that order. It returns to NORMAL when its records have been reconciled with the volumes
 * (`larder verify --repair`). */
enum shard_state {
    SHARD_NORMAL,
    SHARD_STALE,   /* the positions in the map cannot be trusted */
    SHARD_SEEKING, /* the shard has a new incarnation and is recovering its positions */
    SHARD_PLACED   /* the positions are correct, but the records are not reconciled yet */
};

struct shard_map {
    /* The members from `number` to `since_ms`, and the names in `shards`, form the shard list.
     * Shards that have the same `number` have the same list. */
    uint64_t number; /* the list's version; 0 if there has never been a second shard */
    unsigned last;   /* the highest shard name assigned so far */
    /* The shard that is joining or leaving. One is set during a move; otherwise both are 0. */
    unsigned joins, leaves;
    /* A time in Unix milliseconds. Files that were created on the volumes before this time may
     * belong to another store. They are therefore never removed as orphans (files that no record
     * refers to); see index_owning_ms(). */
    uint64_t since_ms;

    /* The name of this shard, or 0 before it has joined. After the shard has left, `shards` no
     * longer has an entry with this name. */
    unsigned self;
    enum shard_state state;
    char given[SHARD_POSITION]; /* the position up to which keys have left in this move */
    char sent[SHARD_POSITION];  /* like `given`, but including the batch in flight */
    /* the number of keys before `given`, and how many of them were sent away */
    uint64_t passed, moved;
    /* the options that all shards must share, as set on the first shard */
    char settings[SHARD_SETTINGS];

    size_t count;
    struct shard shards[]; /* sorted by name; includes a shard that is joining or leaving */
};

/* These functions allocate an empty map, or a copy of `map`, with space for `capacity` shards. Free
 * a map with free(). */
[[nodiscard]] struct shard_map *shard_map_new(size_t capacity);
[[nodiscard]] struct shard_map *shard_map_copy(const struct shard_map *map, size_t capacity);

void shard_map_write(const struct shard_map *map, struct buf *out);
/* Parses a map. Returns NULL if the JSON is not a valid map. */
[[nodiscard]] struct shard_map *shard_map_read(const struct json *json);

/* Returns the shard with this name, or NULL if there is none. As with strchr(), the caller must not
 * modify the result if the map is constant. */
struct shard *shard_map_find(const struct shard_map *map, unsigned name);
/* Returns the name of the first shard, which creates new shard lists and maintains the volume list.
 * A shard that is leaving does not count. */
unsigned shard_map_first(const struct shard_map *map);

static inline bool shard_map_is_moving(const struct shard_map *map)
{
    return map->joins || map->leaves;
}

/* Returns true if `source` sends keys to `dest` in the current move. A leaving shard sends keys to
 * all others, and a joining shard receives keys from all others. */
static inline bool shard_map_sends(const struct shard_map *map, unsigned source, unsigned dest)
{
    return source != dest && shard_map_is_moving(map) &&
           (map->joins ? dest == map->joins : source == map->leaves);
}

static inline bool shard_map_receives(const struct shard_map *map, unsigned shard)
{
    return shard_map_is_moving(map) && (map->joins ? shard == map->joins : shard != map->leaves);
}

/* These functions return true if this shard has no more keys to send, or to receive, in the current
 * move. */
[[nodiscard]] bool shard_map_sent_all(const struct shard_map *map);
[[nodiscard]] bool shard_map_received_all(const struct shard_map *map);

/* Starts version `number` of the shard list, and resets all positions because no key has moved
 * under it yet. */
void shard_map_begin(struct shard_map *map, uint64_t number, unsigned joins, unsigned leaves);
/* Adopts the shard list of `newer`. `map` must have space for all of its shards. */
void shard_map_adopt(struct shard_map *map, const struct shard_map *newer);

/* --- keys --- */

/* Returns the part of a key that is compared with positions, and changes *len to its length. */
const char *shard_position_of(const char *key, size_t *len);
/* Writes the lowest position that covers an object's key and its entire history. `len` must not
 * exceed KEY_CAPACITY. */
void shard_position_after(char to[SHARD_POSITION], const char *key, size_t len);

[[nodiscard]] bool shard_is_before(const char *key, size_t len, const char *position);

/* The owners of a key before and after the current move. The owner is the shard with the highest
 * score, which is MD5(key + name). A history key belongs to the owner of its object. */
struct shard_route {
    unsigned from, to;
};
struct shard_route shard_map_route(const struct shard_map *map, const char *key, size_t len);

/* Returns the shard to which this shard sends the key in the current move, or 0 if it does not send
 * the key. */
unsigned shard_map_destination(const struct shard_map *map, const char *key, size_t len);

/* Returns `self` if this shard serves the key, and otherwise the shard to ask next. Returns 0 if
 * the key is in flight from this shard. */
unsigned shard_map_owner(const struct shard_map *map, const char *key, size_t len);

/* Returns true if the key's entries belong in this shard's index. */
static inline bool shard_map_holds(const struct shard_map *map, const char *key, size_t len)
{
    unsigned owner = shard_map_owner(map, key, len);
    return !owner || owner == map->self;
}

/* Returns true if the key moves to this shard, and some of its history keys may not have arrived. A
 * long history spans several batches. Returns false if `key` is itself a history key. */
[[nodiscard]] bool shard_map_awaits_history(const struct shard_map *map, const struct key *key);

/* --- addresses --- */

[[nodiscard]] bool shard_has_master(const struct shard *shard, const char *address);
/* Copies the address of the shard's i-th master. Returns false if the shard has no such master. */
[[nodiscard]] bool shard_master(const struct shard *shard, size_t i, char address[SHARD_ADDRESS]);
/* Records the address of one of the shard's masters. `group` says whether the shard is a master
 * cluster. If it is not, the address replaces all others. If it is, a new address goes first, and
 * the oldest is dropped if the list is full. */
void shard_add_master(struct shard *shard, const char *address, bool group);

/* --- heartbeats --- */

/* A master's description of itself. It is the body of both a heartbeat to /admin/shards and the
 * response. */
struct shard_report {
    struct shard_map *map;
    char store[IDENTITY_SIZE + 1];
    char id[IDENTITY_SIZE + 1];    /* the ID of the sender's index */
    char address[SHARD_ADDRESS];   /* the sender's address; "" if the sender is the CLI */
    char settings[SHARD_SETTINGS]; /* the shared options that the sender runs with */
    bool clustered;                /* true if the sender's shard is a master cluster */
    /* False for a follower. A follower's map may be outdated, so the receiver records only the
     * follower's address and does not adopt the map. */
    bool is_leader;
    bool stale;      /* true if the positions in the map cannot be trusted */
    bool ready;      /* true if the sender can send and receive keys */
    bool has_events; /* true if the sender is leaving, and may have undelivered notifications */
    enum release worst_release; /* the worst release among the masters of the sender's cluster */
    /* The digest of the sender's copy of the first shard's volume list, or 0 if it has no copy. */
    uint64_t volumes_digest;
    uint64_t owning_ms;      /* the sender's index_owning_ms() */
    uint64_t buckets_digest; /* the digest of the sender's bucket settings; 0 from the CLI */
};

/* Appends the report as the members of a JSON object, without the braces. */
void shard_report_write(const struct shard_report *report, struct buf *out);
/* Parses a report. The caller must free report->map. Returns false, with a NULL map, if the report
 * is invalid. */
[[nodiscard]] bool shard_report_read(struct shard_report *report, const struct json *json);

/* The parts of a peer's report that concern this shard. */
struct peer_status {
    uint64_t number, volumes_digest, buckets_digest, owning_ms;
    uint64_t our_incarnation; /* this shard's incarnation according to the peer */
    bool stale, ready, sent_all, has_events;
    enum release worst_release;
    /* `sent` is the peer's own `sent` position. `taken` is the position up to which the peer has
     * received keys from this shard. */
    char sent[SHARD_POSITION], taken[SHARD_POSITION];
};
void peer_status_from_report(struct peer_status *news, const struct shard_report *report,
                             unsigned self);

/*
 * Recovers the positions of a shard whose index was lost. news[i] is the status of map->shards[i].
 *
 * Returns 0 on success. Otherwise returns the name of a shard from which a newer report is needed.
 * Every other shard must report the current shard list and this shard's new incarnation. A shard
 * that sends keys to this one must also not be stale.
 */
[[nodiscard]] unsigned shard_map_recover_positions(struct shard_map *map,
                                                   const struct peer_status *news);
