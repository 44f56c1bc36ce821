/*
 * Keeps the `since` of each file that the copy no longer needs; see prune.c. A function that
 * returns false has printed why.
 */
#pragma once

#include "tools/larder/offsite/copy/state.h"

/* Sets each file's `since` as the state has it, skipping the keys that have not been read. After a
 * gap, no file has one, because the missing list may have named any. */
[[nodiscard]] bool retirement_load(struct copy *copy, struct state *state);
/* Counts the files that have a `since`, and are not gone. */
[[nodiscard]] size_t retirement_count(const struct file_table *files);

/* Clears the `since` of the files that were retired after the night `number`. Returns how many
 * still have one. */
size_t retirement_spare_later_than(struct file_table *files, uint32_t number);
/* Clears the `since` of the files that the lists up to `last` name, back to their night. If one of
 * those cannot be read, it spares all that this list could have named. */
[[nodiscard]] bool retirement_spare_state(struct copy *copy, uint32_t last);

/* Notes that these lines' files belong to the copy, even if their names have no tag. */
void retirement_note_listed(struct file_table *files, const struct key_lines *lines);
/* Notes that the new night needs these lines' files. */
void retirement_note_needed(struct file_table *files, const struct key_lines *lines);
/* Adds the files that it does not need to the night `number`. */
[[nodiscard]] bool retirement_write(const struct file_table *files, struct list_writer *night,
                                    uint32_t number);
