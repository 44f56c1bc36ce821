/* The file of bucket settings in an off-site copy, which the second site could have forged. */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/saved_settings_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const char *violation = saved_settings_violation((const char *)bytes, len);
    check(!violation, violation);
    return 0;
}
