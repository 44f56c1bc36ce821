/*
 * Keeps the copies of the bucket settings (buckets/table.h) the same on all shards. Copies travel
 * as lines of the form "BUCKET GENERATION JSON", in which the name is percent-encoded.
 */
#pragma once

#include "master/buckets/value.h"
#include "master/shards/map/shards.h"

/* The size limit of the lines in one request. */
enum { SETTINGS_COPIES_MAX = SETTINGS_WITH_RESERVE_MAX + 1024 };

/* The functions below call this once, unless they return an error. */
typedef void settings_copied(void *arg, enum status st);

/* Returns false, with the reason in `why`, if a shard is down. */
[[nodiscard]] bool settings_can_spread(struct shards *shards, char why[SHARDS_WHY]);

/* Puts this index's copy of a bucket's settings in force: sends it to all other shards, and waits
 * until no change that was decided under older settings is still being committed anywhere. */
void settings_spread(struct worker *worker, const char *bucket, settings_copied *done, void *arg);
/* Sends the copies of all buckets to one shard. */
[[nodiscard]] enum status settings_send_all(struct worker *worker, unsigned shard,
                                            settings_copied *done, void *arg);

/* Appends the line for a copy. */
void settings_add_line(struct buf *lines, const char *bucket, const char *copy);
/* Commits those copies in `lines` that are newer than this index's, and puts them in force on this
 * shard. `lines` is copied. */
void settings_adopt(struct worker *worker, const char *lines, settings_copied *done, void *arg);
