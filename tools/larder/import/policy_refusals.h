/* Names the requests that a policy allows on MinIO, but may not allow after the import. */
#pragma once

#include "common/base/buf.h"

/* Appends a line "REQUESTS: ADVICE" for each kind of request that MinIO may allow, but larder may
 * refuse. `text` is MinIO's policy of a bucket, or a JSON array of all policies of a user.
 * `locked_buckets` names the buckets with object lock, separated by commas. Returns false if the
 * text is not JSON. */
[[nodiscard]] bool policy_name_refusals(const struct buf *text, bool is_of_user,
                                        const char *locked_buckets, struct buf *out);
