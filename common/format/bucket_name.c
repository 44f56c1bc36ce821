/* Checks the name of a new bucket; see bucket_name.h. */
#include "common/format/bucket_name.h"

#include <arpa/inet.h>
#include <string.h>

#include "common/format/objects/key.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789"

const char *bucket_name_check(const char *name)
{
    struct in_addr address;
    size_t len = strlen(name);
    if (len < 3 || len > KEY_BUCKET_MAX || strspn(name, LOWER ".-") != len)
        return "a name must have 3 to 63 lowercase letters, digits, dots or hyphens";

    if (!strchr(LOWER, name[0]) || !strchr(LOWER, name[len - 1]) || strstr(name, "..") ||
        strstr(name, ".-") || strstr(name, "-."))
        return "a name must begin and end with a letter or digit, and have one on each side of a "
               "dot";

    if (inet_pton(AF_INET, name, &address) == 1)
        return "a name must not be an IP address";
    return strcmp(name, "admin") == 0 ? "larder reserves that name for its own routes" : NULL;
}
