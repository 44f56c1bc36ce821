/* This file percent-encodes keys, and keeps names such as Müller readable on a terminal. */
#include "tools/larder/commands/objects/shown_key.h"

#include <unistd.h>

#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name_filter.h"

void shown_key_add(struct buf *out, const char *bytes, size_t len)
{
    if (!isatty(STDOUT_FILENO)) {
        key_encode(out, bytes, len);
        return;
    }

    for (size_t at = 0; at < len;) {
        size_t width = name_visible_character(bytes + at);
        if (width > 1 && width <= len - at) {
            buf_add(out, bytes + at, width);
            at += width;
        } else {
            key_encode(out, bytes + at++, 1);
        }
    }
}
