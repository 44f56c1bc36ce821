/* Sends a response whose body was built in a buffer. */
#include "common/http/server/http_text.h"

#include "common/base/buf.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_request.h"

void http_text_reply(struct http_request *req, int status, const char *type, const struct buf *text)
{
    if (!http_memory_admit_response(req, text->len)) {
        http_reply_status(req, ST_BUSY, NULL);
        return;
    }

    http_reply_header(req, "Content-Type", type);
    http_reply(req, status, buf_text(text), text->len);
}
