/*
 * Decides whether an object *awaits conversion*, which means that --erasure asks for a form other
 * than the one that it has. The answer does not depend on the volumes' state. These functions are
 * thread-safe.
 */
#pragma once

#include "common/format/objects/record.h"

struct config;
struct master;
struct meta;

/* Returns true if the object awaits conversion. `meta` is NULL if the index has none. */
[[nodiscard]] bool conversion_wants_view(const struct config *config, const char *key,
                                         size_t key_len, const struct record_view *view,
                                         const struct meta *meta);
/* Does the same for a full record. An object whose MD5 is pending counts too, because a REBALANCE
 * waits for the MD5. */
[[nodiscard]] bool conversion_wants_record(const struct config *config, const struct key *key,
                                           const struct record *rec, const struct meta *meta);
/* Works like conversion_wants_record(), but reads the metadata from the index. If the read fails,
 * this returns true, so that the conversion reports the error. */
[[nodiscard]] bool conversion_wants(const struct master *master, const struct key *key,
                                    const struct record *rec);
