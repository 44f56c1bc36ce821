/* Carries out the plan of a restore into a store. */
#pragma once

#include "tools/larder/offsite/restore/plan.h"

/* Counts the results in the source's summary. Returns false if a repeated restore has more to do,
 * and has then printed why. */
[[nodiscard]] bool plan_execute(struct plan *plan);
