/* Completes an access decision (buckets/access.h), if necessary by looking up the object. */
#pragma once

#include "common/format/objects/version.h"
#include "master/buckets/access.h"

struct worker;

/*
 * Receives one of these statuses:
 *
 * - ST_OK: the request is allowed.
 * - ST_DENIED: it is not. `why` is NULL unless the bucket's settings explain it.
 * - ST_NOT_FOUND: the object does not exist, and the sender may know that because it may list it.
 * - Any other status: no decision was possible. `why` may be NULL.
 */
typedef void authorized(void *arg, enum status st, const char *why);

/* Calls `done` once, usually before it returns. `access` and its keys are copied. `version` is the
 * version of the object that the request names. */
void authorize_eager(struct worker *worker, const struct access *access, struct version_id version,
                     authorized *done, void *arg);
