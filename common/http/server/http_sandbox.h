/* Makes a browser isolate a stored page from the server that sends it. The page would otherwise
 * have that server's origin, and its scripts could do whatever the viewer may do there. */
#pragma once

struct http_request;

/* Adds the sandbox to a response with stored content. Call it after adding the Content-Type. */
void http_sandbox_add_header(struct http_request *req);
