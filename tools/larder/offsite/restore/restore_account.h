/* Examines the store's accounts for the token of a restore. */
#pragma once

#include "common/base/buf.h"

struct client;

/* Appends the names of the users' policies that depend on objects' tags, which only `admin` can
 * see. Prints an error and returns false on failure. */
bool restore_find_tag_readers(struct client *admin, struct buf *names) MUST_CHECK;
