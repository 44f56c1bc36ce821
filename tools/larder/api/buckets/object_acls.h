/* Finds the public grants in the ACLs of a bucket's objects, and takes them out. */
#pragma once

#include <stdint.h>

struct buf;
struct client;

enum object_exposure { OBJECTS_PRIVATE, OBJECTS_PUBLIC, OBJECTS_UNKNOWN };

/* Looks for a version with a public ACL, and subtracts its effort from *budget, in which a listed
 * version counts as 1. The result is OBJECTS_UNKNOWN if the budget runs out or a request fails. */
[[nodiscard]] enum object_exposure object_acls_examine(struct client *client, const char *bucket,
                                                       uint64_t *budget);

/* Examines every version of every object, and keeps the grants to access keys. It appends what it
 * has done to `notes`, as sentences that each begin with a space. If a request fails, it goes on
 * where it can, returns false, and appends the first failure to `why` as a clause. */
[[nodiscard]] bool object_acls_close(struct client *client, const char *bucket, struct buf *notes,
                                     struct buf *why);
