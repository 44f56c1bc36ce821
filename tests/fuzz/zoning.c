/* A zone or a weight that is accepted has the same meaning after it is written and parsed again. */
#include "common/format/placement/zoning.h"

#include <string.h>

#include "common/base/alloc.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct zoning zoning = {.weight = 0}, again = {.weight = 0};
    char weight[WEIGHT_TEXT];
    char *text = xstrndup((const char *)bytes, len);
    if (!zoning_parse_weight(&zoning, text)) {
        check(zoning.weight > 0, "a weight is positive");
        check(!zoning_parse_weight(&again, zoning_weight_text(&zoning, weight)), "it parses again");
    }
    if (!zoning_parse_zone(&zoning, text)) {
        check(!strpbrk(zoning.zone, "\"\\&%+# "), "a zone needs no escaping");
        check(!zoning_parse_zone(&again, zoning.zone), "it parses again");
    }
    check(zoning_equal(&zoning, &again), "both are unchanged");
    free(text);
    return 0;
}
