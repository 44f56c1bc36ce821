/* What a request says beside its method: texts and numbers in its query, and a small body. */
#ifndef LARDER_MASTER_INPUT_H
#define LARDER_MASTER_INPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct buf;
struct http_request;
struct key;
struct worker;

/* True where a list with commas between its items has this one. */
bool input_lists(const char *list, const char *item, size_t len) MUST_CHECK;
/* A number as clients write it: digits, and nothing else. */
bool input_is_number(const char *text, uint64_t *number) MUST_CHECK;
/* One of the query; where there is none, or an empty one, *number stays. False: it is no number. */
bool input_number(const struct http_request *req, const char *name, uint64_t *number) MUST_CHECK;
/* Appends one of the query, decoded; nothing where there is none. ST_BAD_REQUEST: a broken escape,
 * or more than 4096 bytes; ST_NO_MEMORY. */
enum status input_text(const struct http_request *req, const char *name,
                       struct buf *out) MUST_CHECK;
/* A client's key in the query, whose '/' may be left off. False: it is none. */
bool input_key(const struct http_request *req, const char *name, struct key *key) MUST_CHECK;
/* Appends the path, decoded, as the beginning of keys. The same errors. */
enum status input_prefix(const struct http_request *req, struct buf *out) MUST_CHECK;

/* Reads a body of up to `most` bytes and hands it over, with ST_TOO_LARGE, ST_NO_MEMORY, or what
 * broke it off. The text is only to look at, and gone afterwards. `what` is the reader's own;
 * `expected`: what a request without a body is told. */
typedef void input_reader(struct worker *worker, struct http_request *req, enum status st,
                          const struct buf *text, int context);
void input_body(struct worker *worker, struct http_request *req, size_t limit, input_reader *read,
                int context, const char *expected);

#endif
