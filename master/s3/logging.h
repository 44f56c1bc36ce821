/* Describes S3 requests in the access log. */
#ifndef LARDER_MASTER_S3_LOGGING_H
#define LARDER_MASTER_S3_LOGGING_H

#include "common/format/version.h"

struct s3;

/* Logs a request whose response is complete. */
void s3_log_request(const struct s3 *s3);
/* Logs one key of a DeleteObjects request. `named` is the version that the request names, and
 * `changed` the one that the deletion has created or destroyed. */
void s3_log_deletion(const struct s3 *s3, const char *key, struct version_id named,
                     struct version_id changed, int status);

#endif
