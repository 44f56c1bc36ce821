/* Refuses requests to the native API that ask for something that would be ignored. */
#ifndef LARDER_MASTER_SUPPORTED_H
#define LARDER_MASTER_SUPPORTED_H

#include <stdbool.h>

#include "common/base/attr.h"

struct http_request;

/* Both return false if they have refused the request. They do not read its body. */

/* For a request about one key. */
bool supported_on_key(struct http_request *req) MUST_CHECK;
/* For a request below /admin/. */
bool supported_on_admin(struct http_request *req) MUST_CHECK;

#endif
