/* Lets another command run the copy of `larder follow`, and take part in each round. */
#ifndef LARDER_TOOLS_FOLLOW_JOB_H
#define LARDER_TOOLS_FOLLOW_JOB_H

#include <stdbool.h>
#include <stddef.h>
#include <time.h>

struct buf;
struct rclone_remotes;

struct follow_round {
    time_t complete_at;      /* Unless this is 0, the target has every change up to that time. */
    size_t outside_keys;     /* The last comparison has left out this many objects in no bucket. */
    bool has_impossible_key; /* The source has an object that rclone cannot copy. */
    const char *target_seal; /* See follow_history_apply_target_seal(). */
};

struct follow_job {
    const char *command; /* Messages advise running this with --allow-deletions. */
    /* These are the arguments and options of `larder follow`. */
    char *masters, *source, *target, *stamp;
    bool once;
    unsigned allow_deletions;
    struct rclone_counts *counts;
    const struct rclone_target_list *list;
    const char *target_id;   /* See follow_history_open(). */
    const char *target_seal; /* That of the last round, if the target is unchanged since, or "". */

    /* Each function prints why if it returns false. The first precedes each comparison and each set
     * of batches, and can end the job. The second is asked every second while the target
     * changes. */
    bool (*may_begin)(void *arg);
    bool (*may_continue)(void *arg);
    /* Precedes the copying of `names`, which has one name per line, or of everything if that is
     * NULL. If `is_trusted` is false, the source may have lost something, so nothing is
     * replaced. */
    void (*before_copy)(void *arg, const struct buf *names, bool is_trusted);
    /* These enclose the changes of a comparison, which fails if either does. */
    bool (*begin_comparison)(void *arg, const struct rclone_remotes *remotes, bool is_in_doubt);
    bool (*end_comparison)(void *arg, const struct rclone_remotes *remotes, bool has_succeeded);
    /* Follows each round in which the source's history is unbroken. After a failure, the copy
     * counts as incomplete. */
    bool (*end_round)(void *arg, const struct follow_round *round);
    /* Follows a single copy that has failed, unless a signal has ended it. */
    void (*give_up)(void *arg);
    /* Follows the end of a failure of the source, and precedes a comparison. */
    void (*forget_errors)(void);
    void *arg;
};

/* Returns the exit status of `larder follow`. Afterwards, interrupt_seen() may be true. */
int follow_job_run(const struct follow_job *job);

#endif
