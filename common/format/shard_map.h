/*
 * Which shard has which key, as one of them knows it (larder-shard-protocol(7)). Its index
 * keeps the map as JSON, and shards greet each other with it. Pure functions, any thread.
 */
#ifndef LARDER_COMMON_SHARD_MAP_H
#define LARDER_COMMON_SHARD_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/durable.h"
#include "common/format/key.h"

struct buf;
struct json;

enum {
    SHARDS_MAX = 256,
    SHARD_ADDRESS = 280, /* "host:port" */
    SHARD_MASTERS = 1024,
    SHARD_SETTINGS = 512,
    SHARD_POSITION = KEY_CAPACITY + 2
};

#define SHARD_MAP_ENTRY "!shards" /* of the index */

/* Keys move in their order. A position stands for all keys before it: "" for none, this for all. */
#define SHARD_END "0"

struct shard {
    unsigned name;               /* from 1, and never given again */
    char id[IDENTITY_SIZE + 1];  /* of its index */
    uint64_t life;               /* rises where another index takes the place of its last one */
    char masters[SHARD_MASTERS]; /* their addresses, with commas between */
    char taken[SHARD_POSITION];  /* what has come from there in this move */
};

/* An index that was restored goes through these in turn, and back to the first. */
enum shard_standing {
    SHARD_WHOLE,
    SHARD_STALE,   /* its positions mean nothing */
    SHARD_SEEKING, /* it has a new life, and asks the others for them */
    SHARD_PLACED   /* they hold; its records do not yet */
};

struct shard_map {
    /* The list, with the names of `shards`: the same for all who have its number. */
    uint64_t number;        /* 0: there has never been a second shard */
    unsigned last;          /* name that was given */
    unsigned joins, leaves; /* one of them while keys move; else 0 */
    uint64_t since_ms;      /* older files are no orphans: see index_owning_ms() */

    unsigned self; /* 0: it has not joined yet. Not among `shards`: it has left */
    enum shard_standing standing;
    char given[SHARD_POSITION];    /* what has left in this move */
    char sent[SHARD_POSITION];     /* … and with it the batch in flight */
    uint64_t passed, moved;        /* keys before `given`; those of them that have left */
    char settings[SHARD_SETTINGS]; /* options of the first shard that all are to share */

    size_t count;
    struct shard shards[]; /* by rising names, with who joins or leaves */
};

/* Without shards, and with room for so many. Maps are freed by free(); NULL: no memory. */
struct shard_map *shard_map_new(size_t capacity) MUST_CHECK;
struct shard_map *shard_map_copy(const struct shard_map *map, size_t capacity) MUST_CHECK;

void shard_map_write(const struct shard_map *map, struct buf *out);
/* NULL also where it is no sound map. */
struct shard_map *shard_map_read(const struct json *json) MUST_CHECK;

/* NULL: there is none of that name. As with strchr(), it is constant where the map is. */
struct shard *shard_map_find(const struct shard_map *map, unsigned name);
/* The one that decides the next list, and keeps the volumes. */
unsigned shard_map_first(const struct shard_map *map);

static inline bool shard_map_moves(const struct shard_map *map)
{
    return map->joins || map->leaves;
}

/* Who leaves gives to all, and who joins takes from all. */
static inline bool shard_map_gives(const struct shard_map *map, unsigned source, unsigned dest)
{
    return source != dest && shard_map_moves(map) &&
           (map->joins ? dest == map->joins : source == map->leaves);
}

static inline bool shard_map_takes(const struct shard_map *map, unsigned shard)
{
    return shard_map_moves(map) && (map->joins ? shard == map->joins : shard != map->leaves);
}

/* Nothing is left for this shard to give; to take. */
bool shard_map_has_given(const struct shard_map *map) MUST_CHECK;
bool shard_map_has_taken(const struct shard_map *map) MUST_CHECK;

/* Makes it the list of that number, in which no key has moved yet. */
void shard_map_begin(struct shard_map *map, uint64_t number, unsigned joins, unsigned leaves);
/* Takes the list of `later` over; `map` has room for it. */
void shard_map_follow(struct shard_map *map, const struct shard_map *newer);

/* --- keys --- */

bool shard_is_before(const char *key, size_t len, const char *position) MUST_CHECK;

/* Whose a key is before the move, and after it: the shard with the highest MD5(key + name). */
struct shard_way {
    unsigned from, to;
};
struct shard_way shard_map_way(const struct shard_map *map, const char *key, size_t len);

/* To whom this shard gives a key in this move; 0: to nobody. */
unsigned shard_map_destination(const struct shard_map *map, const char *key, size_t len);

/* Who answers for a key: `self`, or the one to ask next. 0: it is in flight from here. */
unsigned shard_map_owner(const struct shard_map *map, const char *key, size_t len);

/* Whether its entries belong in this shard's index. */
static inline bool shard_map_holds(const struct shard_map *map, const char *key, size_t len)
{
    unsigned owner = shard_map_owner(map, key, len);
    return !owner || owner == map->self;
}

/* --- addresses --- */

bool shard_has_master(const struct shard *shard, const char *address) MUST_CHECK;
/* False: it has no i-th one. */
bool shard_master(const struct shard *shard, size_t i, char address[SHARD_ADDRESS]) MUST_CHECK;
/* As the first, where it is new; the oldest of many is dropped. Without `group` it is the only one.
 */
void shard_add_master(struct shard *shard, const char *address, bool group);

/* --- greetings --- */

/* What a master says of itself at /admin/shards, as request and as answer. */
struct shard_report {
    struct shard_map *map;
    char store[IDENTITY_SIZE + 1];
    char id[IDENTITY_SIZE + 1];    /* of its index */
    char address[SHARD_ADDRESS];   /* "": it is a tool */
    char settings[SHARD_SETTINGS]; /* that it runs with */
    bool group;                    /* it is one of several masters of its shard */
    bool writes;                   /* else its map may be behind, and only its address counts */
    bool astray;                   /* the positions in its map mean nothing */
    bool ready;                    /* to give and take keys */
    uint64_t roll; /* digest of the first shard's volumes, as it has them; 0: none */
    uint64_t owning_ms;
};

/* Appends the members of a JSON object, without its braces. */
void shard_report_write(const struct shard_report *report, struct buf *out);
/* The map is the caller's, and NULL where this is false. */
bool shard_report_read(struct shard_report *report, const struct json *json) MUST_CHECK;

/* What of a report concerns one other shard. */
struct shard_news {
    uint64_t number, roll, owning_ms;
    uint64_t our_incarnation; /* as it is known there */
    bool astray, ready, has_given;
    char sent[SHARD_POSITION], taken[SHARD_POSITION]; /* to us; from us */
};
void shard_news_of(struct shard_news *news, const struct shard_report *report, unsigned self);

/* Finds the positions of a shard whose index was lost; news[i] is of map->shards[i]. Returns 0, or
 * the name of one that is to be heard first, with this list and this shard's new life. */
unsigned shard_map_place(struct shard_map *map, const struct shard_news *news) MUST_CHECK;

#endif
