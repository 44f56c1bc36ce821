/* Fuzzes the parser of trailers. Whatever it accepts must be formatted as the same bytes. */
#include "common/format/trailer.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct trailer trailer;
    char again[TRAILER_SIZE];
    if (len < TRAILER_SIZE || !trailer_parse(&trailer, (const char *)bytes))
        return 0;
    check(strlen(trailer.md5) == MD5_HEX, "the MD5 is complete");
    trailer_format(&trailer, again);
    check(memcmp(again, bytes, TRAILER_SIZE) == 0, "a trailer has only one form");
    return 0;
}
