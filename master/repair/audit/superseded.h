/*
 * Removes a file that no record lists, if a later write has replaced its object. Such files are
 * found on a volume that was left out of a recovery. If they stayed, they could bring the key back
 * after its deletion.
 *
 * A file is *superseded* if all of the following hold:
 *
 * - The file and the key's current version are both null versions (version.h).
 * - The current generation is higher than the file's generation. It is also a time, and must not be
 *   earlier than the file's `written_ms`. A file that was written later may be newer despite its
 *   lower generation, because generations start again after a deletion.
 * - The volumes confirm a replica of the current version, or enough of its fragments.
 *
 * A file that a recovery has deliberately kept does not meet these conditions until a client
 * overwrites the key.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct fanout_response;
struct key;
struct record;
struct replica_file;
struct worker;

/* Starts to remove the file if it is superseded. `written_ms` is the later of the file's creation
 * and modification times. The result is ST_CONFLICT if the file must stay. `done` is called only if
 * this function returns ST_OK. */
[[nodiscard]] enum status superseded_remove(struct worker *worker, const struct key *key,
                                            const struct replica_file *file, uint64_t written_ms,
                                            void (*done)(void *arg, enum status st), void *arg);

/* Returns whether the responses to evidence_ask() for the files `asked` show that the record's
 * version is readable. */
[[nodiscard]] bool superseded_confirms_current(const struct record *rec, uint64_t asked,
                                               const struct fanout_response *response);
