/* Finds the URL at which other machines reach this master's S3 endpoint. */
#ifndef LARDER_MASTER_PUBLIC_URL_H
#define LARDER_MASTER_PUBLIC_URL_H

struct buf;
struct config;
struct http_request;

/* Adds the member "s3" to an open JSON object. It is --s3-url if that is set, and otherwise "" if
 * the master has no S3 endpoint. `req` is a request on the native port. */
void s3_public_url_add(struct buf *json, const struct config *config,
                       const struct http_request *req);

#endif
