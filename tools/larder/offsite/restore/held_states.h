/* Finds the held states (copy/catalog.h) that have objects which a restore of the latest state
 * would not bring back. */
#ifndef LARDER_TOOLS_OFFSITE_RESTORE_HELD_STATES_H
#define LARDER_TOOLS_OFFSITE_RESTORE_HELD_STATES_H

#include "tools/larder/offsite/restore/source.h"

struct client;

/* Names each held state with a selected object that both the chosen state and the store lack, and
 * sets `held_ms`. `store` is NULL for --to. Returns false, after printing why, if the chosen state
 * cannot be read. */
bool held_states_check(struct source *source, struct client *store) MUST_CHECK;

#endif
