/*
 * `larder import` marks its S3 requests with IMPORT_HEADER. Such a PUT or DELETE causes no
 * notification, and applies no default retention.
 *
 * In a PUT, the header's value is a *stamp*, by which a later import recognizes the object as
 * imported. The index keeps the stamp as the line IMPORT_STAMP, and a marked GET or HEAD returns it
 * in a header of that name. The stamp is not a stored header (stored_headers.h), so it never
 * reaches a copy of the object or a volume. A marked DELETE stamps its delete marker in the same
 * way. In a PUT, a claim may follow the stamp (common/protocol/import_claim.h).
 *
 * A marked change of an object's tags, retention or legal hold replaces the object's stamp. The
 * request's IMPORT_HEADER has the new stamp, followed by import_stamp_condition() as 16 hexadecimal
 * digits.
 */
#pragma once

#include <string.h>

#include "common/base/hashes/crc.h"

#define IMPORT_HEADER "x-amz-larder-import"
/* The header's line for a request that needs no stamp. */
#define IMPORT_MARK_LINE IMPORT_HEADER ": true\n"
#define IMPORT_STAMP     "Larder-Import"

/* The stamp of the delete marker with which a lifecycle rule hides an object that has a kept time
 * (modified_time.h). A later import then knows that no user has deleted the object. */
#define IMPORT_STAMP_EXPIRED "expired-------------------------"

enum { IMPORT_STAMP_LENGTH = 32 };

/* Returns a digest of the old stamp and of the property's old value (properties.h). A master makes
 * a marked change only if the object still has both. A legal hold that is off counts as the empty
 * value. */
static inline uint64_t import_stamp_condition(const char *stamp, const char *value, size_t len)
{
    return crc64nvme_update(crc64nvme_update(0, stamp, IMPORT_STAMP_LENGTH), value, len);
}

/* Copies a stamp, and replaces its second half with dashes. That half tells a later import that the
 * object's tags and lock came from an import. A master erases it whenever a user sets a lock, even
 * if the object already has the same lock. */
static inline void import_stamp_disown(char to[IMPORT_STAMP_LENGTH], const char *stamp)
{
    memset(to, '-', IMPORT_STAMP_LENGTH);
    memcpy(to, stamp, IMPORT_STAMP_LENGTH / 2);
}
