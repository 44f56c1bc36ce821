/* Imports the versions and delete markers of one key. */
#pragma once

#include "tools/larder/import/pairing.h"

struct buf;
struct import_job;
struct remote;
struct s3_listing;

/* Both stores' versions of a key, as their listings have shown them. */
struct key_history {
    char *key;
    struct chain originals, copies;
    bool has_readable_locks; /* The source has shown that it does not conceal them. */
};

/* Moves all versions of the listing's current key into an empty chain. Sets *has_entry to whether
 * another key follows. Returns false after it has reported an error, or if the import is stopping.
 */
[[nodiscard]] bool key_history_read(struct import_job *job, struct s3_listing *listing,
                                    struct chain *chain, bool *has_entry);
/* Replaces the chain with the versions that the store now has of this key. It returns like
 * key_history_read(). */
[[nodiscard]] bool key_history_list(struct import_job *job, struct remote *remote, const char *key,
                                    struct chain *chain);

/* Appends to an array the digests that must be announced (journal.h) before key_history_import()
 * gets this key. */
void key_history_add_digests(const struct import_job *job, const struct key_history *history,
                             struct buf *digests);
/* Brings larder's versions up to date as far as that is possible, and names the rest. */
void key_history_import(struct import_job *job, struct key_history *history);
void key_history_free(struct key_history *history);
