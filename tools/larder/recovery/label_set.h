/* A set of the labels of fragments, of any codes. A zeroed struct is empty. */
#pragma once

#include <assert.h>
#include <stdint.h>

#include "common/format/erasure/fragment.h"

struct label_set {
    uint16_t numbers[CODE_DATA_MAX + 1][CODE_PARITY_MAX + 1]; /* Bit N stands for fragment N. */
};

static inline uint16_t *label_set_numbers(struct label_set *set, struct code code)
{
    assert(code.data <= CODE_DATA_MAX && code.parity <= CODE_PARITY_MAX);
    return &set->numbers[code.data][code.parity];
}

/* Adds all fragments of a code, which are bits 1 to K+M. NO_CODE has none. */
static inline void label_set_add_code(struct label_set *set, struct code code)
{
    *label_set_numbers(set, code) = (uint16_t)((2U << code_fragments(code)) - 2);
}

static inline void label_set_remove(struct label_set *set, struct label label)
{
    *label_set_numbers(set, label.code) &= (uint16_t)~(1U << label.number);
}

/* Moves one label from the set to *label. Returns false if the set is empty. */
static inline bool label_set_take(struct label_set *set, struct label *label)
{
    for (struct code code = {CODE_DATA_MIN, 0}; code.data <= CODE_DATA_MAX; code.data++) {
        for (code.parity = 1; code.parity <= CODE_PARITY_MAX; code.parity++) {
            unsigned numbers = *label_set_numbers(set, code);
            if (!numbers)
                continue;
            *label = (struct label){code, (uint8_t)__builtin_ctz(numbers)};
            label_set_remove(set, *label);
            return true;
        }
    }
    return false;
}
