/* S3's server-side encryption (AES256), which either the store's key or the volumes' disks provide;
 * see master/volumes/store_key.h. */
#pragma once

struct meta;
struct policy;
struct s3;

/* Returns whether the store can encrypt at all. */
[[nodiscard]] bool s3_can_encrypt(const struct s3 *s3);
/* Confirms the encryption of an object in the response, if the request has a client's key or the
 * store's, or if the disks are encrypted. */
void s3_encryption_header(const struct s3 *s3);
/* Starts the request's operation. If that begins a new object, this first sets s3->store_key, or
 * refuses the request if it needs an encryption that the store cannot provide. */
void s3_start_with_encryption(struct s3 *s3);
/* Refuses the request and returns false if it would continue the plain multipart upload that has
 * this marker, although the bucket's new objects now get the store's key. */
[[nodiscard]] bool s3_check_open_upload(struct s3 *s3, const struct meta *upload);
/* The operation PutBucketEncryption. */
void s3_put_encryption(struct s3 *s3);
/* Refuses the request and returns false if a new policy, which may be NULL, has a condition on
 * encryption that the store cannot provide. Policies that are already in force are not checked. */
[[nodiscard]] bool s3_check_policy_encryption(struct s3 *s3, const struct policy *policy);
