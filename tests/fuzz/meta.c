/* Metadata in the index: whatever is accepted can be written again, and its lines are valid
 * headers. */
#include "common/format/objects/meta.h"

#include <stdlib.h>
#include <string.h>

#include "common/format/objects/stored_headers.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf text = {}, again = {}, kept = {};
    struct meta meta, read;
    char etag[META_ETAG];
    buf_adds(&text, "I1 0 ");
    buf_add(&text, bytes, len);
    check(meta_size((const char *)bytes, len) >= 0, "a size is never negative");
    if (meta_decode(&meta, text.data, 0, "")) {
        meta_encode(&again, &meta, 0, "");
        check(meta_decode(&read, again.data, 0, "") && read.stored_size == meta.stored_size &&
                  read.time_ms == meta.time_ms && !strcmp(read.headers, meta.headers),
              "written again, it is the same");
        check(meta.stored_size > INT64_MAX ||
                  meta_size(again.data, again.len) == (int64_t)meta.stored_size,
              "the size alone is the same");
        meta_etag(&meta, "", etag);
        check(strchr(etag + 1, '"') == etag + strlen(etag) - 1, "a tag stands in quotes");
    }
    char *at = text.data;
    for (const char *name, *value; stored_headers_next(&at, &name, &value);) {
        check(!strpbrk(name, ": \r\n"), "a name is one word");
        stored_headers_collect(&kept, name, value);
    }
    check(kept.len <= STORED_HEADERS_MAX, "no more is kept than there is room for");
    buf_free(&text);
    buf_free(&again);
    buf_free(&kept);
    return 0;
}
