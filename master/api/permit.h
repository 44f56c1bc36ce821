/* Who may ask what of the plain API, where the master has --credentials. */
#ifndef LARDER_MASTER_PERMIT_H
#define LARDER_MASTER_PERMIT_H

#include <stdbool.h>

#include "common/base/attr.h"

struct http_request;
struct master;

/* False: it was refused, and is answered. */
bool permit_request(const struct master *master, struct http_request *req) MUST_CHECK;

#endif
