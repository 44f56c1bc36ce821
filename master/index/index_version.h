/* Tells a background scan whether the index has changed since the scan began. */
#pragma once

#include <stdint.h>

struct index;

/* Returns a number that rises after each change has become readable, so a scan that reads it first
 * either sees a change, or later finds a higher number. Changes to INDEX_OFFSITE do not count,
 * because an idle store gets one every hour, and no scan reads that entry. Thread-safe. */
[[nodiscard]] uint64_t index_version(const struct index *index);
