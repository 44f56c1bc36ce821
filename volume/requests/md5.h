/* The handler for requests that complete an object whose MD5 is pending. */
#ifndef LARDER_VOLUME_MD5_REQUEST_H
#define LARDER_VOLUME_MD5_REQUEST_H

struct http_request;
struct path;
struct service;

/* Handles a POST with the header Larder-MD5. Takes ownership of `req` and `path`. */
void md5_request_start(struct service *service, struct http_request *req, struct path *path);

#endif
