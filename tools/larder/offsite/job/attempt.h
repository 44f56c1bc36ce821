/* Makes one attempt to bring TARGET up to date. */
#pragma once

#include "tools/larder/offsite/options.h"

/* Makes one copy or, without `once`, follows the store. Returns the exit status. The process must
 * have the copy's lock, and can call this only once. */
int offsite_copy(const struct offsite_options *options, bool once);
