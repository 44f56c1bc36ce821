/*
 * Reads and writes the list in TARGET, and examines the files that it describes. Before the job
 * replaces or deletes a listed file, it names that file in a *change file*. So the list is true
 * between comparisons, and after an interruption. A function that returns false has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_LIST_FILES_H
#define LARDER_TOOLS_OFFSITE_LIST_FILES_H

#include "tools/larder/offsite/list/list.h"
#include "tools/larder/offsite/target.h"

#define OFFSITE_LIST OFFSITE_RESERVED "/list"

/* Replaces `list` with TARGET's. It has no entries if its text is LIST_ABSENT or LIST_INVALID. */
bool list_load(struct copy_list *list, const struct offsite_target *target) MUST_CHECK;
/* Durably replaces TARGET's list, and removes the change files. `first` is for list_write().
 * `is_atomic` says that TARGET never shows a partly written file, even after a power failure. */
bool list_save(struct copy_list *list, size_t first, const struct offsite_target *target,
               bool is_atomic) MUST_CHECK;
/* Writes a change file for those lines of `names` that need one, and sets their `is_changing`. */
bool list_announce(struct copy_list *list, const struct offsite_target *target,
                   const struct buf *names) MUST_CHECK;

/* Sets `is_present` and `file_size`, for one file or for all. Unlisted files get an entry. */
void list_note_file(struct copy_list *list, const char *name, uint64_t size);
bool list_find_files(struct copy_list *list, const struct offsite_target *target) MUST_CHECK;
/* Reads the files that have `is_wanted`. A file that cannot be read is no failure. */
bool list_read_wanted(struct copy_list *list, const struct offsite_target *target) MUST_CHECK;

bool list_check_memory(const struct copy_list *list) MUST_CHECK;

#endif
