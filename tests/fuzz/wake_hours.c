/* The value of --wake-hours: whatever is accepted is off, or equal to its plain spelling. */
#include "common/format/wake_hours.h"

#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *typed = len ? strndup((const char *)bytes, len) : NULL;
    char text[32];
    struct wake_hours hours, again;
    if (!wake_hours_parse(typed, &hours) && hours.minutes) {
        int end = hours.start + hours.minutes;
        end -= end > WAKE_DAY_MINUTES ? WAKE_DAY_MINUTES : 0;
        (void)snprintf(text, sizeof text, "%d:%02d-%d:%02d", hours.start / 60, hours.start % 60,
                       end / 60, end % 60);
        check(hours.start < WAKE_DAY_MINUTES && !wake_hours_parse(text, &again) &&
                  again.start == hours.start && again.minutes == hours.minutes,
              "the plain spelling means the same");
    }
    free(typed);
    return 0;
}
