/* Provides helpers that the recovery commands share for checking and reading responses. */
#pragma once

#include "common/base/json.h"
#include "tools/larder/api/client.h"

/* Checks the client's last request, which returned `st`. Returns ST_OK if the response has the HTTP
 * status `expected`. Otherwise, prints "could not DOING" with the reason, and returns `st` if the
 * request failed, or ST_PEER if the response has a different status. */
static inline enum status response_expect(const struct client *client, enum status st, int expected,
                                          const char *doing)
{
    if (!st && client_status(client) == expected)
        return ST_OK;
    client_explain(client, st, doing, NULL);
    return st ? st : ST_PEER;
}
