/*
 * Checks TARGET's files against its list, for `larder offsite check` and for a restore. Call the
 * functions in this order. A function that returns false has printed why it could not finish.
 */
#ifndef LARDER_TOOLS_OFFSITE_LIST_AUDIT_H
#define LARDER_TOOLS_OFFSITE_LIST_AUDIT_H

#include "tools/larder/offsite/list/files.h"

/* The caller sets the first two members, zeroes the rest, and frees `list`. */
struct copy_audit {
    const struct offsite_target *target;
    const char *path; /* The bucket, folder or object to check, or "" for everything. */

    struct copy_list list;
    uint64_t intact, unchecked, absent, corrupt;
};

/* Loads the list, and prints its time if it is valid. The caller then notes TARGET's files in
 * it. */
bool copy_audit_open(struct copy_audit *audit) MUST_CHECK;
/* Names the listed objects that TARGET lacks, and warns of files that are newer than the list. */
bool copy_audit_find_absent(struct copy_audit *audit) MUST_CHECK;
/* Reads the files, sets their verdicts, and names those that are corrupt. */
bool copy_audit_read(struct copy_audit *audit) MUST_CHECK;
/* Prints the numbers of the files that are not known to be intact. It names the unchecked files if
 * there are only a few. */
void copy_audit_summarize(const struct copy_audit *audit);

#endif
