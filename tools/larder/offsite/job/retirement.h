/*
 * Keeps the `since` of each file that the copy no longer needs; see prune.c. A function that
 * returns false has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_JOB_RETIREMENT_H
#define LARDER_TOOLS_OFFSITE_JOB_RETIREMENT_H

#include "tools/larder/offsite/copy/state.h"

/* Sets each file's `since` as the state has it, skipping the keys that have not been read. After a
 * gap, no file has one, because the missing list may have named any. */
bool retirement_load(struct file_table *files, struct state *state) MUST_CHECK;
/* Clears the `since` of each file that any of a newly opened state's lists names. */
bool retirement_cancel_all(struct file_table *files, struct state *state) MUST_CHECK;

/* Notes that these lines' files belong to the copy, even if their names have no tag. */
void retirement_note_listed(struct file_table *files, const struct key_lines *lines);
/* Notes that the new night needs these lines' files. */
void retirement_note_needed(struct file_table *files, const struct key_lines *lines);
/* Adds the files that it does not need to the night `number`. */
bool retirement_write(const struct file_table *files, struct list_writer *night,
                      uint32_t number) MUST_CHECK;

#endif
