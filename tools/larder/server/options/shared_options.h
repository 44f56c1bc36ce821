/*
 * Handles the options that must be equal on all masters, which the roster holds.
 *
 * An option that the operator gives to a machine, on its command line or in a file, first
 * applies to that machine's own master. It enters the roster only after that master has accepted
 * it, so a mistyped value cannot stop the other masters. From then on, the roster's value counts,
 * so the machine that was started last has the last word. For --erasure, see erasure_option.h.
 */
#ifndef LARDER_TOOLS_SHARED_OPTIONS_H
#define LARDER_TOOLS_SHARED_OPTIONS_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "tools/larder/server/machine.h"

/* Returns the option with this name, or ROSTER_OPTIONS if it is not shared. */
enum roster_option shared_options_find(const char *name);
/* Marks this start's choices as new, so that they apply until the roster has received them. */
void shared_options_begin(struct machine *machine);
/* Leaves --replicas in the record for the next start to publish. Call it only after the last check,
 * so that a start that was refused changes nothing. */
void shared_options_postpone(struct machine *machine);
/* Puts the choices that the roster has yet to receive into `next`. `is_accepted` says that this
 * machine's master is running with them. Returns false if memory runs out. */
bool shared_options_propose(const struct machine *machine, bool is_accepted,
                            struct roster *next) MUST_CHECK;
/* Notes that the roster has received what shared_options_propose() put into it. */
void shared_options_note_published(struct machine *machine, bool is_accepted);
/* Copies the roster's --replicas and --erasure to the record, unless this machine decides them. */
void shared_options_follow(struct machine *machine);
/* Records --client-keys, which is on in a new store. Call it after variables_apply(), once it is
 * known whether the machine joins a store. */
void shared_options_choose_client_keys(struct machine *machine);

#endif
