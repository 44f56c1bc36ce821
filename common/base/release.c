/* Compares another program's version with the releases that larder works with. */
#include "common/base/release.h"

#include <ctype.h>
#include <string.h>

#include "common/base/text.h"
#include "common/base/version.h"

enum release release_of_version(const char *version)
{
    if (!version || !isdigit((unsigned char)version[0]))
        return RELEASE_UNKNOWN;
    if (strverscmp(version, RELEASE_PREVIOUS) < 0)
        return RELEASE_REFUSED;
    return strverscmp(version, LARDER_VERSION) < 0 ? RELEASE_BEHIND : RELEASE_CURRENT;
}

enum release release_of_server(const char *server)
{
    const char *program = text_after_prefix(server, "larder-");
    const char *slash = program ? strchr(program, '/') : NULL;
    return release_of_version(slash ? slash + 1 : NULL);
}

bool release_is_worse(enum release a, enum release b)
{
    static const unsigned obstacles[] = {
        [RELEASE_CURRENT] = 0, [RELEASE_UNKNOWN] = 1, [RELEASE_BEHIND] = 2, [RELEASE_REFUSED] = 3};
    return obstacles[a] > obstacles[b];
}
