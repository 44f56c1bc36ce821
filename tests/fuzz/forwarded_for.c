/* X-Forwarded-For: each line of the input is one header. Nothing that a client sends can change
 * the address that a trusted proxy appends. */
#include <string.h>

#include "common/http/http_head.h"
#include "common/http/server/http_proxies.h"
#include "tests/fuzz/fuzz.h"

static void add(struct http_head *head, const char *value)
{
    head->headers[head->header_count++] = (struct http_header){"x-forwarded-for", value};
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static bool is_set_up;
    if (!is_set_up)
        check(!http_proxies_trust("10.0.0.0/8") && !http_proxies_trust("fd00::/8"), "valid ranges");
    is_set_up = true;
    char client[HTTP_CLIENT_SIZE], again[HTTP_CLIENT_SIZE];
    char *text = len ? strndup((const char *)bytes, len) : NULL;
    struct http_head head = {}, echo = {};
    for (char *rest = text; rest && head.header_count < 8;)
        add(&head, strsep(&rest, "\n"));

    check(http_proxies_find_client("192.0.2.1:80", &head, client) && !*client,
          "the header of any other peer is ignored");
    if (!http_proxies_find_client("[::ffff:10.0.0.1]:80", &head, client)) {
        check(!*client, "a malformed header names nobody");
    } else if (head.header_count) {
        add(&echo, client);
        check(http_proxies_find_client("[fd00::1]:80", &echo, again) && !strcmp(client, again),
              "the client is an address in its normal form");
    }
    add(&head, "192.0.2.7:4711, [fd00::2]:80");
    check(http_proxies_find_client("10.0.0.1:80", &head, client) && !strcmp(client, "192.0.2.7"),
          "the rightmost address that is not a proxy's is the client");
    free(text);
    return 0;
}
