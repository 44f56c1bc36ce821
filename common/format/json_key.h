/* Writes keys into JSON responses. They are percent-encoded, so that any byte can be
 * represented. */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/objects/key.h"

/* Like json_put_bytes(). An encoded key contains nothing that JSON would have to escape. */
static inline void json_put_key(struct buf *out, const char *name, const void *key, size_t len)
{
    json_put_raw(out, name, "\"");
    key_encode(out, key, len);
    buf_addc(out, '"');
}
