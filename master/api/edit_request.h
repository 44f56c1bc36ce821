/* Code shared by the handlers that turn a native request into an edit (see objects/edit.h). */
#pragma once

#include "master/objects/edit.h"

struct http_head;
struct http_request;

/* Returns an operation with the ID and the conditions of the request. It points into `req`. */
struct edit_operation edit_operation_of(const struct http_request *req, edit_done *done, void *arg);

/* Responds to a request whose edit of `key` has ended with `st`. On success, the response has the
 * HTTP status `success`. If the key has moved to another shard, the request is passed on. */
void edit_request_reply(struct worker *worker, struct http_request *req, const struct key *key,
                        enum status st, const char *why, int success);

/* Appends the headers of a native PUT that are stored with the object, except for Content-Type.
 * Returns ST_METADATA_TOO_LARGE on failure. */
[[nodiscard]] enum status put_read_headers(struct buf *lines, const struct http_head *head);
/* Adds the MD5 and the ETag of the object that a request has stored. Adds neither for "". */
void edit_request_add_md5(struct http_request *req, const char *md5);
/* Adds the response headers that describe a version. Adds none for VERSION_NONE. */
void edit_request_add_version(struct http_request *req, struct version_result version);
