/* Completes a follower's status with what only the leader knows. */
#ifndef LARDER_TOOLS_LEADER_H
#define LARDER_TOOLS_LEADER_H

struct buf;
struct json;

/* Returns NULL if `status` names no leader, or if that does not respond in time. */
struct json *leader_fetch_status(const struct json *status);
/* Calls report_describe_erasure(), with the leader's status if that is needed. */
void leader_describe_erasure(struct buf *out, const struct json *status);

#endif
