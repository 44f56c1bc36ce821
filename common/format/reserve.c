/* See reserve.h. */
#include "common/format/reserve.h"

#include <string.h>

#include "common/base/planted.h"
#include "common/format/index_keys.h"
#include "common/format/version.h"

bool reserve_is_open_to(const struct key *key, enum naming naming)
{
    struct version_parts parts;
    if (planted("close-reserve"))
        return false;
    if (naming_is_marker(naming) || !strncmp(key->bytes, KEY_SETTINGS, strlen(KEY_SETTINGS)))
        return true;
    return version_key_split(key->bytes, key->len, &parts) && parts.id.kind == VERSION_SIDECAR;
}
