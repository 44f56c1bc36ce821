/* The S3 requests and headers for the ACLs of buckets and objects (larder-policies(7)). */
#pragma once

struct buf;
struct s3;
struct settings_change;

/* The allow list of the headers that grant permissions. */
#define S3_GRANTS                                                                                  \
    "x-amz-grant-read x-amz-grant-write x-amz-grant-read-acp x-amz-grant-write-acp "               \
    "x-amz-grant-full-control "

void s3_get_bucket_acl(struct s3 *s3);
void s3_put_bucket_acl(struct s3 *s3);
void s3_get_object_acl(struct s3 *s3);
void s3_put_object_acl(struct s3 *s3);

/* These two functions return false if they have refused the request. */

/* Adds the ACL that an upload asks for, if any, to the new object's stored headers. */
[[nodiscard]] bool s3_collect_acl(struct s3 *s3, struct buf *lines);
/* Adds the ACL and the ownership that a CreateBucket asks for to `change`. `acl` is an empty
 * buffer, which holds the text that `change` then points to. */
[[nodiscard]] bool s3_collect_bucket_access(struct s3 *s3, struct settings_change *change,
                                            struct buf *acl);
