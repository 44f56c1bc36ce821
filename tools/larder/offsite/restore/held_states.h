/* Finds the held states (copy/catalog.h) that have objects which a restore of the latest state
 * would not bring back. */
#pragma once

#include "tools/larder/offsite/restore/source.h"

struct client;

/* Names each held state with a selected object that both the chosen state and the store lack, and
 * sets `held_ms`. `store` is NULL for --to. Returns false, after printing why, if the chosen state
 * cannot be read. */
[[nodiscard]] bool held_states_check(struct source *source, struct client *store);
