/* A size tag gives back the size and the condition that it was made from. */
#include "common/format/objects/size_tag.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *text = len ? strndup((const char *)bytes, len) : NULL;
    char rest[META_ETAG];
    struct buf match = {};
    uint64_t size;
    if (size_tag_split(text, &size, rest))
        check(!strcmp(rest, "*") || !strpbrk(rest, ",*"), "a tag does not become a list");
    buf_adds(&match, text ? text : "");
    if (text && size_tag_add(&match, len))
        check(size_tag_split(match.data, &size, rest) && size == len &&
                  !strcmp(rest, *text ? text : "*"),
              "the tag can be split");
    buf_free(&match);
    free(text);
    return 0;
}
