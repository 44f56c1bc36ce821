/*
 * Evaluates the header `Larder-If-Epoch: ID...` of a read. The request gets 412 unless every shard
 * is in one of these epochs (master/index/lineage.h), and no shard awaits reconciliation. `larder
 * follow` uses the header to keep a running rclone from reading a store that was just replaced or
 * restored.
 */
#ifndef LARDER_MASTER_S3_EPOCH_CONDITION_H
#define LARDER_MASTER_S3_EPOCH_CONDITION_H

struct s3;

/* Calls `proceed` if the header is absent or its condition holds. Otherwise it responds with an
 * error. */
void s3_check_epoch_eager(struct s3 *s3, void (*proceed)(struct s3 *s3));

#endif
