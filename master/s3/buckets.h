/* What operations on objects need from buckets.c. */
#ifndef LARDER_MASTER_S3_BUCKETS_H
#define LARDER_MASTER_S3_BUCKETS_H

#include "master/objects/edit.h"

struct s3;

/* Like s3_answer(), for a request that has changed something in its bucket. If the bucket has no
 * marker yet, it gets one first, so that it remains when its last key is deleted. `status` is 200
 * or 204. */
void s3_answer_change(struct s3 *s3, int status);

/* Gives the bucket that marker before keys are deleted, so that it does not vanish in between.
 * `done` gets `s3` as its argument, and should ignore the status. */
void s3_keep_bucket(struct s3 *s3, edit_done *done);

#endif
