/*
 * A *job* is one run of a command such as `larder init`, `disk` or `join`. These change the
 * package's service by editing server.conf, and by running `larder server --setup-only`, systemctl,
 * and other commands of larder. A job that changes no option also works without the unit, as in
 * a container (restart.h). Each job has the same stages:
 *
 * 1. It checks the directories and the store (store_steps.h), and changes nothing if a check fails.
 * 2. It says what will happen, and asks before a loss or an unexpected outage.
 * 3. It makes its changes, in such an order that the service can start after each. If it has
 *    stopped the service, it starts it again, even after a failure or a signal (signals.h).
 * 4. It waits for the store, and prints a verdict.
 *
 * From stage 3 until the verdict, a replacement or a removal is marked as *unfinished*
 * (unfinished.h). The same command then continues, although the disk already works, or is gone.
 *
 * To *give up* a disk is to remove it from the store for good, with whatever is still on it. The
 * *record* is this machine's membership record (server/disks/membership.h).
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/commands/maintenance/departure.h"
#include "tools/larder/service/disk_rules.h"
#include "tools/larder/service/disk_survey.h"
#include "tools/larder/service/server_conf.h"

struct job_options {
    bool dry_run, allow_loss, allow_shared, yes;
    bool lacks_allow_loss;   /* The command takes directories, but has no --allow-loss. */
    bool works_without_unit; /* The job changes no option of `larder server`. */
    unsigned replicas;       /* The --replicas of `larder disk remove`, or 0. */
    char *listen;            /* The --listen of `larder token`, or NULL. */
    char *store;             /* The --store that follows the command, or NULL. */
    const struct buf *token; /* The token that `larder join` has read, or NULL. */
    const void *details;     /* What only one command needs, in a struct of that command. */
};

struct job {
    struct job_options options;
    const char *by_hand; /* What to do instead if the service does not run the store. */
    char paths[DISKS_MAX][DISK_PATH_SIZE]; /* The directories on the command line. */
    size_t count;
    bool keeps_disks; /* `larder join` was given no directories, so `paths` has those that work. */

    struct service service;
    struct server_conf conf;
    struct disk_survey
        survey; /* It covers the directories in server.conf, or else in the record. */

    /* What the store's leader has last reported. */
    struct client *client;
    struct departure store;
    enum status asked; /* The result of the client's last request for `store`. */

    struct buf earlier_text, earlier_marks; /* What job_undo() puts back. */
    enum restart_effect announced;          /* What job_announce_restart() has last said. */
};

/* Builds the text for `by_hand`. */
#define BY_HAND(advice)                                                                            \
    "In a container, or for a store that you start by hand, " advice "; see larder-by-hand(7)"

/* clang-format off */
#define JOB_OPTIONS(o)                                                                             \
    {"dry-run", 'n', OPTION_FLAG, &(o).dry_run, 0, 0, NULL, NULL,                                  \
     "only check, and say what would happen"},                                                     \
    {"allow-loss", 0, OPTION_FLAG, &(o).allow_loss, 0, 0, NULL, NULL,                              \
     "continue without asking even if objects would be lost"},                                     \
    {"allow-shared", 0, OPTION_FLAG, &(o).allow_shared, 0, 0, NULL, NULL,                          \
     "accept a DIR that shares its disk with the system or with another DIR"}
#define JOB_STORE_OPTION(o)                                                                        \
    {"store", 0, OPTION_TEXT, &(o).store, 0, 0, NULL, "DIR",                                       \
     "without systemd, find the store on DIR, a disk that works (default: LARDER_STORE, "          \
     "otherwise the store that is configured in /etc/larder)"}
/* clang-format on */

/* Opens the service, surveys the machine, calls `work`, and returns the exit status. If there are
 * directories, `work` begins with the service's lock. */
int job_run(bool (*work)(struct job *job), const struct job_options *options, const char *by_hand,
            char *const *dirs, size_t count);
/* Takes the service's lock if necessary, checks server.conf and the temporary directories, and
 * reloads the job. A job without directories calls this before it checks what it will change. */
[[nodiscard]] bool job_lock(struct job *job);
/* Loads server.conf, and surveys the machine again. Pointers to disks become invalid. */
[[nodiscard]] bool job_reload(struct job *job);

/* --- Checks --- */

[[nodiscard]] bool job_require_store(const struct job *job);
/* Checks that a restart neither deletes nor refuses a directory in /tmp or /var/tmp. job_run() does
 * that if there are directories on the command line. */
[[nodiscard]] bool job_check_temporary(struct job *job);
/* Returns whether the command line has this directory. It prints nothing. */
[[nodiscard]] bool job_names(const struct job *job, const char *path);
/* Adds a directory to the job, unless the job has it already. */
void job_add_path(struct job *job, const char *path);
/* Returns whether server.conf or the record has this directory. It prints nothing. */
[[nodiscard]] bool job_knows(const struct job *job, const char *path);
/* Reports that `path` is not a disk of this machine, and returns false. */
bool job_refuse_unknown(const struct job *job, const char *path);
/* Returns whether the disk holds the store's only index. It prints nothing. */
[[nodiscard]] bool job_has_only_index(const struct job *job, const struct disk *disk);
/* Checks that server.conf has this disk of the record. */
[[nodiscard]] bool job_check_listed(const struct job *job, const struct disk *disk);
/* Checks that the service can start without the job's disks, and rebuild its index if it must. */
[[nodiscard]] bool job_check_other_disks(const struct job *job, bool rebuilds);
/* Checks that the volumes on hosts other than `host` are running, which a rebuild requires. */
[[nodiscard]] bool job_check_other_machines(const struct member_volumes *volumes, const char *host);

/* --- Consent --- */

/* Returns "service", or "server" if there is no unit. */
const char *job_name_server(const struct job *job);
/* Returns a clause that says how to replace the store's secrets on this machine. */
const char *job_advise_new_secrets(const struct job *job);
/* Unless this machine has the only master, the store must have been examined. */
enum restart_effect job_restart_effect(const struct job *job);
/* Says whom the restart will interrupt. */
void job_say_restart(struct job *job);
/* Does that too. If it may be a store that would normally continue
 * without this machine, it calls job_confirm_outage(). */
[[nodiscard]] bool job_announce_restart(struct job *job);
void job_say_rebuild(const struct job *job);
/* Asks whether to continue, if there is a terminal. Without a terminal, it returns true. */
[[nodiscard]] bool job_confirm_outage(const struct job *job);
/* Asks whether to continue, unless the options decide. Without a terminal, it refuses. */
[[nodiscard]] bool job_confirm(const struct job *job);
/* Asks whether to accept the loss that has just been described, unless the options decide. */
[[nodiscard]] bool job_accept_loss(struct job *job);
/* Returns true, after saying so, if the job ends here because of --dry-run. */
[[nodiscard]] bool job_end_if_dry_run(const struct job *job);

/* --- Changes --- */

/* Returns whether the machine has this mark (unfinished.h), or any mark of this kind if `subject`
 * is NULL. It prints nothing. */
[[nodiscard]] bool job_is_unfinished(const struct job *job, const char *kind, const char *subject);
/* These two change `job->conf`, which job_save() then writes. The first calls unfinished_set(). */
void job_set_unfinished(struct job *job, const char *kind, const char *subject, bool is_unfinished);
/* Removes the job's directories from an option. */
void job_unlist(struct job *job, const char *option);
[[nodiscard]] bool job_save(struct job *job);
/* Remembers what is saved in server.conf and in the marks, before the job changes them. */
void job_prepare_undo(struct job *job);
/* Puts that back, after a change has failed. */
void job_undo(struct job *job);
/* Saves server.conf, and restarts the service. If the service fails before it has changed its
 * disks, it is started again with the previous file. Pointers to disks may become invalid. */
[[nodiscard]] bool job_restart_or_undo(struct job *job);
