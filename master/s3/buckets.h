/* What operations on objects need from buckets.c. */
#ifndef LARDER_MASTER_S3_BUCKETS_H
#define LARDER_MASTER_S3_BUCKETS_H

struct s3;

/* Like s3_answer(), for a request that has changed something in its bucket. If the bucket has no
 * marker yet, it gets one first, so that it remains when its last key is deleted. `status` is 200
 * or 204. */
void s3_answer_change(struct s3 *s3, int status);

#endif
