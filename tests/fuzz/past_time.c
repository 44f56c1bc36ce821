/* Points in time: whatever is accepted lies between 1970 and a minute from now. */
#include "common/format/past_time.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const uint64_t now_ms = 1900000000000;
    char *text = len ? strndup((const char *)bytes, len) : NULL;
    uint64_t ms;
    if (text && !past_time_parse(text, now_ms, &ms))
        check(ms && ms <= now_ms + 60000, "the time is in the past");
    free(text);
    return 0;
}
