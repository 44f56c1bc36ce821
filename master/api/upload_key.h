/* Chooses the key with which a native PUT or copy is encrypted (volumes/store_key.h). */
#pragma once

#include "master/shards/route.h"

struct client_key;

/* Sets *store_key, which is NULL for plain text. `insists` makes the request count as one that asks
 * for encryption. Returns false if it has refused the request, or if it will call `start_over`,
 * because the store must first save its key. */
[[nodiscard]] bool upload_key_choose(struct worker *worker, struct http_request *req,
                                     const struct key *key, bool insists, route_server *start_over,
                                     const struct client_key **store_key);
/* Confirms the encryption in the response, unless `store_key` is NULL. */
void upload_key_confirm(struct http_request *req, const struct client_key *store_key);
