/* The part of `larder offsite status` that describes TARGET's nights. */
#pragma once

#include "tools/larder/offsite/target.h"

/* Prints an error and returns false if TARGET cannot be read. */
[[nodiscard]] bool offsite_show_nights(const struct offsite_target *target, uint64_t keep_seconds);
