/*
 * With --relay, clients may be unable to reach the leader. A follower therefore forwards a native
 * change to a key, instead of redirecting it.
 */
#ifndef LARDER_MASTER_FORWARDED_H
#define LARDER_MASTER_FORWARDED_H

#include <stdbool.h>

#include "common/base/attr.h"

struct config;
struct http_request;
struct worker;

/* Returns whether a follower should forward this write. */
bool forwarded_is_wanted(const struct config *config, const struct http_request *req) MUST_CHECK;
/* Returns whether another follower has forwarded the request. It must not be passed on again,
 * because two masters may each take the other for the leader. */
bool forwarded_is_received(const struct http_request *req) MUST_CHECK;
/* Sends an authorized write to the leader, and responds with the leader's response. */
void forwarded_start(struct worker *worker, struct http_request *req, const char *leader);

#endif
