/* Recognizes requests for MinIO's own features, so that their refusal can name a replacement. */
#pragma once

#define MINIO_BUCKET     "/minio/"
#define MINIO_ADMIN_PATH MINIO_BUCKET "admin/"

struct s3;

/* Returns whether the request's headers show that one of MinIO's admin libraries has sent it. */
[[nodiscard]] bool s3_is_from_admin_client(const struct s3 *s3);
/* Returns whether the request's headers show that MinIO's client mc has sent it. */
[[nodiscard]] bool s3_is_from_mc(const struct s3 *s3);
/* Returns whether the request has the form of a call to MinIO's admin API, whose paths also name
 * objects in the bucket "minio". mc_start() runs an unknown client's command only if that bucket
 * does not exist. */
[[nodiscard]] bool s3_is_minio_admin(const struct s3 *s3);
/* Returns whether such a request is for an object instead if the bucket "minio" exists. */
[[nodiscard]] bool s3_may_be_minio_object(const struct s3 *s3);
/* Returns what to use instead of a request that is not implemented, or NULL if nothing is known. */
const char *s3_minio_advice(const struct s3 *s3);
/* Returns why the request must be refused if a header asks s3->operation for one of MinIO's
 * extensions. Returns NULL if the ordinary operation does what the client wants. */
const char *s3_minio_extension(const struct s3 *s3);

/* Returns whether a DeleteObject asks to remove a whole folder, or all versions of an object. An
 * ordinary deletion does that only if it finds an object in a bucket without versioning. */
[[nodiscard]] bool s3_minio_purges(const struct s3 *s3);
#define S3_NO_PURGE                                                                                \
    "Nothing was deleted, because larder does not purge folders or versions. Delete each object "  \
    "or version, as 'mc rm --recursive --versions' does"
