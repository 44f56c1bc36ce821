/*
 * Configures the proxy through which `larder` sends its requests.
 *
 * Only --proxy and LARDER_PROXY select a proxy. Many machines set http_proxy for access to the
 * internet, and scripts on them expect larder to reach the store directly.
 *
 * The URL may contain a password, so messages show only its host and port.
 */
#include "tools/larder/terminal/proxy.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/network/address.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_PORT = 1080 }; /* This is libcurl's default for every kind of proxy. */

static char url[ADDRESS_URL_SIZE];           /* Empty if there is no proxy. */
static char advice[ADDRESS_HOST_SIZE + 128]; /* What proxy_advice() returns if it applies. */

/* Prepares the advice for a user who has set one of the usual proxy variables. */
static void note_ignored_variable(void)
{
    static const char *const names[] = {"http_proxy", "https_proxy", "all_proxy",
                                        "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"};
    for (size_t i = 0; i < countof(names) && !*advice; i++) {
        const char *value = getenv(names[i]);
        if (value && *value)
            (void)snprintf(advice, sizeof advice,
                           ". larder ignores %s; to connect through a proxy, put --proxy URL "
                           "before the command's name, or set LARDER_PROXY",
                           names[i]);
    }
}

static const char *check_scheme(const char *scheme)
{
    static const char *const schemes[] = {"", "http", "socks4", "socks4a", "socks5", "socks5h"};
    for (size_t i = 0; i < countof(schemes); i++)
        if (strcmp(scheme, schemes[i]) == 0)
            return NULL;
    return strcmp(scheme, "https") == 0
               ? "https:// proxies are not supported (an http:// proxy can reach a store that "
                 "uses TLS)"
               : "the scheme must be http, socks4, socks4a, socks5 or socks5h";
}

bool proxy_setup(const char *option)
{
    struct address address;
    char shown[ADDRESS_HOST_SIZE + 8];
    const char *text = option ? option : getenv("LARDER_PROXY");
    if (!text || !text[strspn(text, " \t")]) {
        note_ignored_variable();
        return true;
    }

    const char *why = address_parse(&address, text, strlen(text),
                                    ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS | ADDRESS_STRICT_HOST);
    if (!why)
        why = check_scheme(address.scheme);
    if (why) {
        output_error(
            "the URL in --proxy%s is not valid: %s. Use [SCHEME://][USER:PASSWORD@]HOST:PORT%s",
            option ? "" : " or LARDER_PROXY", why,
            strchr(text, '@') ? ", and percent-encode special characters in the password" : "");
        return false;
    }

    (void)snprintf(url, sizeof url, "%s://%.*s", *address.scheme ? address.scheme : "http",
                   address.len, address.text);

    (void)address_format(shown, sizeof shown, address.host,
                         address.port ? address.port : DEFAULT_PORT);
    (void)snprintf(advice, sizeof advice,
                   ". Check the proxy at %s (--proxy or LARDER_PROXY), and that the server is "
                   "reachable from there",
                   shown);
    http_client_use_proxy(url);
    return true;
}

bool proxy_is_used(void)
{
    return *url != 0;
}

bool proxy_sent_error(const struct http_fetcher *fetcher)
{
    int status = http_fetch_status(fetcher);
    if (!proxy_is_used() || (status != 401 && status != 403 && status < 500))
        return false;
    const char *server = http_fetch_header(fetcher, "Server");
    return !server || strncmp(server, "larder", strlen("larder")) != 0;
}

const char *proxy_advice(enum http_fault fault)
{
    bool unreachable = fault == HTTP_FAULT_NAME || fault == HTTP_FAULT_PORT_CLOSED ||
                       fault == HTTP_FAULT_UNREACHABLE;
    return fault == HTTP_FAULT_PROXY || (unreachable && !proxy_is_used()) ? advice : "";
}
