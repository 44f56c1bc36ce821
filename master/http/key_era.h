/*
 * Keeps a request from outlasting `larder key rotate-all`. The request remembers the era
 * (common/access/accounts/account_rotation.h) in which it was authenticated, and so does its
 * ticket. A thief could otherwise keep a ticket or a watch, or delay a body, and use it afterwards.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct http_request;
struct worker;

#define KEY_ERA_ENDED "all secret keys have been rotated since this request began; send it again"

/* Records the current era in the request. Call this before the request's signature is checked. */
void key_era_note(const struct worker *worker, struct http_request *req);
/* Returns the era in a query whose ticket is valid and has a holder, or 0 if it has none. */
uint64_t key_era_of_ticket(const char *query, size_t len);
/* Returns true if the secret keys have been rotated since the request was authenticated. */
[[nodiscard]] bool key_era_has_ended(const struct worker *worker, struct http_request *req);
