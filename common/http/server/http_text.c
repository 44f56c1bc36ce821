/* Sends a response whose body was built in a buffer. */
#include "common/http/server/http_text.h"

#include "common/base/buf.h"
#include "common/http/server/http_request.h"

void http_text_reply(struct http_request *req, int status, const char *type, const struct buf *text)
{
    http_reply_header(req, "Content-Type", type);
    http_reply(req, status, buf_text(text), text->len);
}
