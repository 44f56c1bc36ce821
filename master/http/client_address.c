/* The only trusted intermediary is a console that has the cluster secret. */
#include "master/http/client_address.h"

#include "common/access/secret.h"
#include "common/http/http_request.h"

const char *client_address(const struct http_request *req)
{
    const char *browser = secret_proven_browser(http_request_head(req));
    return browser ? browser : http_request_peer(req);
}
