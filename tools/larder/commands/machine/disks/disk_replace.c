/*
 * Implements `larder disk replace`, with the steps of volume_swap.h. A machine that has
 * lost all its disks has forgotten the store, so it joins again instead (join.h).
 */
#include <unistd.h>

#include "tools/larder/commands/machine/disks/disk.h"
#include "tools/larder/commands/machine/disks/disk_refusal.h"
#include "tools/larder/commands/machine/disks/volume_swap.h"
#include "tools/larder/commands/machine/joining/join.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/output.h"

/*
 * Handles a machine on which no directory has a record. If the state file shows that it has had a
 * store, it joins that store again. Otherwise job_require_store() reports that there is no store.
 */
static bool replace_all(struct job *job)
{
    if (access(SERVICE_STATE_FILE, F_OK))
        return job_require_store(job);

    for (size_t i = 0; i < job->count; i++)
        if (!disk_survey_find_dir(&job->survey, job->paths[i]))
            return job_refuse_unknown(job, job->paths[i]);
    for (size_t i = 0; i < job->survey.count; i++)
        if (!job_names(job, job->survey.dirs[i].path)) {
            output_error("the disk of %s is missing or has failed too. Mount that disk. If it is "
                         "lost, add its directory to this command, or use 'larder join' with the "
                         "directories that you have",
                         job->survey.dirs[i].path);
            return false;
        }

    return join_again(job);
}

/* Explains why a working disk is not replaced, and whether the store could do without it. It always
 * returns false. */
static bool refuse_working(struct job *job, const struct disk *disk)
{
    struct chosen_volume items[DISKS_MAX];
    struct volume_choice choice = {.items = items};
    struct last_keys last = {};

    output_error("nothing was changed, because %s holds a working disk of the store", disk->path);
    (void)job_say_set_aside(disk->path);
    if (!job_check_not_refilling(job, disk->path))
        return false;
    output_note("If that is already the new disk, its replacement is finished. Leave it mounted.");

    job_choose_volume(job, disk->name, &choice);
    if (choice.count)
        last = departure_count_last(&choice, job->client);
    if (!last.is_known || last.readable || last.unreadable)
        output_error("objects depend on that disk. If it is still the old disk, mount the new disk "
                     "at another path, add it with "
                     "'larder disk add', and then run 'larder disk remove %s'%s",
                     disk->path,
                     job->service.has_unit
                         ? ""
                         : ". Without systemd, see larder-by-hand(7), 'The jobs', for those two");
    else
        output_error(
            "the store can do without that disk if the other disks are intact, which 'larder scrub "
            "--wait' checks. If it is still the old disk, unmount it with 'umount --lazy', and "
            "keep it as it is. Then "
            "mount the new disk in its place, and run this command again");
    return false;
}

/* Checks that the store refuses the volume of a working disk. It may reload the job. */
static bool check_refused(struct job *job, const char *path)
{
    const struct disk *disk = disk_survey_find_disk(&job->survey, path);
    if (job_has_only_index(job, disk) && disk_survey_lacks_index(&job->survey, disk)) {
        output_error("%s still has its objects, and has lost only the index. Run 'larder rebuild', "
                     "or see larder-recovery(7), 'The index is corrupt or lost'",
                     path);
        return false;
    }

    /* The store says why it lacks a volume only while that volume's server runs. */
    bool is_unlisted =
        job_examine_store(job, NULL) && !volume_list_by_name(&job->store.volumes, disk->name);
    if (is_unlisted && !job->service.is_active) {
        if (!job_start_if_stopped(job))
            return false;
        (void)job_examine_store(job, NULL);
    }

    disk = disk_survey_find_disk(&job->survey, path);
    if (!disk)
        return job_refuse_unknown(job, path);
    if (!job->store.volumes.count) {
        output_error("nothing was changed, because %s is readable, and the store has not said "
                     "whether it still uses that disk. Start the %s if it is stopped, and see "
                     "'larder status'",
                     path, job_name_server(job));
        return false;
    }

    enum disk_refusal refusal = disk_refusal_await(job, disk, NULL);
    if (refusal == NOT_REFUSED)
        return refuse_working(job, disk);
    return refusal != REFUSAL_UNKNOWN;
}

/* The service loses its line `without`, but a job cannot change any other server's options. */
static bool check_not_left_out(const struct job *job, const char *path)
{
    bool is_left_out = !job->service.has_unit && job->service.is_active &&
                       inspection_is_listed(&job->conf.options.without, path);
    if (is_left_out)
        output_error("'larder server' would ignore the new disk, because --without names %s. Start "
                     "it without that option, and run this command again",
                     path);
    return !is_left_out;
}

static bool check_directories(struct job *job, bool *has_refused)
{
    for (size_t i = 0; i < job->count; i++) {
        const char *path = job->paths[i];
        const struct disk *disk = disk_survey_find_disk(&job->survey, path);
        if (!disk)
            return job_refuse_unknown(job, path);
        if (!job_check_listed(job, disk) || !check_not_left_out(job, path))
            return false;

        enum disk_condition condition = disk_survey_condition(&job->survey, disk);
        if (condition == DISK_WORKS && !job_is_unfinished(job, UNFINISHED_REPLACE, path)) {
            if (!check_refused(job, path))
                return false;
            *has_refused = true;
        }
        if (condition != DISK_WORKS && condition != DISK_WIPED &&
            !new_directory_check(&job->service, &job->survey, path, job->options.allow_shared))
            return false;
    }
    return true;
}

static bool plan(struct job *job, bool rebuilds)
{
    if (!job_check_other_disks(job, rebuilds) || !job_start_if_stopped(job))
        return false;

    (void)job_examine_store(job, NULL);
    if (!job_check_encryption(job) || !job_check_lost_disks(job))
        return false;

    for (size_t i = 0; i < job->count; i++)
        say("The old disk of %s will be given up, and the new disk will be filled.\n",
            job->paths[i]);

    if (!rebuilds)
        return job_announce_restart(job);
    job_say_rebuild(job);
    return true;
}

/* Adds the disks that an interrupted run has added to its job, because the store refused them
 * too. */
static void add_unfinished_disks(struct job *job)
{
    for (size_t i = 0; i < job->survey.count; i++)
        if (!job->survey.dirs[i].error && volume_swap_has_set_aside(job, job->survey.dirs[i].path))
            job_add_path(job, job->survey.dirs[i].path);
}

/* Replaces the disks that do not work. Returns true without a change if it is a dry run. */
static bool replace_lost_disks(struct job *job)
{
    const struct membership *members = job->survey.members;
    bool needs_plan = false, rebuilds = members->needs_rebuild;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!volume_swap_is_due(job, disk))
            continue;

        /* If the volume was only renamed, nothing is lost, and the operator has agreed already. */
        needs_plan |= !volume_swap_has_set_aside(job, disk->path);
        rebuilds |= job_has_only_index(job, disk) && disk_survey_lacks_index(&job->survey, disk);
    }

    if ((needs_plan || rebuilds) && !plan(job, rebuilds))
        return false;
    if (job->options.dry_run)
        return true;
    return volume_swap_apply(job);
}

bool disk_replace(struct job *job)
{
    if (!job->survey.members)
        return replace_all(job);

    bool has_refused = false;
    add_unfinished_disks(job);
    if (!check_directories(job, &has_refused))
        return false;

    bool ok = true;
    if (volume_swap_is_any_due(job))
        ok = replace_lost_disks(job);
    else if (has_refused)
        ok = volume_swap_set_aside(job);
    else
        say("An earlier replacement is unfinished, and will be continued. The disk that is mounted "
            "now stays in the store.\n");
    if (!ok)
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (!volume_swap_start(job))
        return false;
    return volume_swap_finish(job);
}
