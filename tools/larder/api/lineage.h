/*
 * Asks for a store's *lineage* (master/api/lineage_route.c), which is a JSON array with an item for
 * each shard. If a lineage continues an earlier one, clients have made every change in between, and
 * the store has lost nothing.
 */
#pragma once

#include <stddef.h>

struct client;
struct json;

struct lineage_source {
    struct client *client;
    const char *prefix; /* A percent-encoded prefix that the client may list. */
    const char *action; /* A failure is printed as "could not ACTION", unless this is NULL. */
    bool retries;       /* Wait out a temporary failure, as client_should_retry() does. */
};

/* Returns the master's response, which the caller frees, or NULL. */
[[nodiscard]] struct json *lineage_fetch(const struct lineage_source *source);
/* Returns the lineage in such a response. */
const struct json *lineage_in(const struct json *response);

/* Returns the store's ID, or "". */
const char *lineage_store(const struct json *lineage);
/* Returns whether an index awaits reconciliation, so that it may lack keys. */
[[nodiscard]] bool lineage_is_restored(const struct json *lineage);

struct lineage_step {
    bool is_broken; /* The store was replaced, restored, rebuilt, taken over or rolled back. */
    bool has_same_shards, has_common_shard;
    bool has_new_epoch; /* A master has restarted, or a shard has another leader. */
};

/* Compares two lineages. `before` may be NULL. Returns false if the master cannot be asked. */
[[nodiscard]] bool lineage_compare(const struct lineage_source *source, const struct json *before,
                                   const struct json *now, struct lineage_step *step);
