/* Converts the bits of a set of erasure codes back to codes. */
#include "common/format/erasure/code_set.h"

static_assert((CODE_DATA_MAX - CODE_DATA_MIN + 1) * CODE_PARITY_MAX <= 32, "too many codes");

bool code_set_take(code_set *set, struct code *code)
{
    if (!*set)
        return false;

    int bit = __builtin_ctz(*set);
    *code = (struct code){(uint8_t)(CODE_DATA_MIN + bit / CODE_PARITY_MAX),
                          (uint8_t)(1 + bit % CODE_PARITY_MAX)};
    *set &= *set - 1;
    return true;
}
