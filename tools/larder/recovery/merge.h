/* Pairs each record of the index with the files that a scan found for the same key. */
#ifndef LARDER_TOOLS_MERGE_H
#define LARDER_TOOLS_MERGE_H

#include "common/base/attr.h"
#include "common/base/status.h"

struct info;
struct keylist;
struct scan;
struct scan_group;

/* Processes one key. `info` is NULL if the list does not have the key. If the scan does not have
 * it, `group` is empty except for the key. Both are valid only during the call, which may reorder
 * the group's files. */
typedef enum status merge_visit(void *arg, const struct info *info, struct scan_group *group);

/* Calls `visit`, in key order, for every key that is in `list` or in `scan`, and then frees `list`.
 * Stops at the first error and returns it. If the list or the scan cannot be read, an error has
 * been printed. Returns ST_NO_MEMORY if `list` is NULL. */
enum status merge_run(struct keylist *list, const struct scan *scan, merge_visit *visit,
                      void *arg) MUST_CHECK;

#endif
