/* Decides where a new index comes from (new_index.h), and checks that this can succeed. */
#pragma once

#include "common/format/owner.h"
#include "tools/larder/commands/machine/job.h"
#include "tools/larder/commands/machine/new_index.h"

enum index_source { FROM_MACHINE, FROM_OBJECTS, FROM_BACKUP };

struct index_plan {
    const struct new_index_options *options;
    bool is_service; /* Otherwise the job has only its options and its survey. */
    int backup_fd;

    /* new_index_plan() sets the rest. */
    struct disk home;   /* The disk with the index. */
    struct owner owner; /* The owner of its volume, or zeros if that is unknown. */
    enum index_source source;
    bool takes_over;   /* This machine must become the only master of what was a cluster. */
    bool is_under_way; /* The machine is already rebuilding or fetching its index. */
    bool allows_lost_attributes; /* The operator accepts a rebuild from files without them. */
};

/* Changes nothing. If the index cannot be replaced, it prints an error and returns false. */
[[nodiscard]] bool new_index_plan(struct job *job, struct index_plan *plan);

/* These return whether --forget names a disk of this machine, or a volume of another machine. */
[[nodiscard]] bool new_index_forgets_disk(const struct index_plan *plan, const struct disk *disk);
[[nodiscard]] bool new_index_forgets_volume(const struct index_plan *plan,
                                            const struct membership *members,
                                            const struct member_volume *volume);
/* Returns whether a volume with the owner `other` may have files from a separate store. `home` owns
 * the index's disk on the machine `host`. An owner that is unknown is all zeros. */
[[nodiscard]] bool new_index_may_be_separate(const struct owner *home, const struct owner *other,
                                             const char *host);
/* Waits until this machine's master follows or leads the cluster's log. It prints an error and
 * returns false if that takes too long, or if only a corrupt index is offered. */
[[nodiscard]] bool new_index_await_fetch(struct job *job);
