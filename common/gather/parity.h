/*
 * The arithmetic of erasure coding. Counting from 0, parity fragment p is the sum of 2^(p*d) times
 * data fragment d, in GF(256) modulo 0x11d. Every fragment is therefore a weighted sum of any K
 * others, byte by byte, and encoding and decoding are the same operation.
 */
#pragma once

#include <stddef.h>

#include "common/format/erasure/fragment.h"

/* The weights with which one fragment is computed from K others. */
struct parity {
    int inputs;
    unsigned char tables[32 * CODE_DATA_MAX];
};

/* Prepares to compute fragment `wanted` from the K fragments with the given numbers. Returns false
 * if a number is repeated. */
[[nodiscard]] bool parity_prepare(struct parity *parity, struct code code, const unsigned *numbers,
                                  unsigned wanted);

/* Computes `len` bytes from the bytes at the same offset of the inputs, which are in the order of
 * `numbers`. A short data fragment must be padded with zeros. */
void parity_compute(struct parity *parity, unsigned char **inputs, unsigned char *out, size_t len);
