/*
 * Who may change a disk: one store, for one turn of its index (larder-protocol(7), 'Owners'). It
 * stands in a line of text, in the file `.larder/owner` of the disk and in requests:
 *
 *   STORE TURN NUMBER PLACE MASTER
 *
 * A store with shards has such a line for each, and its volumes keep the list of them:
 *
 *   STORE NUMBER LAST NAME=MASTERS NAME=MASTERS …
 */
#ifndef LARDER_COMMON_OWNER_H
#define LARDER_COMMON_OWNER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/durable.h"
#include "common/format/placement.h"

struct buf;

/* One run of one index, and how far that has come, as requests say it ("TURN NUMBER"). */
struct epoch {
    char id[IDENTITY_SIZE + 1]; /* "": none */
    uint64_t number;            /* of its last change that no power loss can take */
};

struct owner {
    char store[IDENTITY_SIZE + 1]; /* "": nobody owns it */
    struct epoch turn;
    char place[VOLUME_NAME_MAX + 16]; /* where the store has this disk: VOLUME[/svXX] */
    char master[VOLUME_NAME_MAX + 1]; /* host:port; OWNER_GONE: it has let go of the disk */
};

#define OWNER_GONE "-"
#define OWNER_FILE "owner" /* in .larder */

/* Without what is around it: white space at the end may follow. False, and *to is empty, where it
 * is no such text. */
bool owner_parse_epoch(struct epoch *to, const char *text) MUST_CHECK;
bool owner_parse(struct owner *to, const char *text) MUST_CHECK;
void owner_write_epoch(const struct epoch *epoch, struct buf *out);
void owner_write(const struct owner *owner, struct buf *out);

static inline bool owner_has_released(const struct owner *owner)
{
    return owner->master[0] == '-';
}

/* --- Shards --- */

#define OWNER_LIST_FILE "shards" /* in .larder */
/* Of a line that only says whose store it is: nothing was written in this turn. */
#define OWNER_NO_EPOCH "00000000000000000000000000000000"

enum {
    OWNER_FILE_SIZE = 24,
    OWNER_SHARDS_MAX = 512,     /* those of a store, and as many that have left */
    OWNER_LIST_MAX = 512 * 1024 /* bytes */
};

struct owner_list {
    char store[IDENTITY_SIZE + 1];
    uint64_t number; /* 0: the store has no shards any more */
    unsigned last;   /* the highest name that was ever given */
    size_t count;    /* 0: there is no list */
    struct owner_shard {
        unsigned name;
        unsigned len;
        const char *masters; /* `len` bytes of the text that was read: "host:port,host:port" */
    } shards[OWNER_SHARDS_MAX];
};

/* The name of a shard; 0 where the text is none, or NULL. */
unsigned owner_parse_shard(const char *text);
/* The file in .larder that has the owner of a shard; the shard of such a file, 0 for any other. */
void owner_file(unsigned shard, char name[OWNER_FILE_SIZE]);
unsigned owner_of_file(const char *name);

/* As owner_parse(). */
bool owner_parse_list(struct owner_list *to, const char *text) MUST_CHECK;
void owner_write_list(const struct owner_list *list, struct buf *out);
/* NULL: it is not listed. */
const struct owner_shard *owner_find_shard(const struct owner_list *list, unsigned shard);

static inline bool owner_has_left(const struct owner_list *list, unsigned shard)
{
    return shard <= list->last && !owner_find_shard(list, shard);
}

#endif
