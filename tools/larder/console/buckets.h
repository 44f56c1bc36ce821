/*
 * This module lists, creates and deletes buckets. It uses the master's /admin/buckets/ routes,
 * which run S3's operations with S3's permissions, whether or not the master has an S3 port.
 *
 * On failure, the functions return false and set the session's `status` and `why`.
 */
#ifndef LARDER_TOOLS_BUCKETS_H
#define LARDER_TOOLS_BUCKETS_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct session;

/* Appends "/NAME/" and a NUL to `folders` for each bucket whose name starts with `prefix`. */
bool buckets_list(struct session *session, const char *prefix, struct buf *folders) MUST_CHECK;
/* Sets *exists. A master that is too old to list buckets counts as having none. */
bool buckets_find(struct session *session, const char *name, bool *exists) MUST_CHECK;
bool buckets_create(struct session *session, const char *name) MUST_CHECK;
/* Deletes an empty bucket, and aborts its multipart uploads. */
bool buckets_delete(struct session *session, const char *name) MUST_CHECK;

#endif
