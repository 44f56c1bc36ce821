/* Implements `larder key policy`, which sets, shows, lists and removes named policies. */
#pragma once

#include "common/base/attr.h"

struct buf;
struct client;

/* Checks `args`, the words after "policy", and --meaning, which may be NULL. Returns NULL if they
 * are valid, and otherwise what is wrong with them. */
const char *key_policy_check(char *const *args, int count, const char *meaning,
                             bool json) MUST_CHECK;
/* Runs the command that `args` names. On failure, it appends the reason to `why`. */
bool key_policy_run(struct client *client, char *const *args, const char *meaning, bool json,
                    struct buf *why) MUST_CHECK;
