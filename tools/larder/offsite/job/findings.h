/*
 * Remembers the *findings*, which are the files that a check, a restore or a scrub has found
 * missing or corrupt, until a night has repaired them, or no list needs them. It also remembers
 * when a check last passed. Both are kept on this machine, separately for each disk.
 */
#pragma once

#include "tools/larder/offsite/copy/tag.h"

struct offsite_target;

/* Each of these buffers is an array of `struct file_tag`, from file_table_tag_of(). */

/* Adds files, if this machine copies their store. Returns whether it has added any. */
bool findings_add(const struct offsite_target *target, const struct buf *tags);
void findings_read(const struct offsite_target *target, struct buf *tags);
/* Replaces the findings, unless a check has added more since `examined` was read. */
void findings_replace(const struct offsite_target *target, const struct buf *examined,
                      const struct buf *remaining);

/* Records the present time, and forgets the findings, if this machine's job writes to this TARGET.
 */
void findings_note_passed_check(const struct offsite_target *target);
/* Returns that time, or 0. */
uint64_t findings_passed_check_ms(const struct offsite_target *target);
