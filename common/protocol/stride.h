/*
 * With a *stride*, several replicas share one download. A *stripe* is an aligned piece of the
 * object. A master sends HEADER_STRIDE with the value N, and a Range that begins at a stripe. If
 * the response repeats that header, its body has only that stripe and every Nth after it, up to the
 * range's end.
 */
#pragma once

#include <stdint.h>

#define HEADER_STRIDE "Larder-Stride"

enum {
    /* With smaller stripes, a hard disk would spend most of its time moving to the next one. */
    STRIPE_BYTES = 4 * 1024 * 1024,
    STRIDE_MAX = 4 /* Each replica's server holds two stripes in memory. */
};

/* Returns the length of the body for a range of `length` bytes. */
static inline uint64_t stride_length(uint64_t length, unsigned stride)
{
    const uint64_t round = (uint64_t)stride * STRIPE_BYTES, rest = length % round;
    return length / round * STRIPE_BYTES + (rest < STRIPE_BYTES ? rest : STRIPE_BYTES);
}

/* Converts a position in the body into one in the range. */
static inline uint64_t stride_offset(uint64_t position, unsigned stride)
{
    return position + position / STRIPE_BYTES * (stride - 1) * STRIPE_BYTES;
}
