/* Chooses the claims that a new session carries (claim_text.h). It gets only those that its
 * policies use, because its token is sent with every request, and is readable in every presigned
 * URL. */
#pragma once

#include "common/base/buf.h"

struct account;
struct json;

/* Returns whether `name` is the claim "email", and the token or userinfo says that the address is
 * not verified. The claim then counts as missing. `userinfo` may be NULL. */
[[nodiscard]] bool session_claims_is_unverified(const char *name, const struct json *token,
                                                const struct json *userinfo);
/* Returns whether the identity's policies use a claim that is not among those of the token. */
[[nodiscard]] bool session_claims_are_missing(const struct account *identity,
                                              const struct json *token);
/* Writes at most `max` bytes to an empty `text`. `userinfo` may be NULL. It supplies the claims
 * that the token lacks, if it has the same subject. */
void session_claims_write(struct buf *text, const struct account *identity,
                          const struct json *token, const struct json *userinfo, size_t max);
