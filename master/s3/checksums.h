/* Checksums in S3 requests and responses, and computing the checksum of a stored object. */
#ifndef LARDER_MASTER_S3_CHECKSUMS_H
#define LARDER_MASTER_S3_CHECKSUMS_H

#include <stdbool.h>

#include "common/access/checksum.h"

struct reader_spec;
struct s3;

#define S3_FULL_OBJECT_NEEDS_CRC                                                                   \
    "a multipart upload can have a FULL_OBJECT checksum only with CRC32, CRC32C or CRC64NVME; "    \
    "use one of them, or the type COMPOSITE"

/* These two return false after they have refused the request. The first is for checksums that are
 * not about the request's body. The second sets s3->payload, which verifies them if `of_body`. */
bool s3_read_checksum(struct s3 *s3, struct checksum_request *request) MUST_CHECK;
bool s3_open_payload(struct s3 *s3, bool of_body) MUST_CHECK;

/* These add nothing to the response if there is no checksum. */
void s3_checksum_headers(const struct s3 *s3, const struct checksum_value *value);
void s3_xml_checksum(struct s3 *s3, const struct checksum_value *value);
void s3_xml_checksum_type(struct s3 *s3, const struct checksum_value *value);

/* Reads stored bytes and writes their checksum to `result`. Calls `done` once, and before it
 * returns only with ST_NO_MEMORY. */
enum status s3_compute_checksum(const struct reader_spec *spec, enum checksum_algorithm algorithm,
                                struct checksum_value *result,
                                void (*done)(void *arg, enum status st), void *arg);

#endif
