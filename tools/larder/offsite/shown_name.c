/* Keeps a name from forging a line of a report, or from changing a terminal's colours. */
#include "tools/larder/offsite/shown_name.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/control_characters.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

const char *shown_name(const char *name, struct buf *encoded)
{
    size_t len = strlen(name);
    for (size_t at = 0, width; at < len; at += width) {
        width = text_utf8(name + at, len - at);
        if (!width || control_code(name + at) >= 0) {
            key_encode(encoded, name, len);
            return buf_text(encoded);
        }
    }
    return name;
}
