/*
 * Each master has a position key in etcd, which stays while the master is offline. Its value is the
 * sequence number that the master has synced, and its release, as in "12 release=1.9.0".
 */
#pragma once

#include <stdint.h>

#include "common/base/release.h"

struct buf;

/* Appends the value of this master's position key. */
void position_write(struct buf *value, uint64_t synced);
/* Returns the release of the master that has written this value. */
[[nodiscard]] enum release position_release(const char *value);
