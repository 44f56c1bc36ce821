/* Points in time: whatever is accepted lies on the right side of the present. */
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
    if (text && !future_time_parse(text, now_ms, IN_UTC, &ms))
        check(ms > now_ms, "the time is in the future");
    free(text);
    return 0;
}
