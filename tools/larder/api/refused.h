/* Puts a refused request into words, for `larder top` and the console. */
#pragma once

struct buf;
struct traffic_refusal;

/* Appends a text such as "gallery at 192.0.2.1: DeleteObject photos/cat.jpg (3 times)". */
void refused_describe_request(struct buf *out, const struct traffic_refusal *refusal);
/* Appends a sentence about the action and the policy, or nothing if permissions did not decide. */
void refused_describe_rule(struct buf *out, const struct traffic_refusal *refusal);
