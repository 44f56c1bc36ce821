/*
 * Reads a *state* of the store, which is a night with the changes lists that follow it, key by key.
 * A function that returns false or LIST_BROKE has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/changes.h"
#include "tools/larder/offsite/copy/copy.h"

struct state {
    /* These are zeroed if there is no such list. A first copy that was interrupted has no night. */
    struct catalog_entry night, last;
    /* A list was corrupt or missing, and has been named. Some keys may have outdated lines. */
    bool has_gap;

    struct list_head head; /* The night's head. */
    /* These come from the latest list that has them, and may be NULL. */
    const struct json *lineage, *buckets;

    struct list_head lineage_head, buckets_head;
    struct list_reader reader;
    struct list_record ahead; /* The night's next line, if `step` is LIST_GOT_ONE. */
    enum list_step step;
    struct changes changes;
    size_t next_change;
};

/* Fills a zeroed struct with the state after the list `number`, or after CATALOG_LATEST. Call
 * state_close() in any case. */
[[nodiscard]] bool state_open(struct state *state, struct copy *copy, uint32_t number);
/* Does the same with a result of list_finish(), which the caller may then close. */
[[nodiscard]] bool state_open_file(struct state *state, FILE *night);
void state_close(struct state *state); /* Leaves a zeroed struct. */

/* Returns whether the state ends with the list `number`, and no list before that was lost. */
static inline bool state_is_intact(const struct state *state, uint64_t number)
{
    return !state->has_gap && state->last.number == number;
}

/* Replaces `lines` with those of the next key. A key that a changes list has removed has no lines.
 * Unless `of_night` is NULL, it gets the lines that the key has in the night. */
[[nodiscard]] enum list_step state_next(struct state *state, struct key_lines *lines,
                                        struct key_lines *of_night);
/* Passes on each version in any of a newly opened state's lists, even if a later list has replaced
 * it, because --at can select each list. It stops if `visit` returns false. */
typedef bool state_visitor(void *arg, const struct key *key, struct line *line);
[[nodiscard]] bool state_visit_all(struct state *state, state_visitor *visit, void *arg);
/* Does the same for only the changes lists, and at any time. */
[[nodiscard]] bool state_visit_changes(const struct state *state, state_visitor *visit, void *arg);
/* Skips the remaining keys. */
[[nodiscard]] bool state_skip_keys(struct state *state);
/* After the last key, this returns the night's retired files. */
[[nodiscard]] enum list_step state_next_retired(struct state *state, struct file_tag *tag,
                                                uint64_t *since);
/* Returns to the first key. */
[[nodiscard]] bool state_rewind(struct state *state);
