/* Addresses: the parts lie within the text, and a volume's name is never respelled. */
#include "common/format/network/address.h"

#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

/* A URL without a port gives a name with the default port. */
static bool is_spelled_as_in(const char *text, size_t len, const char *name)
{
    char url[VOLUME_NAME_MAX + sizeof "://"];
    const char *path = strchrnul(name, '/'), *port = memrchr(name, ':', (size_t)(path - name));
    if (memmem(text, len, name, strlen(name)))
        return true;
    if (!port || path - port != 3 || memcmp(port, ":80", 3) != 0)
        return false;
    (void)snprintf(url, sizeof url, "://%.*s%s", (int)(port - name), name, path);
    return memmem(text, len, url, strlen(url)) != NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const char *text = (const char *)bytes;
    struct address address;
    char name[VOLUME_NAME_MAX + 1], again[VOLUME_NAME_MAX + 1];
    for (unsigned flags = 0; flags < 2 * ADDRESS_STRICT_HOST; flags++)
        if (!address_parse(&address, text, len, flags)) {
            check(address.text >= text && address.text + address.len <= text + len &&
                      address.authority_len <= address.len,
                  "the parts lie within the text");
            check(address.port <= 65535, "the port is in range");
        }
    if (!address_volume_name(text, len, name)) {
        check(is_spelled_as_in(text, len, name), "the name is spelled as in the text");
        check(!address_volume_name(name, strlen(name), again) && strcmp(name, again) == 0,
              "parsing a name does not change it");
    }
    char *string = len ? strndup(text, len) : NULL;
    if (string && !address_parse_listener(&address, string))
        check(address.port <= 65535, "the port of a listener is in range");
    free(string);
    return 0;
}
