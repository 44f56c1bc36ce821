/* Provides helpers that the recovery commands share for their requests and responses. */
#pragma once

#include "common/base/json.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

/* Works like http_fetcher_new(), but prints an error if it returns NULL. */
static inline struct http_fetcher *response_fetcher_new(void)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher)
        output_error("could not create an HTTP client, because too many files are open; raise the "
                     "limit with 'ulimit -n'");
    return fetcher;
}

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
