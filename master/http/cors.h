/* Pages of other sites that may use the store from a browser: --cors. */
#ifndef LARDER_MASTER_CORS_H
#define LARDER_MASTER_CORS_H

#include <stdbool.h>

#include "common/base/attr.h"

struct config;
struct http_request;

/* The origin of the page that asks, where it is allowed; else NULL. */
const char *cors_origin(const struct config *config, const struct http_request *req);
/* Lets a page that sends credentials read a response header whose name is not known in advance. */
void cors_expose(const struct config *config, struct http_request *req, const char *name);
/* Adds what browsers want to see to the answer to come. True where the request only asks whether
 * another may be sent, and is answered. */
bool cors_answer(const struct config *config, struct http_request *req) MUST_CHECK;

#endif
