/* Error responses with details that only the operation knows. They work like s3_refuse() (s3.h). */
#pragma once

#include <stdint.h>

#include "master/s3/errors.h"

struct s3;

/* An element of an error document. Its content is `text`, or `number` if `text` is NULL. */
struct s3_detail {
    const char *name, *text;
    uint64_t number;
};

/* `details` is NULL, or ends with an element that has no name. Empty texts are left out. */
void s3_refuse_with(struct s3 *s3, enum s3_error error, const char *why,
                    const struct s3_detail *details);
/* Sends InvalidRange for an object of `size` bytes. `range` and `why` may be NULL. */
void s3_refuse_range(struct s3 *s3, const char *range, uint64_t size, const char *why);

/* Adds an error's <Message>. For an S3 client, `detail` follows the usual text of a common
 * error. */
void s3_xml_message(struct s3 *s3, enum s3_error error, const char *detail);
