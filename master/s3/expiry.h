/* Removes the parts of uploads that were completed or aborted, and uploads that were abandoned. */
#ifndef LARDER_MASTER_S3_EXPIRY_H
#define LARDER_MASTER_S3_EXPIRY_H

#include <stdbool.h>

#include "common/base/attr.h"

struct expiry;
struct key;
struct worker;

/* It runs on that worker's loop. NULL: no memory. */
struct expiry *expiry_new(struct worker *worker) MUST_CHECK;
/* Has the parts of this upload removed soon, provided that its marker is gone. Any thread. */
void expiry_upload_ended(struct expiry *expiry, const struct key *upload);
/* On its loop; NULL is fine. */
void expiry_stop(void *job);
bool expiry_idle(const void *job);
void expiry_free(void *job);

#endif
