/*
 * The parity of erasure coding, which the library ISA-L computes, compared with stored vectors and
 * with the definition in plain C.
 *
 * A code k+m has k data fragments and m parity fragments. Counting from 0, parity fragment p is the
 * sum of 2^(p*d) times data fragment d, in GF(256) modulo 0x11d. The product numbers the fragments
 * from 1, and in a set, bit N stands for fragment N + 1.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "common/gather/parity.h"
#include "tests/unit/suite.h"

enum { WIDTH = 200 }; /* ISA-L has other code for fewer than 16, 32 or 64 bytes. */

static unsigned char fragments[FRAGMENTS_MAX][WIDTH];
static unsigned seed = 1;

/* Multiplies in GF(256). */
static unsigned char times_power_of_two(unsigned byte, unsigned power)
{
    for (unsigned i = 0; i < power; i++) {
        byte <<= 1;
        if (byte & 0x100)
            byte ^= 0x11d;
    }
    return (unsigned char)byte;
}

/* Fills `fragments` with random data, and with its parity according to the definition. */
static void encode_random_data(struct code code)
{
    memset(fragments, 0, sizeof fragments);
    for (unsigned d = 0; d < code.data; d++) {
        for (size_t i = 0; i < WIDTH; i++) {
            fragments[d][i] = (unsigned char)(rand_r(&seed) >> 8);
            for (unsigned p = 0; p < code.parity; p++)
                fragments[code.data + p][i] ^= times_power_of_two(fragments[d][i], p * d);
        }
    }
}

/* Lets the product compute fragment number `wanted` from the fragments in the set, beginning at
 * `offset`. The inputs are rotated by a random amount, because their order must not matter. */
static bool compute_fragment(struct code code, unsigned set, unsigned wanted, size_t offset,
                             unsigned char *out)
{
    unsigned numbers[CODE_DATA_MAX];
    unsigned char *inputs[CODE_DATA_MAX];
    unsigned position = (unsigned)rand_r(&seed) % code.data;
    for (unsigned i = 0; i < FRAGMENTS_MAX; i++) {
        if (set & (1U << i)) {
            numbers[position] = i + 1;
            inputs[position] = fragments[i] + offset;
            position = (position + 1) % code.data;
        }
    }

    struct parity parity;
    if (!parity_prepare(&parity, code, numbers, wanted))
        return false;
    parity_compute(&parity, inputs, out, WIDTH - offset);
    return true;
}

/* Computes every fragment from the set, each from a random offset on. */
static void expect_set_gives_every_fragment(struct code code, unsigned set)
{
    for (unsigned wanted = 1; wanted <= code_fragments(code); wanted++) {
        size_t offset = (size_t)rand_r(&seed) % WIDTH;
        unsigned char out[WIDTH];
        bool is_computed = compute_fragment(code, set, wanted, offset, out);

        const unsigned char *expected = fragments[wanted - 1] + offset;
        ck_assert_msg(is_computed && memcmp(out, expected, WIDTH - offset) == 0,
                      "fragment %u of %u+%u from the set %x", wanted, code.data, code.parity, set);
    }
}

static void check_every_set_of_k_fragments(struct code code)
{
    encode_random_data(code);
    for (unsigned set = 0; set < 1U << code_fragments(code); set++)
        if (__builtin_popcount(set) == code.data)
            expect_set_gives_every_fragment(code, set);
}

TEST(any_k_fragments_give_every_fragment)
{
    for (unsigned k = CODE_DATA_MIN; k <= CODE_DATA_MAX; k++)
        for (unsigned m = 1; m <= CODE_PARITY_MAX && m <= k; m++)
            check_every_set_of_k_fragments((struct code){.data = (uint8_t)k, .parity = (uint8_t)m});
}

/* Data fragment d has a 1 at offset d, so a parity fragment begins with its row of the matrix. */
TEST(the_matrix_is_fixed)
{
    static const char *const rows[] = {"0101010101010101", "0102040810204080", "010410401d74cd13",
                                       "0108403acd262d75"};
    enum { DATA = 8, PARITY = 4, ALL_DATA_FRAGMENTS = 0xff, FIRST_PARITY_FRAGMENT = DATA + 1 };
    const struct code code = {.data = DATA, .parity = PARITY};
    memset(fragments, 0, sizeof fragments);
    for (unsigned d = 0; d < DATA; d++)
        fragments[d][d] = 1;

    for (unsigned p = 0; p < PARITY; p++) {
        unsigned char out[WIDTH];
        ck_assert(compute_fragment(code, ALL_DATA_FRAGMENTS, FIRST_PARITY_FRAGMENT + p,
                                   /* offset */ 0, out));

        char hex[2 * DATA + 1];
        hex_encode(hex, out, DATA);
        ck_assert_str_eq(hex, rows[p]);
    }
}

TEST(a_repeated_fragment_is_refused)
{
    const struct code code = {.data = 2, .parity = 1};
    const unsigned inputs[] = {3, 3};
    const unsigned wanted = 1;
    struct parity parity;

    ck_assert(!parity_prepare(&parity, code, inputs, wanted));
}

int main(void)
{
    return run_tests();
}
