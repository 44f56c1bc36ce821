/* What the S3 operations share in order to act on one version of an object (larder-s3(7)). */
#pragma once

#include <stddef.h>

#include "common/base/status.h"
#include "common/format/objects/version.h"

struct s3;
struct stored;

#define S3_INVALID_VERSION "Invalid version id specified. Use one that ListObjectVersions returns"

/* Checks the request's versionId, if it has one. Returns false if it has refused the request. */
[[nodiscard]] bool s3_check_version(struct s3 *s3);
/* Returns the version that the request's versionId names, or VERSION_NONE. */
struct version_id s3_version(const struct s3 *s3);
/* Returns whether versioning is enabled or suspended in the bucket of `key`. */
bool s3_is_versioned(const struct s3 *s3, const struct key *key);

/* Looks up the object that the request's key and versionId name, with stored_find_eager(). */
void s3_find_version_eager(struct s3 *s3, struct stored *object,
                           void (*found)(void *arg, enum status st), void *arg);
/* Works like s3_fail() for a failed lookup. It tells a missing bucket, a missing key, a missing
 * version and a delete marker apart. */
void s3_fail_lookup(struct s3 *s3, const struct stored *object, enum status st);

/* Adds x-amz-version-id to the response. As in S3, the header is left out if the bucket has never
 * had versioning. */
void s3_version_header(const struct s3 *s3, struct version_id id);
/* Adds the headers that describe s3->changed, the result of the request's edit. */
void s3_changed_headers(const struct s3 *s3);

/* Returns whether the request asks to bypass governance retention, and may do so for this key. */
bool s3_bypasses_governance(const struct s3 *s3, const char *key, size_t len);

/* Implements PutBucketVersioning. */
void s3_put_versioning(struct s3 *s3);
