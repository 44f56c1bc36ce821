/*
 * The *source* of a restore is the chosen state of TARGET, limited to the keys that PATH selects.
 * A function that returns false or LIST_BROKE has printed why.
 */
#pragma once

#include <pthread.h>

#include "tools/larder/offsite/chosen_state.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/restore/summary.h"

struct offsite_config;

struct source {
    const struct offsite_options *options;
    const char *typed;  /* TARGET as the user has given it. */
    struct buf path;    /* PATH as the beginning of a key. It is "/" for everything. */
    struct buf copy_of; /* What a mirror that was made by hand holds, or empty. */
    struct chosen_state chosen;
    struct summary summary;
    uint64_t held_ms;        /* The time of a held state whose objects would stay lost, or 0. */
    bool lacks_former_store; /* Such a state is of another store than the one that is restored. */
    struct buf needed_keys;  /* The plan finds those of the selected objects (needed_keys.h). */

    pthread_mutex_t lock; /* It protects `corrupt`. */
    struct buf corrupt;   /* A struct file_tag for each file that was found to be corrupt. */
};

/* Fills the struct. Returns false after a usage error. Call source_close() in any case. */
[[nodiscard]] bool source_read_options(struct source *source,
                                       const struct offsite_options *options);
[[nodiscard]] bool source_open(struct source *source, const struct offsite_config *config);
void source_close(struct source *source);

/* Returns whether PATH is this key, or a folder that contains it. */
[[nodiscard]] bool source_selects(const struct source *source, const char *key);
/* Replaces `lines` with those of the next selected key. */
[[nodiscard]] enum list_step source_next(struct source *source, struct key_lines *lines);
/* Does the same in another state. */
[[nodiscard]] enum list_step source_next_in(const struct source *source, struct state *state,
                                            struct key_lines *lines);

/* Says that PATH selects nothing, and looks for the last night in which it does. */
void source_report_nothing(struct source *source);
/* Tells this machine's job about corrupt files, and says if the state is not all that the store
 * had. Returns whether it is. */
[[nodiscard]] bool source_conclude(struct source *source);
