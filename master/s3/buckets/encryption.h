/* larder has no encryption key of its own. It reports AES256 to S3 clients only while every volume
 * declares that its disks are encrypted (--encrypted-disks). */
#pragma once

struct policy;
struct s3;

[[nodiscard]] bool s3_is_encrypted(const struct s3 *s3);
/* Confirms the encryption of an object in the response, if the request has a key or the disks are
 * encrypted. */
void s3_encryption_header(const struct s3 *s3);
/* Refuses the request and returns false if it begins to store an object, and asks for an encryption
 * that the disks do not provide. */
[[nodiscard]] bool s3_check_upload_encryption(struct s3 *s3);
/* The operation PutBucketEncryption. */
void s3_put_encryption(struct s3 *s3);
/* Refuses the request and returns false if a new policy, which may be NULL, has a condition on
 * encryption that the disks do not provide. Policies that are already in force are not checked. */
[[nodiscard]] bool s3_check_policy_encryption(struct s3 *s3, const struct policy *policy);
