/* Decides whether to isolate a response, by the type that the browser will get. */
#include "common/http/server/http_sandbox.h"

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "common/http/server/http_request.h"
#include "common/http/server/http_trace.h"

/* Without allow-same-origin, the page runs in an origin of its own that matches no other. */
#define POLICY                                                                                     \
    "sandbox allow-scripts allow-forms allow-modals allow-downloads allow-popups "                 \
    "allow-popups-to-escape-sandbox allow-pointer-lock"

/*
 * Returns true if the type is audio, video or PDF. These are not sandboxed, because browsers cannot
 * play or show them in a sandbox, and they cannot run scripts of this origin.
 *
 * A type that contains ',' or '+' does not qualify. Browsers use the last type in a comma-separated
 * list, and any "+xml" type can contain scripts.
 */
static bool is_passive(const char *type, size_t len)
{
    static const char *const prefixes[] = {"audio/", "video/", "application/pdf"};
    if (memchr(type, ',', len) || memchr(type, '+', len))
        return false;

    for (size_t i = 0; i < countof(prefixes); i++)
        if (!strncasecmp(type, prefixes[i], strlen(prefixes[i])))
            return true;
    return false;
}

void http_sandbox_add_header(struct http_request *req)
{
    size_t len;
    const char *type = http_reply_find_header(req, "Content-Type", &len);
    if (!type || !is_passive(type, len))
        http_reply_header(req, "Content-Security-Policy", POLICY);
}
