/* Pairs the records of the index with the files that a scan found for the same version. */
#pragma once

#include "common/base/status.h"
#include "tools/larder/recovery/history.h"

struct client;
struct scan;
struct scan_group;

/* Processes one version, whose home key (history.h) is that of `group`. If the scan does not have
 * the version, `group` is empty except for the key. The arguments are valid only during the call,
 * which may reorder the group's files. */
typedef enum status merge_visit(void *arg, struct version_records records,
                                struct scan_group *group);

/* Calls `visit`, in the order of the scan, for every version that is in the index or in `scan`. If
 * `restored` is set, it reads only the master's own index, and includes the records that have only
 * work for the janitor. Stops at the first error and returns it. If the index or the scan cannot be
 * read, an error has been printed. A version whose label the index has lost is added to the
 * suspects of `scan`. */
[[nodiscard]] enum status merge_run(struct client *client, bool restored, struct scan *scan,
                                    merge_visit *visit, void *arg);
