/* Finds out whether a native PUT would create a bucket, which a policy may not allow. */
#ifndef LARDER_MASTER_API_BUCKET_CHECK_H
#define LARDER_MASTER_API_BUCKET_CHECK_H

#include <stddef.h>

#include "master/http/authorize.h"

/* Calls `done` once. The status is ST_DENIED if the bucket does not exist, which means that it has
 * neither a bucket marker nor any key. `bucket` has the form "/NAME/". */
void bucket_check_eager(struct worker *worker, const char *bucket, size_t len, authorized *done,
                        void *arg);

#endif
