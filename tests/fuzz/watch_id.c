/* The ID of a watch means the same after it has been written again. */
#include "common/format/watch_id.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct watch_id id, again;
    struct buf out = {};
    char *text = xstrndup((const char *)bytes, len);
    if (watch_id_parse(&id, text)) {
        watch_id_write(&id, &out);
        check(watch_id_parse(&again, buf_text(&out)), "an id is read again");
        check(id.last == again.last && id.count == again.count, "and has the same shards");
        for (size_t i = 0; i < id.count; i++)
            check(id.positions[i].seen == again.positions[i].seen, "and numbers");
    }
    buf_free(&out);
    free(text);
    return 0;
}
