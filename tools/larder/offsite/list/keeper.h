/* Keeps TARGET's list true while the job runs. A function that returns false has printed why. */
#ifndef LARDER_TOOLS_OFFSITE_LIST_KEEPER_H
#define LARDER_TOOLS_OFFSITE_LIST_KEEPER_H

#include "tools/larder/offsite/list/files.h"

/* The caller sets the first two members, zeroes the rest, and frees `list`. */
struct list_keeper {
    const struct offsite_target *target;
    struct client *client;

    struct copy_list list;
    bool is_saved;        /* The last comparison has saved its list. */
    uint64_t began_ms;    /* When that comparison began. */
    uint64_t fingerprint; /* That of the list which it has loaded. */
    bool has_findings;    /* It has scrubbed the files of findings.h. */
    size_t scrubbed;      /* It has checked this many entries at the start of the list. */
    uint64_t scrub_at_ms; /* No comparison checks any before this loop_now_ms(). */
};

/* Returns the functions with which follow's copy consults and updates the list. */
struct rclone_target_list keeper_interface(struct list_keeper *keeper);

/* These enclose a comparison; see follow_job.h. */
bool keeper_begin(struct list_keeper *keeper, const struct rclone_remotes *remotes,
                  bool is_in_doubt) MUST_CHECK;
bool keeper_end(struct list_keeper *keeper, const struct rclone_remotes *remotes,
                bool has_succeeded) MUST_CHECK;

/* Updates the loaded list of a TARGET on a disk without the store, so that it has what linking the
 * files would erase. Its time becomes that of TARGET's last change, as far as that is known. */
bool keeper_list_as_found(struct list_keeper *keeper) MUST_CHECK;

#endif
