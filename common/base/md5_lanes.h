/*
 * Computes the MD5 digests of several short texts at once, which is several times as fast as
 * computing them one after the other. Placement needs one digest for each volume. For anything
 * else, use md5.h.
 */
#ifndef LARDER_COMMON_MD5_LANES_H
#define LARDER_COMMON_MD5_LANES_H

#include <stddef.h>

#include "common/base/md5.h"

enum { MD5_LANES = 8 };

struct md5_lane {
    const char *suffix;
    size_t len;
    unsigned char digest[MD5_SIZE];
};

/* Sets the digest of each lane to the MD5 of `prefix` followed by the lane's suffix. `count` is at
 * most MD5_LANES. */
void md5_lanes(const char *prefix, size_t len, struct md5_lane *lanes, size_t count);

#endif
