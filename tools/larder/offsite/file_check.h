/*
 * Compares TARGET's files with the lines that name them, and prints each fault. It examines each
 * file only once, and skips a file whose `is_checked` is set. Unless it says otherwise, a function
 * that returns false could not finish, and has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/file_batch.h"

/* The caller sets the first two members, may set the batch's progress, and zeroes the rest. */
struct file_check {
    struct copy *copy;
    bool is_mirror;

    struct file_batch batch;
    struct buf expected; /* The text of the line of each file in the batch. */
    uint64_t earlier_ms; /* While an earlier state is examined, this is the time of its night. */

    struct buf bad_tags; /* A struct file_tag for each missing or corrupt file. */
    uint64_t intact, unchecked, absent, corrupt, without_headers, broken_states;
};

/* Examines the files of a newly opened state. */
[[nodiscard]] bool file_check_state(struct file_check *check, struct state *state);

/* Says whether to examine a night with its changes lists. Those end with the number `last`, and the
 * next night that TARGET still has is `next`. */
typedef bool file_check_chooser(void *arg, uint32_t last, uint32_t next);
/* Examines the files of all states before the latest, newest first. `chooses` may be NULL. */
[[nodiscard]] bool file_check_earlier_states(struct file_check *check, file_check_chooser *chooses,
                                             void *arg);

/* Prints the numbers of the faults. Returns whether there was none. */
bool file_check_summarize(const struct file_check *check);
void file_check_free(struct file_check *check);
