/* Finds and changes public downloads in a bucket's policy, by what its statements do and not by
 * their IDs. `policy` may be NULL. */
#pragma once

#include "tools/larder/api/buckets/rule_text.h"

struct json;

/* Returns whether a statement lets everyone download every object, and none forbids all of that. */
[[nodiscard]] bool public_policy_read(const struct json *policy);
/* Returns whether turning public downloads off would change the policy. */
[[nodiscard]] bool public_policy_can_close(const struct json *policy);
[[nodiscard]] bool public_policy_has_deny(const struct json *policy);

/* Appends the policy with public downloads turned on or off, or nothing if no statement is left.
 * Turning them off takes downloads and listings out of the statements for everyone, except for
 * statements that have conditions or also name access keys. Other actions stay. */
void public_policy_write(struct buf *out, const struct json *policy, const char *bucket, bool on);
void public_policy_describe(struct buf *out, const struct json *policy,
                            enum rule_selection selection, bool on);
