/*
 * A memory budget limits the memory that all responses of a volume server hold together. A response
 * holds its buffer until the client has received it, so without a limit, slow clients could use up
 * all memory. A second budget does the same for the request bodies that are read into memory.
 *
 * The budget only counts bytes, and callers allocate the memory themselves. It may be used on any
 * thread.
 */
#pragma once

#include <stddef.h>

struct memory_budget;

/* Creates a budget of `bytes`. */
[[nodiscard]] struct memory_budget *memory_budget_new(size_t bytes);
void memory_budget_free(struct memory_budget *budget);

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
