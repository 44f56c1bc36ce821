/*
 * Recovers the size, time and stored headers of objects from a scan, by comparing their replicas
 * (common/format/objects/meta_vote.h). If a version's lock cannot be recovered and its bucket has
 * object lock, the version gets a legal hold.
 *
 * A WebDAV volume lists no headers. Its objects get no metadata here, and the master
 * compares their replicas when it first needs them.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct buf;
struct inventory;
struct key;
struct meta;
struct record;
struct scan;

/* The scan must be complete, and must have been made with headers (walk.h). Prints an error and
 * returns NULL if file descriptors run out. One thread at a time may use the result. */
[[nodiscard]] struct metadata *metadata_new(const struct inventory *inventory,
                                            const struct scan *scan);
/* Accepts NULL. */
void metadata_free(struct metadata *metadata);

/* Sets *meta to the metadata of the version in `record`, or to NULL if the scan does not have it.
 * `key` is the key under which the index keeps the record. *meta is valid until the next call. */
[[nodiscard]] enum status metadata_find(struct metadata *metadata, const struct key *key,
                                        const struct record *record, const struct meta **meta);
/* Adds the result of metadata_find(), if there is one, to a record of POST /admin/reconcile. */
[[nodiscard]] enum status metadata_put_json(struct metadata *metadata, const struct key *key,
                                            const struct record *record, struct buf *out);

/* Returns the last time that the store has certainly reached, judging by the objects so far, in
 * Unix milliseconds. Returns 0 if no object had a plausible time. */
uint64_t metadata_last_time_ms(const struct metadata *metadata);
/* Returns how many of the objects so far have extended attributes on none of their files, although
 * larder may have written them. Accepts NULL. */
uint64_t metadata_count_stripped(const struct metadata *metadata);
/* These two accept NULL. They tell whether any object has lost its metadata, and print which. */
bool metadata_any_lost(const struct metadata *metadata);
void metadata_report(const struct metadata *metadata);
