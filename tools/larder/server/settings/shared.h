/*
 * Applies the rule of edit_rule.h to the settings that are equal on all machines.
 *
 * The membership record has this machine's lines and its pending edits. The roster has the value
 * and the latest edit of each setting, and says which machines have a line with that value. A value
 * reaches all masters at once, so it must have passed check.h first.
 */
#pragma once

#include "tools/larder/server/machine.h"
#include "tools/larder/server/settings/edit_rule.h"

/* Returns the setting with this name, or SHARED_SETTINGS if it does not belong to the store. */
enum roster_option shared_find(const char *name);
/* Returns the edit that is in force. For `replicas`, use the record's number and not the value. */
struct edit_verdict shared_decide(const struct membership *members, enum roster_option option);
/* Returns whether the roster has yet to receive an edit of this machine. */
[[nodiscard]] bool shared_is_pending(const struct membership *members);

/* Compares this start's lines with those of the last start, and puts both the edits and the lines
 * into the record. It needs the token and the variables. Returns false after printing an error. */
[[nodiscard]] bool shared_begin(struct machine *machine);
/* Takes the edits of a start that has failed out of the record again, and saves it. `loaded` is the
 * text of the record before that start. */
void shared_undo(struct machine *machine, const struct buf *loaded);
/* Puts a command's edit into the record. `value` is NULL for `larder config unset`. */
void shared_command(struct machine *machine, enum roster_option option, const char *value,
                    uint64_t time_ms);
/* Makes the record's number of replicas and its erasure code follow the edits in force. */
void shared_follow(struct machine *machine);

/* Puts this machine's edits, and the names of its lines, into `next`, which is a copy of the
 * record's roster. */
void shared_propose(const struct membership *members, struct roster *next);
/* Notes that the roster has received what shared_propose() put into it. */
void shared_note_published(struct membership *members);
