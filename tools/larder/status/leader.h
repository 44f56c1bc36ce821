/* Completes a follower's status with what only the leader knows. */
#pragma once

struct buf;
struct store_status;
struct volume_list;

/* Fetches the leader's status into `leader`, which must be zeroed, and which the caller frees.
 * Returns false if `status` names no leader, or if that does not respond in time. */
bool leader_fetch_status(struct store_status *leader, const struct store_status *status);
/* A follower does not check who owns a volume, so it lists a stale one as up. This marks each such
 * volume as foreign, and appends a new line with the leader's reason to `why`. */
void leader_mark_refused(struct volume_list *volumes, const struct store_status *status,
                         struct buf *why);
/* Calls report_describe_erasure(), with the leader's status if that is needed. */
void leader_describe_erasure(struct buf *out, const struct store_status *status);
