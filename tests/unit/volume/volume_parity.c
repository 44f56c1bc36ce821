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

static unsigned char times_power_of_two(unsigned byte, unsigned power)
{
    while (power--)
        byte = byte << 1 ^ (byte & 0x80 ? 0x11d : 0);
    return (unsigned char)byte;
}

static void encode_random_data(struct code code)
{
    memset(fragments, 0, sizeof fragments);
    for (unsigned d = 0; d < code.data; d++)
        for (size_t i = 0; i < WIDTH; i++) {
            fragments[d][i] = (unsigned char)(rand_r(&seed) >> 8);
            for (unsigned p = 0; p < code.parity; p++)
                fragments[code.data + p][i] ^= times_power_of_two(fragments[d][i], p * d);
        }
}

/* Computes a part of a fragment from those in the set, which are taken in a random rotation. */
static bool compute(struct code code, unsigned set, unsigned wanted, size_t from,
                    unsigned char *out)
{
    struct parity parity;
    unsigned numbers[CODE_DATA_MAX], at = (unsigned)rand_r(&seed);
    unsigned char *inputs[CODE_DATA_MAX];
    for (unsigned i = 0; i < FRAGMENTS_MAX; i++)
        if (set >> i & 1) {
            numbers[at % code.data] = i + 1;
            inputs[at++ % code.data] = fragments[i] + from;
        }
    if (!parity_prepare(&parity, code, numbers, wanted))
        return false;
    parity_compute(&parity, inputs, out, WIDTH - from);
    return true;
}

/* Computes every fragment from every set of exactly k fragments, from a random offset on. */
static void check_all_losses(struct code code)
{
    unsigned char out[WIDTH];
    encode_random_data(code);
    for (unsigned set = 0; set < 1U << code_fragments(code); set++)
        for (unsigned n = 1; __builtin_popcount(set) == code.data && n <= code_fragments(code);
             n++) {
            size_t from = (size_t)rand_r(&seed) % WIDTH;
            ck_assert_msg(compute(code, set, n, from, out) &&
                              !memcmp(out, fragments[n - 1] + from, WIDTH - from),
                          "fragment %u of %u+%u from the set %x", n, code.data, code.parity, set);
        }
}

START_TEST(any_k_fragments_give_every_fragment)
{
    for (unsigned k = CODE_DATA_MIN; k <= CODE_DATA_MAX; k++)
        for (unsigned m = 1; m <= CODE_PARITY_MAX && m <= k; m++)
            check_all_losses((struct code){(uint8_t)k, (uint8_t)m});
}
END_TEST

/* Data fragment d has a 1 at offset d, so a parity fragment begins with its row of the matrix. */
START_TEST(the_matrix_is_fixed)
{
    static const char *const rows[] = {"0101010101010101", "0102040810204080", "010410401d74cd13",
                                       "0108403acd262d75"};
    unsigned char out[WIDTH];
    char hex[17];

    memset(fragments, 0, sizeof fragments);
    for (unsigned d = 0; d < 8; d++)
        fragments[d][d] = 1;

    for (unsigned p = 0; p < 4; p++) {
        /* The set has the eight data fragments, and the parity fragments are 9 to 12. */
        ck_assert(compute((struct code){8, 4}, 0xff, 9 + p, 0, out));
        hex_encode(hex, out, 8);
        ck_assert_str_eq(hex, rows[p]);
    }
}
END_TEST

START_TEST(a_repeated_fragment_is_refused)
{
    struct parity parity;
    ck_assert(!parity_prepare(&parity, (struct code){2, 1}, (const unsigned[]){3, 3}, 1));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("parity");
    (void)suite_case(suite, "parity",
                     (const TTest *const[]){any_k_fragments_give_every_fragment,
                                            the_matrix_is_fixed, a_repeated_fragment_is_refused,
                                            NULL});
    return suite_run(suite);
}
