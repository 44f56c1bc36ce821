/* Explains to a client why the head of its request was refused. */
#ifndef LARDER_COMMON_HTTP_MALFORMED_H
#define LARDER_COMMON_HTTP_MALFORMED_H

struct http_head;

/* Returns a static message. `head` is what http_head_parse() left when it returned
 * ST_BAD_REQUEST. */
const char *http_malformed_why(const struct http_head *head);

#endif
