/*
 * How much memory the answers of a volume may hold together. A reader keeps what is sent to him for
 * as long as he takes to receive it, so without a limit slow readers could take all there is. Any
 * thread.
 */
#ifndef LARDER_VOLUME_MEMORY_BUDGET_H
#define LARDER_VOLUME_MEMORY_BUDGET_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

struct memory_budget;

/* NULL: no memory. Nothing is allocated by it but itself: it only counts. */
struct memory_budget *memory_budget_new(size_t bytes) MUST_CHECK;
void memory_budget_free(struct memory_budget *budget);

/* False, at once, where less than `bytes` are left; then nothing was taken. */
bool memory_budget_take(struct memory_budget *budget, size_t bytes) MUST_CHECK;
/* What was taken. */
void memory_budget_give_back(struct memory_budget *budget, size_t bytes);

#endif
