/* Decides which files may use the reserve of a full disk (reserve.h). */
#include "common/format/reserve.h"

#include "common/base/planted.h"
#include "common/format/objects/guard_keys.h"

bool reserve_is_open_to(const struct key *key, enum naming naming)
{
    if (planted("close-reserve"))
        return false;
    return naming_is_marker(naming) || key_is_settings(key) || key_is_sidecar(key);
}
