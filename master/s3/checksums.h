/*
 * Reads checksums from S3 requests, adds them to responses, and computes the checksum of a stored
 * object.
 */
#pragma once

#include "common/access/checksum.h"
#include "common/base/hashes/md5.h"

struct reader_spec;
struct s3;

#define S3_FULL_OBJECT_NEEDS_CRC                                                                   \
    "a multipart upload can have a FULL_OBJECT checksum only with CRC32, CRC32C or CRC64NVME; "    \
    "use one of them, or the type COMPOSITE"

/*
 * s3_read_checksum() parses the x-amz-checksum- headers. Use it for operations in which these
 * headers do not describe the request's body. In a copy, for example, they describe the object to
 * be copied.
 *
 * s3_open_payload() sets s3->payload, from which the body is read, and s3->content_md5. Pass true
 * for `of_body` if the x-amz-checksum- headers describe the body, which is then verified against
 * them. If the request's era (key_era.h) ends before the body does, the body ends with ST_LAGGING.
 *
 * s3_open_upload() does the same for the content of an object, which may outlast its era.
 *
 * All return false if they have refused the request.
 */
[[nodiscard]] bool s3_read_checksum(struct s3 *s3, struct checksum_request *request);
[[nodiscard]] bool s3_open_payload(struct s3 *s3, bool of_body);
[[nodiscard]] bool s3_open_upload(struct s3 *s3);

/* Compares the digest of the payload with the Content-MD5 header, if there is one. Returns false if
 * it has refused the request. */
[[nodiscard]] bool s3_verify_md5(struct s3 *s3, const unsigned char digest[MD5_SIZE]);

/* Add a checksum to the response, as headers or as XML. They add nothing if `value` is empty. */
void s3_checksum_headers(const struct s3 *s3, const struct checksum_value *value);
void s3_xml_checksum(struct s3 *s3, const struct checksum_value *value);
void s3_xml_checksum_type(struct s3 *s3, const struct checksum_value *value);

/* Reads the stored bytes that `spec` describes, writes their checksum to `result`, and calls
 * `done`. Returns ST_ALTERED if reader_new() fails, or an error of checksum_begin(). `done` is not
 * called then. */
[[nodiscard]] enum status s3_compute_checksum(const struct reader_spec *spec,
                                              enum checksum_algorithm algorithm,
                                              struct checksum_value *result,
                                              void (*done)(void *arg, enum status st), void *arg);
