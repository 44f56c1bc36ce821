/*
 * Remembers --erasure in the membership record, and shares it through the roster.
 *
 * A change of the code rewrites every large object, so the rules differ from those of the other
 * shared options (shared_options.h):
 *
 * 1. A value is a *change* only if this machine's previous start was not given the same one. A
 *    machine that restarts with an outdated command therefore does not undo another's change.
 *    Neither does a new or wiped machine.
 * 2. A change applies on this machine until the roster has it. Afterwards, the roster's value does.
 * 3. If the roster has no value, the machine keeps its own, and enters it. That also restores the
 *    value after a machine with an earlier release has rewritten the roster without it.
 */
#ifndef LARDER_TOOLS_ERASURE_OPTION_H
#define LARDER_TOOLS_ERASURE_OPTION_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "tools/larder/server/machine.h"

/* Refuses a malformed value. Call it after unset_begin(). */
bool erasure_option_check(const struct machine *machine) MUST_CHECK;
/* Applies rule 1 to the record. Call it only after the last check, so that a start that was refused
 * changes nothing. */
void erasure_option_choose(struct machine *machine);
/* Applies rule 2 to the record. */
void erasure_option_follow(struct membership *members);
/* Warns if the store's value is not the one that this start was given. */
void erasure_option_advise(const struct machine *machine);

#endif
