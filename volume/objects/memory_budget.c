/*
 * A memory budget is just an atomic counter (memory_budget.h). It is updated by
 * compare-and-exchange. Subtracting first and checking afterwards could make two callers fail when
 * there is enough memory for one.
 */
#include "volume/objects/memory_budget.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/alloc.h"

struct memory_budget {
    size_t total;
    atomic_size_t left;
};

struct memory_budget *memory_budget_new(size_t bytes)
{
    struct memory_budget *budget = xmalloc(sizeof *budget);
    budget->total = bytes;
    atomic_init(&budget->left, bytes);
    return budget;
}

void memory_budget_free(struct memory_budget *budget)
{
    free(budget);
}

bool memory_budget_take(struct memory_budget *budget, size_t bytes)
{
    size_t left = atomic_load(&budget->left);
    while (left >= bytes)
        if (atomic_compare_exchange_weak(&budget->left, &left, left - bytes))
            return true;
    return false;
}

bool memory_budget_is_plentiful(const struct memory_budget *budget)
{
    return atomic_load(&budget->left) > budget->total - budget->total / 8 * 3;
}

bool memory_budget_is_nearly_unused(const struct memory_budget *budget)
{
    return atomic_load(&budget->left) > budget->total - budget->total / 8;
}

void memory_budget_release(struct memory_budget *budget, size_t bytes)
{
    (void)atomic_fetch_add(&budget->left, bytes);
}
