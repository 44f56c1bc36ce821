/* Reads the settings of buckets from the volumes, for the recovery commands. One thread at a time
 * may use a struct stored_settings. */
#pragma once

#include "common/base/status.h"

struct buf;
struct inventory;
struct key;
struct record;
struct scan;

/* The scan must be complete. Prints an error and returns NULL if file descriptors run out. */
[[nodiscard]] struct stored_settings *stored_settings_new(const struct inventory *inventory,
                                                          const struct scan *scan);
/* Accepts NULL. */
void stored_settings_free(struct stored_settings *settings);

/* Reads the settings object that has this key and record into `json`. Returns ST_UNAVAILABLE if no
 * replica has valid settings. */
[[nodiscard]] enum status stored_settings_read(struct stored_settings *settings,
                                               const struct key *key, const struct record *record,
                                               struct buf *json);

/* Returns whether the bucket of the object `key` may have object lock. That includes a bucket whose
 * settings are missing or cannot be read. */
[[nodiscard]] bool stored_settings_may_lock(struct stored_settings *settings,
                                            const struct key *key);
