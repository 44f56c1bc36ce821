/*
 * Converts what a user types to describe an account into the words of a line in the credentials
 * file. If the input is invalid, each function appends the reason to `why` and returns false. No
 * message quotes a secret key.
 */
#pragma once

#include <stdint.h>

struct account_text;
struct buf;
struct option_list;

/* Adds the permissions that the words name to *permissions. */
[[nodiscard]] bool account_options_permissions(const struct option_list *words,
                                               unsigned *permissions, struct buf *why);
/* Appends each prefix, or the prefix of each bucket, percent-encoded and preceded by a space. */
[[nodiscard]] bool account_options_prefixes(const struct option_list *items, bool are_buckets,
                                            struct buf *out, struct buf *why);
/* Appends the secret key in the file. If `path` is "-", it reads standard input, without echo if
 * that is a terminal. */
[[nodiscard]] bool account_options_secret(const char *path, struct buf *out, struct buf *why);
/* Parses a time in the future, a duration, or "never", which yields EXPIRES_NEVER. `label` names
 * the option or field in the message. */
[[nodiscard]] bool account_options_expiry(const char *label, const char *text, uint64_t *ms,
                                          struct buf *why);
/* Sets the account's policies, if there are names. NO_POLICIES alone stands for an empty list. */
#define NO_POLICIES "none"
[[nodiscard]] bool account_options_policies(const struct option_list *names,
                                            struct account_text *account, struct buf *why);
/* Likewise for the groups. */
[[nodiscard]] bool account_options_groups(const struct option_list *names,
                                          struct account_text *account, struct buf *why);
