/*
 * The rule for the settings of the store: a setting follows its latest edit.
 *
 * A *line* is the value that a machine's files, command line or variables give. An *edit* is a run
 * of `larder config set` or `unset`, or a line that differs from that of the machine's last start.
 * An edit is *pending* on its machine until the roster has it, and for good in a store without a
 * roster.
 *
 * 1. A line that has not changed is no edit. Neither is a line of a start that only records them.
 * 2. Deleting a line that gives the present value restores the default, unless the store remembers
 *    the setting, the latest edit is a command, or another machine's line still gives that value.
 * 3. An edit is later than any that its machine has seen, whatever the clocks say. Otherwise the
 *    clocks decide, and the roster wins a tie, so that no edit applies twice.
 * 4. A command keeps the time at which it ran, however late or often the server reads it. It
 *    replaces its machine's pending edit of a line, because nobody knows when that was written.
 */
#pragma once

#include "common/format/roster.h"

struct edit {
    enum edit_kind kind;
    uint64_t time_ms;
    const char *value; /* NULL for the default. */
};

/* What one machine knows about one setting. */
struct edit_facts {
    struct edit stored;  /* The roster's. A value of an earlier release has the kind EDIT_NONE. */
    struct edit pending; /* This machine's. */
    bool is_remembered;  /* The setting outlasts its line. */
    bool has_other_line; /* Another machine's line gives the roster's value. */

    /* What is new. All of it may be zero. */
    const char *last_line, *line; /* The lines of the last start and of this one, or NULL. */
    bool only_records;            /* This start's lines are no edits. */
    struct edit command;          /* A request's edit, with the time of edit_rule_date(). */
    uint64_t now_ms;
};

struct edit_verdict {
    struct edit pending; /* What the machine must keep until it has next changed the roster. */
    struct edit latest;  /* The edit that is in force. */
    bool is_new;         /* `pending` is a new edit. */
    bool is_own;         /* `latest` is `pending`, and not `stored`. */
};

/* Returns the time for a new edit, on a machine that has seen one with the time `latest_ms`. */
uint64_t edit_rule_date(uint64_t now_ms, uint64_t latest_ms);
/* Applies the rule. The result's strings are those of `facts`. */
struct edit_verdict edit_rule_decide(const struct edit_facts *facts);
