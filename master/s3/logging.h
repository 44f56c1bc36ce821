/* Describes S3 requests in the access log. */
#pragma once

#include "common/format/objects/version.h"
#include "master/s3/errors.h"

struct s3;
struct version_result;

/* Notes that the request has found nothing to delete. Call it before responding. */
void s3_log_as_absent(struct s3 *s3);
/* Notes the error with which the request is about to fail. */
void s3_log_as_failed(struct s3 *s3, enum s3_error error, const char *message);
/* Counts and logs a request whose response is complete. */
void s3_log_request(const struct s3 *s3);
/* Logs one key of a DeleteObjects request. `named` is the version that the request names, and
 * `result` is what the deletion did, or NULL if the check of the key has just failed. `why` may be
 * NULL. */
void s3_log_deletion(const struct s3 *s3, const char *key, struct version_id named,
                     const struct version_result *result, enum s3_error error, const char *why);
