/* Opens the state of TARGET that `restore` and `check` read. A function that returns false has
 * printed why. */
#pragma once

#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/readers.h"
#include "tools/larder/offsite/target.h"

/* The caller sets the members before `target`, and zeroes the rest. A text may be NULL. */
struct chosen_state {
    uint64_t at_ms;      /* The time of --at, or 0 for the latest state. */
    uint64_t until_ms;   /* If --at names a day or a minute, this is its end. */
    const char *copy_of; /* The "BUCKET[/FOLDER]" that a mirror made by hand holds. */
    const char *present; /* The ID of the store into which the state is restored. */
    bool is_dry_run;     /* Pruning need not wait, so nothing is written to TARGET. */

    /* These only concern a mirror (mirror/mirror.h). */
    const char *path; /* The state may omit the keys that do not begin with "/" and this text. */
    bool salvages, settings_only, without_settings; /* The options of `restore`. */
    bool is_for_check;                              /* See MIRROR_TO_CHECK. */

    struct offsite_target target;
    struct reader_mark mark;
    struct copy copy; /* Its file table has the state's files. */
    struct state state;
    bool is_mirror; /* The state describes a mirror, so its `night` and `last` are zeroed. */

    /* For --at, `target` and `copy` may be reopened as they were then. These are today's. */
    char copied[IDENTITY_SIZE + 1]; /* The ID of the copied store, or "". */
    bool has_last_head;
    struct list_head last_head;
};

/* Sets `at_ms` and `until_ms` from the value of --at, unless that is NULL. */
[[nodiscard]] bool chosen_state_parse_at(struct chosen_state *chosen, const char *text);

/* Opens the TARGET that the user has typed, and says which state it has chosen. Call
 * chosen_state_close() in any case. */
[[nodiscard]] bool chosen_state_open(struct chosen_state *chosen, const char *typed);
/* Reads `last_head`, which is that of the newest night of any store but `present`, whichever state
 * is chosen. */
[[nodiscard]] bool chosen_state_read_last_head(struct chosen_state *chosen);
void chosen_state_close(struct chosen_state *chosen);
