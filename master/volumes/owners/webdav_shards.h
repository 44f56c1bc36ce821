/*
 * This module handles the shard list and the owner files of other shards on a WebDAV volume. A
 * larder-volume manages these files itself, but on a WebDAV volume the master needs a series of
 * requests, called a round. This module chooses each request, and webdav_owner.c sends it.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"
#include "common/format/owner.h"
#include "master/volumes/owners/sharing.h"

/* An owner that has not written its file for this long is inactive. */
enum { WEBDAV_INACTIVE_MS = 2000 };

/* The state of a round. A zeroed struct is valid. */
struct webdav_shards {
    enum { WEBDAV_DONE, WEBDAV_REMOVE, WEBDAV_WRITE_LIST, WEBDAV_LIST, WEBDAV_OWNER } step;
    unsigned self;    /* This master's shard, or 0 for an index without shards. */
    unsigned current; /* The shard whose file is being deleted or read. */
    struct sharing found;
    struct buf new_list;        /* The list to be written, or empty. */
    uint64_t hash, hash_before; /* Hashes of the owners read in this round and the previous one. */
    /* When the list was read, and when the owners last changed (loop_now_ms()). */
    uint64_t read_ms, changed_ms;
};
void webdav_shards_free(struct webdav_shards *shards);

void webdav_shards_begin(struct webdav_shards *shards, unsigned self);
/* Returns the method of the next request, and sets `file` to the name of its file in .larder. The
 * body of a PUT is `new_list`. */
const char *webdav_shards_request(const struct webdav_shards *shards, char file[OWNER_FILE_SIZE]);
/* Advances the round after a response. `text` is the file's content, or "" if there is none. The
 * round is over when `step` is PLAIN_DONE. */
void webdav_shards_advance(struct webdav_shards *shards, const char *text);

/* Returns the line that the last round read from shard 1's file, `owner`, or NULL if there was
 * none. That line says which store the volume belongs to. The result is meaningful only if `self`
 * is greater than 1. */
const struct owner *webdav_shards_first(const struct webdav_shards *shards);
/* Adds the results of the last round to a report that already contains this shard's own owner. */
void webdav_shards_report(const struct webdav_shards *shards, struct volume_report *report);
