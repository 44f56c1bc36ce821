/*
 * Finds the address of the client that sent a request, possibly through a trusted intermediary.
 * The trusted intermediaries are a console that has the cluster secret, and --trusted-proxy.
 */
#include "master/http/client_address.h"

#include "common/access/secret.h"
#include "common/http/server/http_proxies.h"
#include "common/http/server/http_request.h"

const char *client_address(const struct http_request *req)
{
    const char *browser = secret_proven_browser(http_request_head(req));
    if (browser)
        return browser;
    return http_request_hides_client(req) ? NULL : http_request_peer(req);
}
