/* The page for whoever opens the master's port in a browser. It tells nothing of the store, so it
 * needs no credentials. */
#ifndef LARDER_MASTER_WELCOME_H
#define LARDER_MASTER_WELCOME_H

#include <stdbool.h>

#include "common/base/attr.h"

struct http_request;

/* True: the request was for that page, and is answered. */
bool welcome_answer(struct http_request *req) MUST_CHECK;

#endif
