/*
 * If a store loses objects, the copy may be all that is left of them. A *hold* therefore keeps the
 * last state before each break in the store's history, until the store has all of its versions
 * again, or the user releases it. A function that returns false has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/copy.h"

/* Sets the holds in a new night's head, after its files have been marked as needed. It leaves out
 * those that have no lost version. It also leaves out those that the night `previous` has reported,
 * if they have at most `allowed` lost versions in all. */
[[nodiscard]] bool holds_assess(struct copy *copy, struct list_head *head,
                                const struct list_head *previous, uint64_t allowed);
/* Durably deletes the holds that the head has left out. */
[[nodiscard]] bool holds_release(struct copy *copy, const struct list_head *head);

/* Prints the catalog's holds, with the counts in the latest night's head, and what to do. */
void holds_describe(const struct catalog *catalog, const struct list_head *head);
