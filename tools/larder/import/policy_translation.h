/* Translates a bucket policy of MinIO into AWS's language; see larder-minio-policies(7).
 * The result never allows a request that MinIO refuses. */
#pragma once

#include "common/base/buf.h"

struct policy_translation {
    struct buf policy; /* It is empty if no statement is left. */
    /* What differs from MinIO, as phrases that each end with a newline. */
    struct buf differences;
    bool withholds; /* An Allow was left out, because aws:SourceIp is not trusted. */
};

/* Fills a zeroed `out`, whose buffers the caller frees. Returns false if the text is not a JSON
 * object. */
[[nodiscard]] bool policy_translate(const struct buf *text, bool trusts_source_ip,
                                    struct policy_translation *out);
/* Fills an empty `out` with the Allow statements that both policies have, and the Deny statements
 * of either. An empty text stands for no policy. Sets *is_first if the result equals `first`, which
 * then allows no more than `second`. Returns false if a text is not JSON. */
[[nodiscard]] bool policy_intersect(const struct buf *first, const struct buf *second,
                                    struct buf *out, bool *is_first);
/* Fills an empty `out` with a policy of only the Deny statements, if the text has any. Returns
 * false if the text is not JSON. */
[[nodiscard]] bool policy_keep_denials(const struct buf *text, struct buf *out);
