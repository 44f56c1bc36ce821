/*
 * Serves the page that appears when someone opens the master's port in a browser. The page reveals
 * nothing about the store, so it needs no credentials.
 */
#include <string.h>

#include "common/http/server/http_request.h"
#include "master/api/api.h"

/* The page declares an empty icon, because a browser would otherwise request the key
 * /favicon.ico. */
static const char page[] =
    "<!doctype html>\n"
    "<html lang=en>\n"
    "<meta charset=utf-8>\n"
    "<meta name=viewport content='width=device-width, initial-scale=1'>\n"
    "<meta name=color-scheme content='light dark'>\n"
    "<link rel=icon href='data:,'>\n"
    "<title>larder</title>\n"
    "<style>\n"
    "body { font: 1rem/1.5 system-ui, sans-serif; max-width: 38rem; margin: 3rem auto;\n"
    "       padding: 0 1rem }\n"
    "pre { background: #8882; padding: .8rem; border-radius: .4rem; white-space: pre-wrap }\n"
    "</style>\n"
    "<h1>This is a larder</h1>\n"
    "<p>larder is a blob store. You have reached its master, where programs store and fetch "
    "objects\n"
    "over HTTP.\n"
    "<p>To see the store's status and browse its keys, run this on your machine:\n"
    "<pre>larder console --master <var>URL</var></pre>\n"
    "<p>Replace <var>URL</var> with the address of this page. Then open the address that the\n"
    "command prints.\n"
    "<p><a href='admin/ready'>Is the store ready?</a> In a terminal, <code>larder status</code>\n"
    "shows more, and <code>larder help</code> lists all commands.\n"
    "</html>\n";

bool welcome_respond(struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    if (head->path_len != 1 || head->path[0] != '/' || head->query_len ||
        (head->method != HTTP_GET && head->method != HTTP_HEAD))
        return false;

    const char *accept = http_request_header(req, "Accept");
    if (!accept || !strcasestr(accept, "text/html"))
        return false;

    http_reply_header(req, "Content-Type", "text/html; charset=utf-8");
    http_reply_header(req, "Vary", "Accept");
    http_reply(req, 200, page, sizeof page - 1);
    return true;
}
