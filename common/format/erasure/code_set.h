/* A set of erasure codes, which has one bit for each pair of K and M. */
#pragma once

#include "common/format/erasure/fragment.h"

typedef uint32_t code_set; /* Sets are joined with the operator |. */

/* Returns the set that has only `code`. It is empty for NO_CODE. */
static inline code_set code_set_of(struct code code)
{
    return code.data ? 1U << ((code.data - CODE_DATA_MIN) * CODE_PARITY_MAX + code.parity - 1) : 0;
}

/* Removes a code from *set and returns it in *code. Returns false if the set is empty. */
[[nodiscard]] bool code_set_take(code_set *set, struct code *code);
