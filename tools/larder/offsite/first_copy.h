/* The last step of `larder offsite setup`. */
#pragma once

#include "common/base/attr.h"

/* Starts the saved copy, and waits for its first outcome. If it returns false, it has printed
 * why. */
bool offsite_make_first_copy(bool nightly) MUST_CHECK;
