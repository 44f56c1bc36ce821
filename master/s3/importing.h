/* Decides who may send the requests of `larder import` (common/format/objects/import_stamp.h), and
 * grants their claims (common/protocol/import_claim.h). */
#pragma once

#include "common/format/objects/import_stamp.h"
#include "master/objects/import_grant.h"
#include "master/s3/allows.h"
#include "master/s3/s3.h"

/* Returns whether the request is marked as an import, and its sender may change the bucket's
 * notification and object lock settings. Those permissions are required because an import bypasses
 * notifications and default retention. */
static inline bool s3_may_import(const struct s3 *s3)
{
    return s3_nonempty_header(s3, IMPORT_HEADER) &&
           s3_allows(s3, ACTION_PutBucketNotification, s3->key.bytes, s3->bucket_len) &&
           s3_allows(s3, ACTION_PutBucketObjectLockConfiguration, s3->key.bytes, s3->bucket_len);
}

/* Returns what an upload or a deletion may do with IMPORT_HEADER. A request without that header
 * gets IMPORT_REFUSED. */
[[nodiscard]] enum import_right s3_import_right(const struct s3 *s3);

/* Adds the time and the ETag that a PUT claims to its stored headers. `size` is the size that
 * clients will see. Either is left out if it cannot be kept, or if the sender may not claim it.
 * Returns false if it has refused the request. */
[[nodiscard]] bool s3_import_grant_claim(struct s3 *s3, uint64_t size, struct buf *lines);
/* Adds to an edit what an import's PUT or DELETE asks for: its place in the key's history
 * (common/protocol/import_history.h), and a delete marker's stamp and time. Returns ST_DENIED or
 * ST_BAD_REQUEST if the request must be refused. */
[[nodiscard]] enum status s3_import_describe_edit(const struct s3 *s3,
                                                  struct edit_operation *order);
/* Returns the text that begins with the stamp for the request's new object or delete marker, or
 * NULL if it gets none. */
const char *s3_import_stamp(const struct s3 *s3);
/* Tells an import the kept time in an object's stored headers, if there is one. */
void s3_import_time_header(const struct s3 *s3, const char *lines);
