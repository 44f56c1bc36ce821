/* Finds out whether a download through a new lasting link would be allowed. */
#pragma once

#include "master/http/authorize.h"

struct http_request;
struct link;

/* Calls `done` once, with ST_OK if the sender of `req` could use the link now. `req` and `link`
 * must stay valid until then. The object need not exist. */
void link_check_eager(struct worker *worker, const struct http_request *req,
                      const struct link *link, authorized *done, void *arg);
