/* Removes the parts of uploads that were completed or aborted, and uploads that were abandoned. */
#ifndef LARDER_MASTER_S3_EXPIRY_H
#define LARDER_MASTER_S3_EXPIRY_H

#include <stdbool.h>

#include "common/base/attr.h"

struct expiry;
struct worker;

/* It runs on that worker's loop. NULL: no memory. */
struct expiry *expiry_new(struct worker *worker) MUST_CHECK;
/* An upload has ended. Any thread. */
void expiry_wake(struct expiry *expiry);
/* On its loop; NULL is fine. */
void expiry_stop(struct expiry *expiry);
bool expiry_idle(const struct expiry *expiry);
void expiry_free(struct expiry *expiry);

#endif
