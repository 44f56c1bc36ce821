/* The S3 requests and headers for an object's tags, lock and ACL
 * (common/format/objects/properties.h). */
#pragma once

struct buf;
struct s3;
struct settings_change;
struct stored;
struct xml;

#define S3_BUCKET_LOCK     "x-amz-bucket-object-lock-enabled"
#define S3_LOCK_MODE       "x-amz-object-lock-mode"
#define S3_LOCK_UNTIL      "x-amz-object-lock-retain-until-date"
#define S3_LOCK_LEGAL_HOLD "x-amz-object-lock-legal-hold"

/* --- properties.c --- */

/* Looks up the version that the request names, and calls `found` with it. If it does not exist, the
 * request is refused instead. This replaces the request's state. */
void s3_find_properties_eager(struct s3 *s3,
                              void (*found)(struct s3 *s3, const struct stored *object));
/* Sets a property of the version that the request names, and responds with `status`. `name` must be
 * a constant. `value` is copied, and "" removes the property. This replaces the request's state.
 * The operation must run on the key's shard, and must have saved its body, if it has one. */
void s3_change_property(struct s3 *s3, const char *name, const char *value, int status);
/* Reads the request's body, and calls `parsed` with its tree, which is valid during the call. If
 * the body is malformed or has another root element, the request is refused instead. */
void s3_read_property(struct s3 *s3, const char *root,
                      void (*parsed)(struct s3 *s3, const struct xml *root));
/* Does the same, but passes NULL to `parsed` if the body is empty. */
void s3_read_optional_property(struct s3 *s3, const char *root,
                               void (*parsed)(struct s3 *s3, const struct xml *root));

/* Adds the lock and ACL that the request gives a new object to its stored headers, and its tags to
 * `tags`. `original` is the object that is copied, or NULL. Returns false if it has refused the
 * request. */
[[nodiscard]] bool s3_collect_properties(struct s3 *s3, const struct stored *original,
                                         struct buf *lines, struct buf *tags);
/* Adds the headers that describe the properties among `lines` to a GET's or HEAD's response. */
void s3_property_headers(const struct s3 *s3, const char *lines);
void s3_list_annotations(struct s3 *s3);

/* --- tagging.c --- */
void s3_get_object_tagging(struct s3 *s3);
void s3_put_object_tagging(struct s3 *s3);
void s3_delete_object_tagging(struct s3 *s3);
/* This is the part of s3_collect_properties() that concerns tags. */
[[nodiscard]] bool s3_collect_tags(struct s3 *s3, const struct stored *original, struct buf *tags);

/* --- retention.c --- */
void s3_get_retention(struct s3 *s3);
void s3_put_retention(struct s3 *s3);
void s3_get_legal_hold(struct s3 *s3);
void s3_put_legal_hold(struct s3 *s3);
/* This is the part of s3_collect_properties() that concerns the lock. */
[[nodiscard]] bool s3_collect_lock(struct s3 *s3, struct buf *lines);
/* Only CreateMultipartUpload can lock an upload, but some clients repeat its headers when they
 * complete it. Refuses the request and returns false if it asks for more than `upload` has. */
[[nodiscard]] bool s3_check_repeated_lock(struct s3 *s3, const struct stored *upload);
/* Enables versioning and object lock in `settings`, if a CreateBucket request asks for that.
 * Returns false if it has refused the request. */
[[nodiscard]] bool s3_initial_lock(struct s3 *s3, struct settings_change *settings);
