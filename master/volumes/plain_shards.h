/*
 * The files of other shards on a plain volume, and their list: what a larder-volume tells in its
 * health, and does when it is told a list, a master does there by a round of requests. This says
 * which comes next; plain_owner.c sends them.
 */
#ifndef LARDER_MASTER_PLAIN_SHARDS_H
#define LARDER_MASTER_PLAIN_SHARDS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/format/owner.h"
#include "master/volumes/sharing.h"

enum { PLAIN_SILENT_MS = 2000 }; /* an owner that has written nothing for so long is gone */

/* Zeroed is empty. */
struct plain_shards {
    enum { PLAIN_DONE, PLAIN_REMOVE, PLAIN_TELL, PLAIN_LIST, PLAIN_OWNER } step;
    unsigned self;    /* 0: an index without shards */
    unsigned current; /* the shard whose file is removed or read */
    struct sharing found;
    struct buf new_list;          /* the list that is to be written; empty: none */
    uint64_t hash, hash_before;   /* of the owners that this round has read, and the last */
    uint64_t read_ms, changed_ms; /* of loop_now_ms(): the list; the owners */
};
void plain_shards_free(struct plain_shards *shards);

void plain_shards_begin(struct plain_shards *shards, unsigned self);
/* The method of the next request, and its file in .larder; a PUT is of `tell`. */
const char *plain_shards_request(const struct plain_shards *shards, char file[OWNER_FILE_SIZE]);
/* `text`: of the file, "" where there is none. The round ends with PLAIN_DONE. */
void plain_shards_answered(struct plain_shards *shards, const char *text);

/* Of the last round, for a shard but 1: the line that says whose store it is; NULL: none. */
const struct owner *plain_shards_first(const struct plain_shards *shards);
/* Adds what the last round has found to a report that has this shard's own file. */
void plain_shards_report(const struct plain_shards *shards, struct volume_report *report);

#endif
