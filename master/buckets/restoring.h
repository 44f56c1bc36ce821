/* Decides what the access key of a restore may do; see common/access/accounts/restore_key.h. */
#ifndef LARDER_MASTER_RESTORING_H
#define LARDER_MASTER_RESTORING_H

#include "master/buckets/action.h"

enum restoring_right {
    RESTORING_NEVER,
    RESTORING_AS_USUAL, /* The bucket's policy applies, as for any other access key. */
    RESTORING_ALWAYS
};

/* `is_closed` is also true for the request that creates a closed bucket. */
enum restoring_right restoring_right(enum action action, bool is_closed) MUST_CHECK;

#endif
