/* Lets other commands run the checks of `larder verify`. */
#pragma once

#include <stdint.h>

#include "common/base/options/options.h"

struct client;
struct findings;
struct key;
struct old_disk_hooks;

struct verify_plan {
    char *master, *scratch;
    struct option_list without; /* The names of the volumes and disks to skip. */
};

struct verify_result {
    bool is_complete;
    uint64_t unreadable; /* The number of versions that cannot be read. */
    uint64_t problems;
    uint64_t unknown; /* How many of the problems are files that only an old disk has. */
    uint64_t extra;   /* How many of them are files that the index does not refer to. */
};

/* Several threads call this at once, each with its own client. */
typedef void verify_visit(void *arg, struct client *client, const struct key *home,
                          const struct findings *findings);

/* Works like `larder verify` without options. */
struct verify_result verify_listed(const struct verify_plan *plan);

/* Works like --missing-files, but calls `visit` for each unreadable version instead of printing. */
struct verify_result verify_unreadable(const struct verify_plan *plan, verify_visit *visit,
                                       void *arg);

/* Works like --old-disk. If the hooks take the unknown files, it reads no replica, and reports no
 * problem. */
struct verify_result verify_old_disks(const struct verify_plan *plan, char *const *dirs, int count,
                                      const struct old_disk_hooks *hooks);
