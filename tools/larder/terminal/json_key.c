/* See json_key.h. */
#include "tools/larder/terminal/json_key.h"

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/key.h"

void json_key_put(struct buf *out, const void *key, size_t len)
{
    struct buf encoded = BUF_INIT;
    key_encode(&encoded, key, len);
    json_put_text(out, "key", buf_text(&encoded));
    out->failed |= !buf_ok(&encoded);
    buf_free(&encoded);
}
