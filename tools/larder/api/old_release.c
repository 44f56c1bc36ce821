/* Reads a server's release from a header such as "Server: larder-master/1.7.0". */
#include "tools/larder/api/old_release.h"

#include <stdio.h>
#include <string.h>

#include "common/base/release.h"
#include "common/http/client/http_fetch.h"

bool old_release_responded(const struct http_fetcher *fetcher, char why[OLD_RELEASE_WHY])
{
    const char *server = http_fetch_header(fetcher, "Server");
    if (release_of_server(server) != RELEASE_REFUSED)
        return false;

    (void)snprintf(why, OLD_RELEASE_WHY,
                   "it runs larder %.20s, and this release needs " RELEASE_PREVIOUS
                   " or later. To upgrade the store, " RELEASE_UPGRADE_STEP,
                   strchr(server, '/') + 1);
    return true;
}
