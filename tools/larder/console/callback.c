/* This file works out the URL to which the issuer sends a browser back after a single sign-on; see
 * callback.h. */
#include "tools/larder/console/callback.h"

#include <stdcountof.h>
#include <string.h>

#include "common/format/network/address.h"

#include "common/access/oidc_options.h"

static const char *const paths[] = {OIDC_CALLBACK, OIDC_MINIO_CALLBACK};

bool callback_is_path(const char *path, size_t len)
{
    if (len && path[len - 1] == '/')
        len--;
    for (size_t i = 0; i < countof(paths); i++) {
        size_t tail = strlen(paths[i]);
        if (len >= tail && memcmp(path + len - tail, paths[i], tail) == 0)
            return true;
    }
    return false;
}

static unsigned port_of(const struct address *address, bool secure)
{
    if (address->port)
        return address->port;
    return secure ? 443 : 80;
}

const char *callback_locate(struct callback *callback, const char *setting, const char *host,
                            bool secure)
{
    struct address target, browser;
    struct buf *uri = &callback->uri;

    callback->is_fixed = *setting && *setting != '/';
    if (!callback->is_fixed)
        buf_addf(uri, "%s://%s", secure ? "https" : "http", host);
    buf_adds(uri, *setting ? setting : paths[0]);

    const char *fault = address_parse(&target, uri->data, uri->len,
                                      ADDRESS_PATH | ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS);
    if (fault)
        return fault;
    callback->secure = strcmp(target.scheme, "https") == 0;
    if (!callback->secure && strcmp(target.scheme, "http") != 0)
        return "it must begin with http:// or https://";

    callback->path = target.text + target.authority_len;
    size_t len = strcspn(callback->path, "?");
    if (!callback_is_path(callback->path, len) || strcspn(callback->path, ";#") < len)
        return "its path must end with /sign-in/callback or /oauth_callback, and have no ; or #";
    callback->path_len = (int)len - (callback->path[len - 1] == '/');

    callback->is_elsewhere =
        callback->is_fixed && (address_parse(&browser, host, strlen(host), 0) ||
                               !address_hosts_equal(browser.host, target.host) ||
                               port_of(&browser, secure) != port_of(&target, callback->secure));
    return NULL;
}
