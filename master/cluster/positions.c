/* Writes the value of a position key, and reads the release from it. */
#include "master/cluster/positions.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/version.h"

/* Release 1.7.0 does not write its version. It writes these words, and turns a feature off while
 * another master lacks its word. No earlier release has the last one. */
#define WORDS_OF_1_7                                                                               \
    " versions leases skips deposits fragments conditions if-match client-keys caller-arns"
#define VERSION_LABEL " release="

void position_write(struct buf *value, uint64_t synced)
{
    buf_addf(value, "%" PRIu64 WORDS_OF_1_7 VERSION_LABEL LARDER_VERSION, synced);
}

enum release position_release(const char *value)
{
    const char *label = strstr(value, VERSION_LABEL);
    if (label)
        return release_of_version(label + strlen(VERSION_LABEL));
    return strstr(value, WORDS_OF_1_7) ? release_of_version("1.7.0") : RELEASE_REFUSED;
}
