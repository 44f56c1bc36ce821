/*
 * Fetches and describes the member `store` of a night's head. It has the store's own settings, and
 * its access keys, groups and policies, which the master has encrypted with the root password.
 */
#pragma once

struct buf;
struct client;
struct json;

/* Returns the member, which the caller frees. On failure, it prints why and returns NULL. */
[[nodiscard]] struct json *saved_store_fetch(struct client *client);
/* Appends full sentences, without a final newline, that say whether the member has the access keys,
 * and if not, why and what to do. `store` is NULL for a night without that member. */
void saved_store_describe(struct buf *out, const struct json *store);
