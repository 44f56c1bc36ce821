/* Replaces volumes with requests to `larder server`; see volume_swap.h. */
#include "tools/larder/commands/machine/disks/volume_swap.h"

#include <errno.h>
#include <string.h>
#include <sys/statvfs.h>

#include "tools/larder/commands/machine/disks/disk_refusal.h"
#include "tools/larder/commands/machine/disks/refill.h"
#include "tools/larder/commands/machine/restart.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* A disk that was never initialized is left over from an interrupted run, so it is due even if it
 * works. */
bool volume_swap_is_due(const struct job *job, const struct disk *disk)
{
    return job_names(job, disk->path) &&
           (!disk->initialized || disk_survey_condition(&job->survey, disk) != DISK_WORKS);
}

bool volume_swap_has_set_aside(const struct job *job, const char *path)
{
    return job_is_unfinished(job, UNFINISHED_REPLACE, path) && disk_refusal_count_set_aside(path);
}

/* --- Refused volumes --- */

struct refused {
    const struct disk *disks[DISKS_MAX];
    size_t set_aside[DISKS_MAX]; /* How many volumes each disk had set aside when it was judged. */
    size_t count;
};

static bool check_space(const struct job *job, const char *path)
{
    struct statvfs disk;
    if (statvfs(path, &disk)) {
        output_file_error("cannot find the free space of", path, strerror(errno));
        return false;
    }

    uint64_t available = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t used = (uint64_t)(disk.f_blocks - disk.f_bfree) * disk.f_frsize;
    uint64_t needed = disk_rules_refill_space((uint64_t)disk.f_blocks * disk.f_frsize, used,
                                              job->store.status.room.values_estimate);
    if (needed <= available)
        return true;

    SCOPED_BUF sizes = {};
    progress_bytes(&sizes, needed);
    buf_adds(&sizes, " beside the old one, but only ");
    progress_bytes(&sizes, available);
    output_error(
        "nothing was changed, because a new volume in %s needs up to %s are free. Mount an "
        "empty disk in that disk's place, and run 'larder disk replace %s'. Then mount the "
        "old disk elsewhere, and run 'larder recover MOUNT'",
        path, buf_text(&sizes), path);
    return false;
}

/* Says whom the restart will interrupt. The store cannot miss a machine that has left its
 * roster. */
static void announce_restart(struct job *job)
{
    if (!job->store.roster || roster_find(job->store.roster, job->survey.members->machine))
        job_say_restart(job);
}

/* Checks that the refused volumes can be replaced, and gets the operator's consent. */
static bool plan_setting_aside(struct job *job, const struct refused *refused)
{
    if (job->store.status.restored) {
        output_error("nothing was changed, because the store's index is not up to date, and may be "
                     "wrong about those disks. Follow the advice of 'larder status' first");
        return false;
    }
    if (!job_check_other_disks(job, false) || !job_check_encryption(job))
        return false;

    /* The objects on a refused volume stay within reach, but those of its successor do not. */
    struct chosen_volume items[DISKS_MAX];
    struct volume_choice successors = {.items = items};
    for (size_t i = 0; i < refused->count; i++) {
        if (!check_space(job, refused->disks[i]->path))
            return false;
        if (disk_refusal_of(job, refused->disks[i], NULL) == REFUSED_AS_SUPERSEDED)
            job_choose_volume(job, refused->disks[i]->name, &successors);
    }
    if (successors.count) {
        say("The disk that has replaced it will be given up. To keep that disk, mount it again.\n");
        if (!job_check_loss(job, &successors))
            return false;
    }

    say("Each refused volume will be renamed to volume.old-TIME, and an empty one will be filled.\n"
        "'larder recover' will then look for objects that only the old files have. Nothing will be "
        "deleted.\n");
    announce_restart(job);
    return job_confirm(job);
}

/* Marks the job as unfinished before it renames anything, so that a repeated run continues. */
static bool rename_volumes(struct job *job, const struct refused *refused)
{
    for (size_t i = 0; i < refused->count; i++)
        job_set_unfinished(job, UNFINISHED_REPLACE, refused->disks[i]->path, true);
    if (!job_save(job) || !service_stop(&job->service))
        return false;

    /* Skip a volume that the service has set aside by itself in the meantime. */
    for (size_t i = 0; i < refused->count; i++) {
        const char *path = refused->disks[i]->path;
        if (disk_refusal_count_set_aside(path) == refused->set_aside[i] &&
            !disk_refusal_set_aside(path))
            return false;
    }
    return true;
}

bool volume_swap_set_aside(struct job *job)
{
    if (!job_lock(job) || !job_require_store(job))
        return false;
    (void)job_examine_store(job, NULL);

    const struct membership *members = job->survey.members;
    struct refused refused = {};
    SCOPED_BUF why = {};
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        bool is_left_out = inspection_is_listed(&job->conf.options.without, disk->path);
        if (is_left_out && !job_names(job, disk->path))
            continue;

        refused.set_aside[refused.count] = disk_refusal_count_set_aside(disk->path);
        enum disk_refusal refusal = disk_refusal_await(job, disk, &why);
        if (refusal == REFUSAL_UNKNOWN)
            return false;
        if (refusal == NOT_REFUSED)
            continue;

        refused.disks[refused.count++] = disk;
        job_add_path(job, disk->path);
    }
    if (!refused.count)
        return true;

    say("The store refuses the volume%s in:%s\n", refused.count == 1 ? "" : "s", buf_text(&why));
    if (!job->service.has_unit) {
        output_error(
            "only a stopped server can give up such a volume; see larder-by-hand(7), 'Refill a "
            "refused disk'");
        return false;
    }
    if (!plan_setting_aside(job, &refused))
        return false;
    if (job->options.dry_run)
        return true;

    if (!rename_volumes(job, &refused))
        return false;
    return volume_swap_apply(job);
}

/* --- The requests --- */

/* Saves the marks and server.conf, and creates the directories of the disks that are due. */
static bool prepare_disks(struct job *job)
{
    const struct membership *members = job->survey.members;
    job_unlist(job, "without");
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!volume_swap_is_due(job, disk))
            continue;

        job_set_unfinished(job, UNFINISHED_REPLACE, disk->path, true);
        bool is_gone = disk_survey_condition(&job->survey, disk) == DISK_GONE;
        if (is_gone && !new_directory_create(&job->service, disk->path))
            return false;
    }
    return job_save(job);
}

static bool create_requests(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (volume_swap_is_due(job, disk) &&
            !job_request_create(disk->path, JOB_REQUEST_REPLACE, disk->id))
            return false;
    }
    return true;
}

static void say_start(const struct job *job)
{
    say("The new disk is prepared, but the job is unfinished, so the exit status is 1.\n"
        "Within %d minutes, %s 'larder server' as usual. Then run this command again where\n"
        "the server runs, as with 'docker exec', to wait until the disk is filled.\n",
        JOB_REQUEST_MINUTES, job->service.is_active ? "restart" : "start");
}

bool volume_swap_is_any_due(const struct job *job)
{
    for (size_t i = 0; i < job->survey.members->disk_count; i++)
        if (volume_swap_is_due(job, &job->survey.members->disks[i]))
            return true;
    return false;
}

static bool restart(struct job *job)
{
    if (!job->service.has_unit)
        return restart_by_request(job);
    return service_stop(&job->service) && service_start(&job->service);
}

bool volume_swap_apply(struct job *job)
{
    job_prepare_undo(job);
    if (!prepare_disks(job))
        return false;

    bool ok = create_requests(job);
    if (ok && restart_needs_operator(job)) {
        say_start(job);
        return false;
    }

    if (ok)
        ok = restart(job);
    for (size_t i = 0; i < job->count; i++)
        job_request_withdraw(job->paths[i], JOB_REQUEST_REPLACE);

    if (!job_reload(job) || !job_require_store(job))
        return false;
    if (!volume_swap_is_any_due(job))
        return ok;

    job_undo(job);
    if (job->service.has_unit)
        (void)job_start_if_stopped(job);
    output_error("the disk was not replaced. Correct the cause above, and run the command again");
    return false;
}

static bool start(struct job *job)
{
    if (!service_start(&job->service) || !job_await_decision(job))
        return false;

    if (disk_refusal_needs_operator(job, NULL)) {
        if (!volume_swap_set_aside(job) || !service_start(&job->service))
            return false;
    }
    return job_await_disks(job);
}

/* Returns whether the job gives up a disk, and does not only set volumes aside. */
static bool has_old_disks(const struct job *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (job_is_unfinished(job, UNFINISHED_REPLACE, job->paths[i]) &&
            !volume_swap_has_set_aside(job, job->paths[i]))
            return true;
    return false;
}

static bool replaces_machine(const struct job *job)
{
    return job_is_unfinished(job, UNFINISHED_OLD_MACHINE, NULL);
}

bool volume_swap_start(struct job *job)
{
    if (start(job))
        return true;
    if (has_old_disks(job))
        job_say_keep(job, replaces_machine(job));
    return false;
}

/* --- The old machine --- */

/* Returns whether the volume's host is marked as the one that is replaced. */
static bool is_on_old_machine(const struct job *job, const struct listed_volume *volume)
{
    char host[NETWORK_HOST_SIZE];
    (void)addresses_split(volume->address, host);
    return job_is_unfinished(job, UNFINISHED_OLD_MACHINE, host);
}

/*
 * Returns whether the store's roster has this machine with its first volume. If the store has no
 * cluster, a roster that lacks the machine is not waited for.
 */
static bool is_in_roster(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const struct roster_machine *self =
        job->store.roster ? roster_find(job->store.roster, members->machine) : NULL;
    return self ? roster_has_volume(self, members->disks[0].name)
                : !roster_is_clustered(members->roster);
}

/* Gives up the offline volumes of the machine that this one replaces. The roster must have this
 * machine first, or the old machine's departure could end failover. */
static bool give_up_old_volumes(struct job *job)
{
    SCOPED_BUF responses = {};
    if (!replaces_machine(job))
        return true;

    if (!job_await(job, is_in_roster, "the other machines know this machine"))
        return false;

    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < job->store.volumes.count; i++) {
        const struct listed_volume *volume = &job->store.volumes.items[i];
        const struct member_volume *known = member_volumes_find(&members->volumes, volume->name);
        bool is_left_over = known && !addresses_is_local(members, known) &&
                            volume_offline(volume->now.state) && is_on_old_machine(job, volume);
        if (!is_left_over)
            continue;

        const char *words[] = {"remove-volume", "--lost", volume->name,
                               job->options.allow_loss ? "--allow-loss" : NULL, NULL};
        say("Giving up the old volume %s.\n", volume->name);
        if (!job_run_command(job, words, &responses))
            return false;
    }
    return true;
}

/* --- The verdict --- */

/* A run of `larder recover` for the job's disks that have volumes set aside. */
struct recovery {
    const char *disks[DISKS_MAX];
    size_t disk_count;
    bool may_erase; /* The command has run, and has said so. */
};

/* Returns whether the check is complete, even if it has found that the old files must be kept. */
static bool run_recover(const struct job *job, struct recovery *recovery)
{
    SCOPED_BUF scratch = {};
    buf_addf(&scratch, "--scratch=%s", buf_text(&job->service.state_dir));
    const char *words[DISKS_MAX + 3] = {"recover", buf_text(&scratch)};
    for (size_t i = 0; i < recovery->disk_count; i++)
        words[2 + i] = recovery->disks[i];

    int status = job_run_for_status(job, words, NULL);
    recovery->may_erase = status == EXIT_OK;
    if (status == EXIT_OK || status == EXIT_FAILED)
        return true;

    output_error(
        "the store uses the new volumes, but may lack objects that only the old ones have, "
        "because 'larder recover' did not finish. Correct the cause above, and run the "
        "same command again. If the old files cannot be read, move the directories "
        "volume.old-TIME elsewhere on their disks first");
    return false;
}

/* The recovery comes before the wait, because the refill may need files from the old volumes. */
static bool fill_disks(struct job *job, struct recovery *recovery)
{
    if (!give_up_old_volumes(job))
        return false;

    if (recovery->disk_count && !run_recover(job, recovery))
        return false;
    if (!refill_await(job))
        return false;
    return job_finish(job);
}

static void say_keep_set_aside(const struct recovery *recovery)
{
    SCOPED_BUF command = {};
    for (size_t i = 0; i < recovery->disk_count; i++)
        buf_addf(&command, strchr(recovery->disks[i], ' ') ? " \"%s\"" : " %s", recovery->disks[i]);
    say("Keep the directories volume.old-TIME. To follow the advice of the check above, or to "
        "repeat\nthat check, use 'larder recover%s'.\n",
        buf_text(&command));
}

bool volume_swap_finish(struct job *job)
{
    struct recovery recovery = {};
    for (size_t i = 0; i < job->count; i++)
        if (volume_swap_has_set_aside(job, job->paths[i]))
            recovery.disks[recovery.disk_count++] = job->paths[i];

    /* The end of the job removes the marks on which these depend. */
    bool gives_up_disks = has_old_disks(job), is_machine = replaces_machine(job);
    bool is_filled = fill_disks(job, &recovery);
    if (is_filled) {
        job_await_availability(job);
        job_say_state(job);
        refill_say_rest(job);
    }

    if (recovery.disk_count && !recovery.may_erase)
        say_keep_set_aside(&recovery);
    if (gives_up_disks)
        job_say_keep(job, is_machine);
    return is_filled;
}
