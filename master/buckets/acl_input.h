/*
 * Translates the three forms in which S3 clients send an ACL into grants. The acl_add_ functions
 * append to an ACL that has been started with acl_begin(). A function that refuses its input fills
 * in `error` and returns false.
 */
#pragma once

#include "common/format/objects/acl.h"
#include "master/buckets/settings.h"

struct xml;

/* Returns whether larder implements a canned ACL of this name. */
[[nodiscard]] bool acl_is_canned(const char *name);
/* Adds the grants of a canned ACL, such as "public-read". */
[[nodiscard]] bool acl_add_canned(struct buf *out, const char *name, const char *owner,
                                  const char *bucket_owner, struct setting_error *error);
/* Adds the grantees in an x-amz-grant- header, such as `id="ann", uri="..."`. */
[[nodiscard]] bool acl_add_header(struct buf *out, enum acl_permission permission,
                                  const char *value, struct setting_error *error);
/* Adds the grants of an <AccessControlPolicy>, which may not name an owner other than `owner`. */
[[nodiscard]] bool acl_add_document(struct buf *out, const struct xml *root, const char *owner,
                                    struct setting_error *error);
