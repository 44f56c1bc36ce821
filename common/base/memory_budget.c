/*
 * A memory budget is just an atomic counter (memory_budget.h). It is updated by
 * compare-and-exchange. Adding first and checking afterwards could make two callers fail when there
 * is enough memory for one.
 */
#include "common/base/memory_budget.h"

#include <stdatomic.h>

bool memory_budget_take(struct memory_budget *budget, size_t bytes)
{
    size_t used = budget->used;
    while (bytes <= budget->total - used)
        if (atomic_compare_exchange_weak(&budget->used, &used, used + bytes))
            return true;
    return false;
}

bool memory_budget_is_plentiful(const struct memory_budget *budget)
{
    return budget->used < budget->total / 8 * 3;
}

bool memory_budget_is_nearly_unused(const struct memory_budget *budget)
{
    return budget->used < budget->total / 8;
}

void memory_budget_release(struct memory_budget *budget, size_t bytes)
{
    budget->used -= bytes;
}
