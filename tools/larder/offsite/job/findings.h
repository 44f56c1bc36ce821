/*
 * Remembers the *findings*, which are the files that a check or a restore has found corrupt, until
 * a night has examined them. They are kept on this machine, separately for each disk.
 */
#ifndef LARDER_TOOLS_OFFSITE_JOB_FINDINGS_H
#define LARDER_TOOLS_OFFSITE_JOB_FINDINGS_H

#include "tools/larder/offsite/copy/tag.h"

struct offsite_target;

/* Adds files by their file_table_tag_of(), if this machine copies their store. Returns whether it
 * has added any. */
bool findings_add(const struct offsite_target *target, const struct file_tag *tags, size_t count);
/* Appends the findings as an array of `struct file_tag`. */
void findings_read(const struct offsite_target *target, struct buf *tags);
/* Forgets the findings, unless a check has added more since `examined` was read. */
void findings_clear(const struct offsite_target *target, const struct buf *examined);

#endif
