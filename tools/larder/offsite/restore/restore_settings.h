/*
 * Creates a bucket for a restore, and applies its saved settings, which may be NULL. See
 * common/access/accounts/restore_key.h for closed buckets. A function that returns false has
 * printed why.
 */
#pragma once

#include "tools/larder/import/remote.h"

struct client;
struct json;

/* Prints the settings for the plan. Returns whether any of them needs the user's consent. */
bool restore_show_settings(const struct json *saved);
/* Prints which saved settings an existing bucket does not have. */
void restore_show_differences(const struct json *saved, const struct json *present);
/* Prints which of its present settings an empty bucket loses. Returns whether there are any. */
bool restore_show_replaced(const struct json *saved, const struct json *present);
/* Returns whether the bucket has each of the saved settings already. */
[[nodiscard]] bool restore_has_settings(const struct json *saved, const struct json *present);

/* Creates the bucket closed, unless an earlier run has. */
[[nodiscard]] bool restore_create_bucket(struct remote *store, const char *bucket);
/* Closes an existing bucket, which only an administrator can do. */
[[nodiscard]] bool restore_close_bucket(struct client *admin, const struct remote *store,
                                        const char *bucket);
/* Undoes that. */
[[nodiscard]] bool restore_reopen_bucket(struct remote *store, const char *bucket,
                                         const struct json *present);
/* Applies the settings that must precede the objects. */
[[nodiscard]] bool restore_begin_bucket(struct remote *store, const char *bucket,
                                        const struct json *saved);
/* Applies the other settings, and opens the bucket. If it is safe to leave out a setting that the
 * store refuses, the function prints that setting, and counts it in *omitted. If the objects lack
 * their tags, the policy is made independent of tags. */
[[nodiscard]] bool restore_finish_bucket(struct remote *store, const char *bucket,
                                         const struct json *saved, bool lacks_tags,
                                         uint64_t *omitted);
