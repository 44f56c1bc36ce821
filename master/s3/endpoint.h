/* The HTTP handlers of the S3 endpoint. larder-s3(7) describes its behavior. */
#pragma once

struct http_request;
struct s3;
struct worker;

/* Handles a request on the S3 port. This is an http_handler, and `arg` is the struct worker. */
void s3_handle(struct http_request *req, void *arg);
/* Records the latency of a request. The HTTP server calls it when the response starts. */
void s3_responding(struct http_request *req, void *arg);
/* Handles an S3 request that another master has forwarded. Returns false, and does nothing, for any
 * other request. */
[[nodiscard]] bool s3_handle_forwarded(struct http_request *req, struct worker *worker);
/* Runs an operation on buckets or their settings, or on an object's tags, or the read of an
 * object's lock, for a request on the native API's port. The console and the larder command thus
 * need no S3 port. Refuses all other operations. */
void s3_handle_buckets(struct worker *worker, struct http_request *req);

/* A read of one object has waited only for the changes of that object and of the settings. Call
 * this before such a read looks at other objects. If it returns true, the request will start over
 * once the entire index is up to date, and the caller must abandon it. */
[[nodiscard]] bool s3_start_over_if_partial(struct s3 *s3);
