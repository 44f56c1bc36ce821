/*
 * Works out the value of a setting (table.h) and its origin. The servers' arguments and the report
 * for `larder config` both come from setting_resolve(). No function here does any I/O.
 *
 * 1. This start's *choice* is the first of these: the command line, the file of --config, the
 *    master's own file if the setting belongs to the store, and a variable.
 * 2. A remembered setting has the value of the record or the roster. For a setting of the
 *    store, the choice is only this machine's line, and the latest edit counts (edit_rule.h).
 * 3. A few settings have a rule of their own, such as a default that depends on the machine.
 * 4. If the recipient gets no argument, a line in its own file applies.
 */
#pragma once

#include "tools/larder/server/machine.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/table.h"

struct setting_value {
    const char *text;     /* NULL for the default. A flag is "true" or "false". */
    const char *argument; /* What the recipient gets, or NULL if it gets no argument. */
    enum setting_origin origin;
    bool is_omitted;  /* The recipient gets no argument, although there is a text. */
    bool is_own_line; /* It reads the value from its own file instead. */
    /* The option, line or variable that gives the setting, even if the store overrides it. */
    const struct given *line;
    const char *variable;
    bool is_overridden; /* A later edit has given the store another value. */
    /* An option or line that has no effect, with the reason and what to do. Otherwise NULL. */
    const struct given *ignored;
    const char *why_ignored;
};

/* Returns the value that applies to `to`, which is `setting->to` or one of its servers. TO_BOTH
 * disregards the own files. The text may point into `scratch`, which must be empty. */
struct setting_value setting_resolve(const struct machine *machine,
                                     const struct setting_spec *setting, enum recipient to,
                                     struct buf *scratch);
/* Returns whether a flag is on. */
[[nodiscard]] bool setting_is_on(const struct machine *machine, const char *name);
/* Returns this start's choice, or NULL. Variables count only from PHASE_CONFIGURE on. */
const char *setting_choice(const struct machine *machine, const char *name);
/* Returns the value that a master on this machine has or would have, or NULL for the default. */
const char *setting_shared_value(const struct machine *machine, enum roster_option option);
