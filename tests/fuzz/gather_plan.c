/* Plans for gathering, and the response to a proof. */
#include "tests/fuzz/gather_plan_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char md5[MD5_HEX + 1];
    (void)check_plan((const char *)bytes, len);
    if (gather_proof_parse((const char *)bytes, len, md5))
        check(strlen(md5) == MD5_HEX, "a proof has a whole MD5");
    return 0;
}
