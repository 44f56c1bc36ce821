/* Records in the index that a key needs repair, so that the janitor will process it. */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/name.h"

struct bad_replicas;
struct key;
struct worker;

enum flag_reason {
    /* The key has too few replicas that count (volumes_keeps()), or too many in one zone. */
    FLAG_UNDER_REPLICATED,
    FLAG_SUSPECT /* A reader or a scrub found a replica that is missing or corrupt. */
};

/*
 * Locks the key and commits the flag, if the key is live or unlinked and does not have the flag
 * yet. For FLAG_SUSPECT, also wakes the janitor.
 *
 * If the key is already locked, this retries for two seconds. If `flagged` is NULL, it gives up at
 * once instead.
 *
 * `flagged` is called once with the result. The result is ST_OK if the flag was written or was not
 * needed, ST_BUSY if the key stayed locked, ST_WRONG_SHARD if another shard has the key, or an
 * error from the index.
 */
void flag_start(struct worker *worker, const struct key *key, enum flag_reason reason,
                void (*flagged)(void *arg, enum status st), void *arg);

/* Works like flag_start() with FLAG_SUSPECT, but flags the record that has a given file, which may
 * be that of a noncurrent version. `key`, `generation` and `naming` come from name_parse(). */
void flag_file(struct worker *worker, const struct key *key, uint64_t generation,
               enum naming naming, void (*flagged)(void *arg, enum status st), void *arg);

/* Works like flag_start(), but records which replicas of this generation are bad, and does not
 * start a repair. Writes nothing if the key's generation or record_fingerprint() has changed. */
void flag_bad_replicas(struct worker *worker, const struct key *key, uint64_t generation,
                       const char *fingerprint, const struct bad_replicas *bad,
                       void (*flagged)(void *arg, enum status st), void *arg);
