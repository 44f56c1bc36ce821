/* Formats and splits the compact attribute (compact_attribute.h). */
#include "volume/disk/compact_attribute.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"

bool compact_attribute_format(char text[COMPACT_ATTRIBUTE_SIZE], const char *md5, uint64_t size,
                              bool has_epoch)
{
    if (!md5[0] || size > COMPACT_OBJECT_MAX)
        return false;
    (void)snprintf(text, COMPACT_ATTRIBUTE_SIZE, "%s %" PRIu64 " %s%" PRIu64, md5, size,
                   has_epoch ? "" : "0", loop_wall_ms());
    return true;
}

static const char *next_field(char **rest)
{
    return *rest ? strsep(rest, " ") : "";
}

struct compact_fields compact_attribute_split(char *text)
{
    struct compact_fields fields;
    fields.md5 = next_field(&text);
    fields.size = next_field(&text);
    fields.created = next_field(&text);
    return fields;
}
