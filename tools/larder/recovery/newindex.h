/*
 * A new index for a directory DIR: it is written beside it, into DIR.checkpoint-new, and takes the
 * place of DIR in one step when it is whole and on the disk. Until then DIR is what it was, but for
 * the lock, held from the first moment to the last: no master and no second command begins there.
 */
#ifndef LARDER_TOOLS_NEWINDEX_H
#define LARDER_TOOLS_NEWINDEX_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct checkpoint_load;
struct inventory;
struct json;
struct key;
struct newindex;
struct record;
struct shard_map;
struct epoch;

/* Takes hold of DIR: an index that nobody uses, damaged or not, an empty directory, or nothing at
 * all. What an interrupted run left is removed. Says why where it fails: ST_LOCKED where the index
 * is in use, ST_EXISTS where DIR is something else than an index. */
enum status newindex_begin(struct newindex **made, const char *dir) MUST_CHECK;
/* The same for the index of a backup, which replaces none that has keys: ST_EXISTS. */
enum status newindex_restore(struct newindex **made, const char *dir) MUST_CHECK;

/* Tells the inventory of the volumes that the old index has, also of some before a failure. ST_OK
 * where there is no old index; all but ST_NO_MEMORY means that it cannot be read. */
enum status newindex_old_volumes(const struct newindex *index,
                                 struct inventory *inventory) MUST_CHECK;

/* Where the entries of a backup go; belongs to the index. */
struct checkpoint_load *newindex_load(struct newindex *index);

/* Adds what the index should know of a key; nothing where the record says nothing. Keys may come in
 * any order, each once. */
enum status newindex_add(struct newindex *index, const struct key *key,
                         const struct record *record) MUST_CHECK;
/* Adds a volume by its name, and the address at which it is reached; identity "": it has none. */
enum status newindex_add_volume(struct newindex *index, const char *name, const char *address,
                                const char *identity) MUST_CHECK;
/* Adds that it belongs to `store` ("": not known), and knows all that was written there in these
 * turns of the index before (common/format/owner.h). */
enum status newindex_add_owners(struct newindex *index, const char *store,
                                const struct epoch *epochs, size_t count) MUST_CHECK;
/* Adds the volumes as shards tell them to each other: [[NAME,FACTS],…]. */
enum status newindex_add_volume_list(struct newindex *index, const struct json *volumes) MUST_CHECK;
/* Makes it that of a shard; unless the map is whole, one that counts as restored. */
enum status newindex_add_map(struct newindex *index, const struct shard_map *map) MUST_CHECK;
/* The identity that it will have, unless it is of a backup. */
const char *newindex_id(const struct newindex *index);

/* Makes it durable, and puts it in the place of DIR. *old (allocated) is where the old index is
 * now, NULL where there was none, or one without keys that a backup has replaced. ST_CLOSED: a
 * restore was interrupted. */
enum status newindex_finish(struct newindex *index, char **old) MUST_CHECK;

/* Lets go of DIR. Where nothing was finished, what was made is removed. NULL is fine. */
void newindex_free(struct newindex *index);

#endif
