/* Words the refusal of an access key that lacks a permission, for the native API and for S3. */
#pragma once

#include <stddef.h>

struct account;

/* Returns a message that names the permission that `account` lacks. `right` is the enum right that
 * the request needs for `key`, or 0 if any permission in the bucket is enough. Returns NULL if the
 * account is anonymous, or has that permission. */
const char *denial_text(const struct account *account, unsigned right, const char *key, size_t len);
