/* Implements `larder key policy`, which sets, shows, lists and removes named policies. */
#pragma once

struct buf;
struct client;

/* Checks `args`, the words after "policy", and --meaning, which may be NULL. Returns NULL if they
 * are valid, and otherwise what is wrong with them. */
[[nodiscard]] const char *key_policy_check(char *const *args, int count, const char *meaning,
                                           bool json);
/* Runs the command that `args` names. On failure, it appends the reason to `why`. */
[[nodiscard]] bool key_policy_run(struct client *client, char *const *args, const char *meaning,
                                  bool json, struct buf *why);
