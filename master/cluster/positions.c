/* Writes the value of a position key, and reads the release from it. */
#include "master/cluster/positions.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/version.h"

#define VERSION_LABEL " release="

void position_write(struct buf *value, uint64_t synced)
{
    buf_addf(value, "%" PRIu64 VERSION_LABEL LARDER_VERSION, synced);
}

enum release position_release(const char *value)
{
    const char *label = strstr(value, VERSION_LABEL);
    return label ? release_of_version(label + strlen(VERSION_LABEL)) : RELEASE_REFUSED;
}
