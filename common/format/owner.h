/*
 * A disk accepts changes only from its owner, which is one epoch of one store. An epoch is one run
 * of a master on its index, or one term of a leader. On the wire, the epoch's ID is called TURN.
 * See 'Owners' in larder-protocol(7).
 *
 * The owner is written as one line, both in the disk's file `.larder/owner` and in requests.
 * `struct owner` describes the fields:
 *
 *   STORE TURN NUMBER LOCATION MASTER
 *
 * In a store with shards, a disk has one owner line per shard, each in its own file. A shard's name
 * is a number, and a store without shards counts as shard 1.
 *
 * Each volume also keeps the shard list, which is another single line. In that line, NUMBER is the
 * list's version, and LAST is the highest shard name that has ever been assigned:
 *
 *   STORE NUMBER LAST NAME=MASTERS NAME=MASTERS …
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/files/durable.h"
#include "common/format/placement/placement.h"

struct buf;

/* An epoch and its progress, written as "TURN NUMBER". */
struct epoch {
    char id[IDENTITY_SIZE + 1]; /* The epoch's ID, or "" if there is none. */
    uint64_t number;            /* The sequence number of the index's last durable change. */
};

struct owner {
    char store[IDENTITY_SIZE + 1]; /* The store's identity, or "" if the disk has no owner. */
    struct epoch epoch;
    char location[VOLUME_NAME_MAX + 16]; /* The disk's location in the store: VOLUME[/svXX]. */
    /* The master's "host:port", or OWNER_RELEASED if it has released the disk. */
    char master[VOLUME_NAME_MAX + 1];
};

#define OWNER_RELEASED "-"
#define OWNER_FILE     "owner" /* The name of shard 1's owner file in .larder. */

/* These functions parse an epoch and an owner line. Trailing spaces and line endings are allowed.
 * If the text is malformed, they zero *to and return false. */
[[nodiscard]] bool owner_parse_epoch(struct epoch *to, const char *text);
[[nodiscard]] bool owner_parse(struct owner *to, const char *text);
void owner_write_epoch(const struct epoch *epoch, struct buf *out);
void owner_write(const struct owner *owner, struct buf *out);

static inline bool owner_has_released(const struct owner *owner)
{
    return owner->master[0] == '-';
}

/* --- Shards --- */

#define OWNER_LIST_FILE "shards" /* The name of the shard list's file in .larder. */
/* A placeholder epoch ID that belongs to no master. On a WebDAV volume, shard 1's owner file also
 * says which store the disk belongs to. If another shard finds that file missing, it creates the
 * file with this ID (webdav_owner.c). The file then marks the disk as part of the store, but does
 * not keep shard 1 from claiming the disk. */
#define OWNER_NO_EPOCH "00000000000000000000000000000000"

enum {
    OWNER_FILE_SIZE = 24,
    OWNER_SHARDS_MAX = 512,     /* SHARDS_MAX current shards, plus as many former ones. */
    OWNER_LIST_MAX = 512 * 1024 /* The maximum size of a shard list in bytes. */
};

struct owner_list {
    char store[IDENTITY_SIZE + 1];
    uint64_t number;    /* The list's version, or 0 if the store no longer has shards. */
    unsigned last_name; /* The highest shard name that has ever been assigned. */
    size_t count;       /* The number of shards, or 0 if there is no list. */
    struct owner_shard {
        unsigned name;
        unsigned masters_len;
        /* The shard's masters, "host:port,host:port". This points into the parsed text, and is not
         * NUL-terminated. */
        const char *masters;
    } shards[OWNER_SHARDS_MAX];
};

/* Parses a shard's name, which is a positive number. Returns 0 if the text is NULL or malformed. */
unsigned owner_parse_shard(const char *text);
/* owner_file() writes the name of a shard's owner file in .larder. owner_shard_of_file() is the
 * inverse, and returns 0 if `name` is not that of an owner file. */
void owner_file(unsigned shard, char name[OWNER_FILE_SIZE]);
unsigned owner_shard_of_file(const char *name);

/* Parses a shard list. The result points into `text`. If the text is malformed, this zeroes *to
 * and returns false. */
[[nodiscard]] bool owner_parse_list(struct owner_list *to, const char *text);
void owner_write_list(const struct owner_list *list, struct buf *out);
/* Returns the shard's entry, or NULL if the shard is not in the list. */
const struct owner_shard *owner_find_shard(const struct owner_list *list, unsigned shard);

/* Returns whether the shard has left the store: its name has been assigned, but is not listed. */
static inline bool owner_has_left(const struct owner_list *list, unsigned shard)
{
    return shard <= list->last_name && !owner_find_shard(list, shard);
}
