/* Origins and domains: the normal form fits into the place of the text, and is stable. */
#include "common/format/network/origin.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char normal[ORIGIN_SIZE], again[ORIGIN_SIZE];
    char *text = len ? strndup((const char *)bytes, len) : NULL;
    if (text && !origin_normalize(text, normal)) {
        check(strlen(normal) <= strlen(text), "an origin does not grow");
        check(!origin_normalize(normal, again) && !strcmp(normal, again), "an origin is stable");
    }
    if (text && !origin_domain(text, normal))
        check(strlen(normal) <= strlen(text), "a domain does not grow");
    if (text && origin_is_foreign(text, text))
        check(origin_is_foreign(text, NULL), "a Host header makes no page foreign");
    if (origin_may_be_rebound(text, text))
        check(origin_may_be_rebound(NULL, text), "a page gains nothing by omitting its origin");
    free(text);
    return 0;
}
