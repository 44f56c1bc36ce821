/*
 * Finds the objects that only a replaced disk has. An index that was rebuilt or restored without
 * that disk does not know of them, so no comparison with the index can notice that they are gone.
 * Objects that were deleted since the disk left look the same, so the operator must decide.
 */
#ifndef LARDER_TOOLS_OLD_DISK_H
#define LARDER_TOOLS_OLD_DISK_H

#include "common/base/attr.h"
#include "common/base/status.h"

struct finding;
struct key;
struct scan;

/* `home` is the home key of the file's version (history.h). */
typedef void old_disk_report(void *arg, const struct key *home, struct finding *finding);

/* Reports each file below the local directory `dir` for which the scan has neither that version nor
 * a later change. Prints an error and fails if it cannot read everything, or if `dir` has no volume
 * apart from running ones. It changes nothing. */
enum status old_disk_compare(char *dir, const struct scan *scan, old_disk_report *report,
                             void *arg) MUST_CHECK;

#endif
