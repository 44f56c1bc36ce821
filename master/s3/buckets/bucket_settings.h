/* Reads, changes and deletes the settings of the request's bucket (buckets/settings.h). */
#pragma once

#include "common/base/hashes/md5.h"
#include "master/objects/settings_change.h"

struct s3;

/* Returns the settings of the request's bucket, as bucket_settings_of() does. */
const struct bucket_settings *s3_settings(const struct s3 *s3);
/* Returns the setting that the query names, or SETTING_COUNT if it names none that is implemented
 * or the request is for an object. */
enum setting s3_setting_of(const struct s3 *s3);

enum { POLICY_ETAG_SIZE = MD5_HEX + 3 };

/* Writes the ETag of a policy, which is its MD5 in quotes. */
[[nodiscard]] enum status policy_etag(const char *text, char etag[POLICY_ETAG_SIZE]);

/* The operation that stores the request's body as the setting that the query names. */
void s3_put_setting(struct s3 *s3);
/* Responds with the document of a setting that is configured. */
void s3_send_setting(struct s3 *s3, enum setting setting);

/* Reads and verifies the body, and passes it to `read` in the form in which it is stored. `text` is
 * valid only during that call, and has not been through the kind's `parse` yet. If the body is too
 * large or not well-formed, the request is refused instead. This uses s3_state(). */
void s3_read_setting(struct s3 *s3, enum setting setting,
                     void (*read)(struct s3 *s3, const char *text));
/* Returns an error message if the change concerns the quota and the sender is not an admin of the
 * whole store. Otherwise returns NULL. */
const char *s3_quota_denial(const struct s3 *s3, const struct settings_change *change);
/* Returns false if it has refused the request with that message. The next two functions call this
 * one. */
[[nodiscard]] bool s3_check_quota_change(struct s3 *s3, const struct settings_change *change);
/* Applies a change, which is copied, and responds with `status` or the error. If the change stores
 * a document, or removes the policy on condition, this goes through s3_change_guarded(). */
void s3_change_settings(struct s3 *s3, const struct settings_change *change, int status);
/* Applies a change even to a missing bucket, and calls `then` if that succeeds. Otherwise the
 * request is refused. */
void s3_change_settings_then(struct s3 *s3, const struct settings_change *change,
                             void (*then)(struct s3 *s3));
/* Calls settings_change() for the request's bucket. */
void s3_start_settings_change(struct s3 *s3, const struct settings_change *change,
                              settings_changed *done, void *arg);
/* Returns false if it has refused the request, because a change has ended with an error. */
[[nodiscard]] bool s3_check_settings_change(struct s3 *s3, enum status st,
                                            const struct setting_error *error);
/* Returns bucket_settings_keep_bucket() for the request's bucket. */
bool s3_settings_keep_bucket(const struct s3 *s3);
/* Returns false if it has refused the request, because the bucket may not get this policy. */
[[nodiscard]] bool s3_check_policy(struct s3 *s3, const char *text);
/* Refuses the request with the error that a kind of setting has reported. */
void s3_refuse_setting(struct s3 *s3, const struct setting_error *error);
