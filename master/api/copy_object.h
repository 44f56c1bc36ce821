/* PUT /key?from=KEY: a key gets the value of another. */
#ifndef LARDER_MASTER_COPY_OBJECT_H
#define LARDER_MASTER_COPY_OBJECT_H

#include "common/base/attr.h"
#include "common/base/status.h"

struct buf;
struct checksum_value;
struct http_request;
struct key;
struct put_operation;
struct stored;
struct worker;

void copy_object_start(struct worker *worker, struct http_request *req, const struct key *key,
                       const struct key *from);
/* Gives the order the type and the kept fields of a stored value; they point into `text`.
 * The value's checksum is replaced by `checksum`, which may be NULL. */
enum status copy_object_headers(struct put_operation *put, const struct stored *of,
                                const struct checksum_value *checksum, struct buf *text) MUST_CHECK;

#endif
