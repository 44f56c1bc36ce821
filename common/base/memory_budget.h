/*
 * A memory budget limits the memory that many requests hold together. For example, a response holds
 * its buffer until the client has received it, so slow clients could otherwise use up all memory.
 *
 * The budget only counts bytes, and callers allocate the memory themselves. It may be used on any
 * thread.
 */
#pragma once

#include <stddef.h>

/* Set `total` before the first call, as in `static struct memory_budget budget = {.total = 100}`.
 */
struct memory_budget {
    size_t total;
    _Atomic size_t used;
};

/* Reserves `bytes`. Returns false, without waiting or reserving anything, if too little is left. */
[[nodiscard]] bool memory_budget_take(struct memory_budget *budget, size_t bytes);
/* Returns true if less than three eighths of the budget are in use. Memory that only makes a
 * response faster should be taken only then, so that the rest remains for responses that need
 * it. */
[[nodiscard]] bool memory_budget_is_plentiful(const struct memory_budget *budget);
/* Returns true if less than an eighth is in use. */
[[nodiscard]] bool memory_budget_is_nearly_unused(const struct memory_budget *budget);
/* Releases bytes that memory_budget_take() reserved. */
void memory_budget_release(struct memory_budget *budget, size_t bytes);
