/* Takes the public grants out of the ACLs of a bucket's objects. */
#ifndef LARDER_TOOLS_OBJECT_ACLS_H
#define LARDER_TOOLS_OBJECT_ACLS_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct client;

/* Examines every version of every object, and keeps the grants to access keys. It appends what it
 * has done to `notes`, as sentences that each begin with a space. If a request fails, it goes on
 * where it can, returns false, and appends the first failure to `why` as a clause. */
bool object_acls_close(struct client *client, const char *bucket, struct buf *notes,
                       struct buf *why) MUST_CHECK;

#endif
