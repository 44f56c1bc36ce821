/*
 * This module creates a new index for the directory DIR. The index is written to
 * DIR.checkpoint-new, and replaces DIR when it is complete and synced. Until then, the content of
 * DIR is unchanged. DIR is locked throughout, so that no master or other command can use it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct checkpoint_load;
struct inventory;
struct json;
struct key;
struct meta;
struct newindex;
struct record;
struct shard_map;
struct epoch;

/* Locks DIR for a rebuild. DIR may be missing, empty, or an index that is not in use, even a
 * corrupt one. Removes the remains of an interrupted run. On failure, prints a message. Returns
 * ST_LOCKED if the index is in use, and ST_EXISTS if DIR is not an index. */
[[nodiscard]] enum status newindex_begin(struct newindex **made, const char *dir);
/* Locks DIR for a restore, as newindex_begin() does. Also returns ST_EXISTS if DIR is an index
 * that has keys. */
[[nodiscard]] enum status newindex_restore(struct newindex **made, const char *dir);

/* Adds the old index's volumes to the inventory. Some may have been added even on failure. Returns
 * ST_OK if there is no old index. An error means that the old index is unreadable. */
[[nodiscard]] enum status newindex_old_volumes(const struct newindex *index,
                                               struct inventory *inventory);

/* Returns the loader (checkpoint_load.h) to which a restore passes the backup's entries. `index`
 * owns it. */
struct checkpoint_load *newindex_load(struct newindex *index);

/* Adds a key's record. An empty record adds nothing. Keys may be added in any order, but each only
 * once. */
[[nodiscard]] enum status newindex_add(struct newindex *index, const struct key *key,
                                       const struct record *record);
/* Adds the metadata of a record's version. */
[[nodiscard]] enum status newindex_add_meta(struct newindex *index, const struct key *key,
                                            const struct record *record, const struct meta *meta);
/* Adds the copy of a bucket's settings. `json` is the content of their object. */
[[nodiscard]] enum status newindex_add_settings(struct newindex *index, const char *bucket,
                                                uint64_t generation, const char *json);
/* Records the last time that the store has seen. A master distrusts a clock that is far from it. */
[[nodiscard]] enum status newindex_add_clock(struct newindex *index, uint64_t time_ms);
/* Adds the volume that has this position in the inventory. */
[[nodiscard]] enum status newindex_add_volume(struct newindex *index,
                                              const struct inventory *inventory, size_t position);
/* Adds a volume that the store has given up, so that the master refuses its old files. */
[[nodiscard]] enum status newindex_add_given_up(struct newindex *index, const char *name);
/* Records the store's ID ("" if unknown), and the epochs in which that store wrote to the volumes.
 * A master needs these epochs to take over the disks with the new index (common/format/owner.h). */
[[nodiscard]] enum status newindex_add_owners(struct newindex *index, const char *store,
                                              const struct epoch *epochs, size_t count);
/* Adds volumes from the list that shards exchange, which has the form [[NAME,FACTS],...]. FACTS is
 * a string that holds the volume's index entry (larder-files(5), 'Index'). */
[[nodiscard]] enum status newindex_add_volume_list(struct newindex *index,
                                                   const struct json *volumes);
/* Adds the shard map. Unless map->state is SHARD_NORMAL, also marks the index as restored. */
[[nodiscard]] enum status newindex_add_map(struct newindex *index, const struct shard_map *map);
/* Marks the index as lacking the bucket settings that other shards store. Its master then refuses
 * requests for buckets until it has received them. */
[[nodiscard]] enum status newindex_await_settings(struct newindex *index);
/* Returns the ID of a rebuilt index. Do not call this for a restore. */
const char *newindex_id(const struct newindex *index);

/* Makes the new index durable and moves it to DIR. Sets *old to the old index's new path, which the
 * caller must free, or to NULL if no old index was kept. Returns ST_CLOSED if a signal interrupted
 * a restore. */
[[nodiscard]] enum status newindex_finish(struct newindex *index, char **old);

/* Unlocks DIR and frees `index`, which may be NULL. An unfinished new index is removed. */
void newindex_free(struct newindex *index);
