/*
 * Replaces the lost or corrupt index of `larder server`. This is `larder rebuild` and `larder
 * restore` without --db. For the package's service, it is a job (job.h). For a stopped store that
 * --store names, it only prepares the directories, and the operator starts the store.
 *
 * Nothing records how far a run has come, because every step can be repeated, and each index that
 * is replaced stays on the disk as index.old-TIME.
 */
#pragma once

#include "common/base/options/options.h"

struct new_index_options {
    bool dry_run, yes, allow_loss, take_over;
    struct option_list forget; /* Only a rebuild has these. */
    const char *backup;        /* The file to restore, "-" for standard input, or NULL. */
};

/* clang-format off */
#define NEW_INDEX_OPTIONS(o)                                                                       \
    {"dry-run", 'n', OPTION_FLAG, &(o).dry_run, 0, 0, NULL, NULL,                                  \
     "only check, and say what would happen"},                                                     \
    {"yes", 'y', OPTION_FLAG, &(o).yes, 0, 0, NULL, NULL,                                          \
     "do not ask before the present index is set aside"},                                          \
    {"allow-loss", 0, OPTION_FLAG, &(o).allow_loss, 0, 0, NULL, NULL,                              \
     "continue without asking even if objects may be lost"},                                       \
    {"take-over", 0, OPTION_FLAG, &(o).take_over, 0, 0, NULL, NULL,                                \
     "in a store with failover, confirm that no machine has an index any more"}
/* clang-format on */

/* The summary of a rebuild ends with this if something is lost. */
#define NEW_INDEX_INCOMPLETE "The rebuild could not recover everything; see the counts above.\n"

/* What a rebuild says about objects that have lost their extended attributes. */
#define NEW_INDEX_WITHOUT_ATTRIBUTES                                                               \
    "A rebuild would lose their headers, tags and locks, and could not read encrypted or "         \
    "erasure-coded objects. Copy the disks again with 'rsync -aX', or restore a backup of the "    \
    "index"

/* Returns whether any option was given. */
[[nodiscard]] bool new_index_has_options(const struct new_index_options *options);
/* Returns the exit status. Call it from the handler of arguments_run(). */
int new_index_run(const struct new_index_options *options);
