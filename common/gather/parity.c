/*
 * Computes fragments with ISA-L (parity.h). The matrix of gf_gen_rs_matrix() is part of the stored
 * format. It suits only codes within the limits of fragment.h: for larger codes, some choices of K
 * rows cannot be inverted.
 */
#include "common/gather/parity.h"

#include <assert.h>
#include <isa-l/erasure_code.h>
#include <limits.h>
#include <string.h>

bool parity_prepare(struct parity *parity, struct code code, const unsigned *numbers,
                    unsigned wanted)
{
    unsigned char matrix[FRAGMENTS_MAX * CODE_DATA_MAX], weights[CODE_DATA_MAX] = {};
    unsigned char rows[CODE_DATA_MAX * CODE_DATA_MAX], inverse[CODE_DATA_MAX * CODE_DATA_MAX];
    size_t k = code.data;
    assert(k <= CODE_DATA_MAX && code.parity <= CODE_PARITY_MAX);
    assert(wanted >= 1 && wanted <= code_fragments(code));

    gf_gen_rs_matrix(matrix, (int)code_fragments(code), code.data);
    for (size_t i = 0; i < k; i++) {
        assert(numbers[i] >= 1 && numbers[i] <= code_fragments(code));
        memcpy(rows + i * k, matrix + (numbers[i] - 1) * k, k);
    }
    if (gf_invert_matrix(rows, inverse, code.data))
        return false;

    /* Multiply the wanted fragment's row by the inverse, to get each input's weight. The inverse
     * turns the inputs into the data fragments, and the row turns those into the wanted
     * fragment. */
    for (size_t i = 0; i < k; i++)
        for (size_t d = 0; d < k; d++)
            weights[i] ^= gf_mul(matrix[(wanted - 1) * k + d], inverse[d * k + i]);

    parity->inputs = code.data;
    ec_init_tables(code.data, 1, weights, parity->tables);
    return true;
}

void parity_compute(struct parity *parity, unsigned char **inputs, unsigned char *out, size_t len)
{
    assert(len <= INT_MAX);
    ec_encode_data((int)len, parity->inputs, 1, parity->tables, inputs, &out);
}
