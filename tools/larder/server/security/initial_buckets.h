/*
 * Checks and creates the buckets of --buckets. An *entry* is NAME or NAME:PERMISSION. The
 * permission applies to anonymous clients, and has the meaning that `mc anonymous set` gives it.
 */
#ifndef LARDER_TOOLS_INITIAL_BUCKETS_H
#define LARDER_TOOLS_INITIAL_BUCKETS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

struct buf;
struct client;

/* What a failed attempt has achieved for an entry that opens its bucket. */
enum initial_bucket_state {
    INITIAL_BUCKET_UNKNOWN,
    INITIAL_BUCKET_MISSING, /* The bucket was missing, and the request to create it has failed. */
    INITIAL_BUCKET_CREATED  /* The bucket was created, but has yet to get its policy. */
};

/* Returns whether the entry is valid. If not, it prints an error that begins with `origin`. */
bool initial_bucket_check(const char *origin, const char *entry, size_t len) MUST_CHECK;

/* Creates the bucket of a valid entry. Only a bucket that was missing gets the permission, so that
 * a restart opens nothing. *state passes from a failed attempt to the next, and must be
 * INITIAL_BUCKET_UNKNOWN before the first. On failure, this appends a message to `why`. */
bool initial_bucket_create(struct client *client, const char *entry, size_t len,
                           enum initial_bucket_state *state, struct buf *why) MUST_CHECK;

#endif
