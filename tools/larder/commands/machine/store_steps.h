/*
 * The steps in which a job (job.h) asks the store, or waits for it.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/machine/job.h"

/* --- Before a change --- */

/* Starts a stopped service if it can run, except in a dry run, so that the store sees this
 * machine's remaining disks. It reloads the job, and returns false only if that fails. */
[[nodiscard]] bool job_start_if_stopped(struct job *job);
/* Loads the CA and the cluster secret that the data directory `dir` names, for requests to the
 * store's machines. */
[[nodiscard]] bool job_connect_to_machines(const struct job *job, const char *dir);
/* Fetches the store's state after a new check of its volumes. If `masters` is NULL, this machine's
 * disks name the masters. Returns false if the store has not responded, for which it prints no
 * error, or if a disk could not be tested. */
bool job_examine_store(struct job *job, const char *masters);
/* Fetches the store's state without a new check. It prints nothing. */
void job_refresh_store(struct job *job);
/* Examines the store if job_restart_effect() needs to know about the other machines. */
void job_examine_others(struct job *job);
/* Adds the named volume to `choice`, which has space for DISKS_MAX, if the store lists it. */
void job_choose_volume(const struct job *job, const char *name, struct volume_choice *choice);
/* Counts the objects that depend on these volumes, and calls job_accept_loss() if there may be
 * any. */
[[nodiscard]] bool job_check_loss(struct job *job, const struct volume_choice *choice);
/* Does that for those of the job's disks that do not work, even if they held the only index. */
[[nodiscard]] bool job_check_lost_disks(struct job *job);
/* Checks that the store is not being refilled, so that the working disk `path` may leave. */
[[nodiscard]] bool job_check_not_refilling(const struct job *job, const char *path);
/* Checks that server.conf declares encrypted disks, if the store demands that of new disks. Unless
 * the store has been examined, this relies on the machine's record. */
[[nodiscard]] bool job_check_encryption(const struct job *job);

/* --- After a change --- */

/* Runs `larder WORD...` for the store, which prints its own errors. `words` ends with NULL. */
[[nodiscard]] bool job_run_command(const struct job *job, const char *const *words,
                                   struct buf *output);
/* Works like that, but returns the exit status, or EXIT_TROUBLE if the command has not exited. */
[[nodiscard]] int job_run_for_status(const struct job *job, const char *const *words,
                                     struct buf *output);
/* Waits for up to two minutes until `has_happened` returns true. `what` follows "until". If
 * that takes long, it says what the store reports, or why the store cannot be asked. */
[[nodiscard]] bool job_await(struct job *job, bool (*has_happened)(const struct job *job),
                             const char *what);
/* Releases the service's lock, reloads the job, and waits until the store has either refused one of
 * the job's disks, or uses this machine's working disks and none that the machine has given up. */
[[nodiscard]] bool job_await_decision(struct job *job);
/* Does that, and fails after a refusal. */
[[nodiscard]] bool job_await_disks(struct job *job);
/* Waits until the store has failover, if it has the machines for that. */
[[nodiscard]] bool job_await_failover(struct job *job);
/* Waits until every object has its replicas. */
[[nodiscard]] bool job_await_repair(struct job *job);
/* Does that if the store needs more replicas to stay available. The verdict shows any failure. */
void job_await_availability(struct job *job);
/* Waits for failover, and then removes the marks of the unfinished job. */
[[nodiscard]] bool job_finish(struct job *job);

/* Says which volume each of the job's directories is, and whether the store has failover. */
void job_say_state(const struct job *job);
/* Returns true, after saying how to check them, if the directory has volumes that were set
 * aside. */
bool job_say_set_aside(const char *path);
/* Says that the disks that were given up must be kept, how to check them, and whether they have the
 * secrets. `is_machine` says that the whole machine may have been replaced. */
void job_say_keep(const struct job *job, bool is_machine);
