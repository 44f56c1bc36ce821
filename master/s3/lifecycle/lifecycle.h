/* The S3 request that sets lifecycle rules, and the headers that report their effect. */
#pragma once

struct key;
struct s3;
struct stored;

#define S3_TRANSITION_SIZE         "x-amz-transition-default-minimum-object-size"
#define S3_TRANSITION_SIZE_DEFAULT "all_storage_classes_128K"

/* Implements PutBucketLifecycleConfiguration. */
void s3_put_lifecycle(struct s3 *s3);
/* Adds S3_TRANSITION_SIZE to the response. larder has no transitions, but a client may compare the
 * header with the value that it has sent, to see whether its rules are in force. */
void s3_transition_header(const struct s3 *s3);

/* Adds x-amz-expiration to the response, if `object` is a current version that will expire. `lines`
 * are its stored headers. */
void s3_expiration_header(const struct s3 *s3, const struct stored *object, const char *lines);
/* Does the same for the object that the request has just stored. */
void s3_new_expiration_header(const struct s3 *s3);
/* Adds x-amz-abort-date and x-amz-abort-rule-id, if a rule will abort the upload with this upload
 * marker. If --abandon-after ends the upload sooner, the date is that of the option. */
void s3_abort_headers(const struct s3 *s3, const struct key *upload);
