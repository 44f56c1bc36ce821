/* The S3 door (larder-s3(7)), as the server sees it. */
#ifndef LARDER_MASTER_S3_ENDPOINT_H
#define LARDER_MASTER_S3_ENDPOINT_H

#include <stdbool.h>

#include "common/base/attr.h"

struct http_request;
struct worker;

#define S3_FORWARDED "/admin/forwarded" /* on the plain port: what another master passes on */

/* An http_handler; `arg` is the struct worker. */
void s3_handle(struct http_request *req, void *arg);
/* Its http_server_options.answering. */
void s3_answering(struct http_request *req, void *arg);
/* False, and nothing was done, for a request that no master has passed on. */
bool s3_handle_forwarded(struct http_request *req, struct worker *worker) MUST_CHECK;

#endif
