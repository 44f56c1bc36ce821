/*
 * Implements `larder disk replace`, with `larder server --setup-only --replace`. A machine that has
 * lost all its disks has forgotten the store, so it joins again instead (join.h).
 */
#include <unistd.h>

#include "tools/larder/commands/machine/disk.h"
#include "tools/larder/commands/machine/join.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/processes/child.h"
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
    struct last_keys last = {0};
    if (job_has_only_index(job, disk) && disk_survey_lacks_index(&job->survey, disk)) {
        output_error("%s still has its objects, and has lost only the index. See "
                     "larder-recovery(7), 'The index is corrupt or lost'",
                     disk->path);
        return false;
    }

    (void)job_examine_store(job, NULL);
    output_error("nothing was changed, because %s holds a working disk of the store", disk->path);
    if (!job_check_not_refilling(job, disk->path))
        return false;
    output_note("If that is already the new disk, its replacement is finished. Leave it mounted.");

    job_choose_volume(job, disk->name, &choice);
    if (choice.count)
        last = departure_count_last(&choice, job->client);
    if (!last.is_known || last.readable || last.unreadable)
        output_error("objects depend on that disk. If it is still the old disk, mount the new disk "
                     "at another path, add it with "
                     "'larder disk add', and then run 'larder disk remove %s'",
                     disk->path);
    else
        output_error(
            "the store can do without that disk if the other disks are intact, which 'larder scrub "
            "--wait' checks. If it is still the old disk, unmount it with 'umount --lazy', and "
            "keep it as it is. Then "
            "mount the new disk in its place, and run this command again");
    return false;
}

static bool check_directories(struct job *job)
{
    for (size_t i = 0; i < job->count; i++) {
        const char *path = job->paths[i];
        const struct disk *disk = disk_survey_find_disk(&job->survey, path);
        if (!disk)
            return job_refuse_unknown(job, path);
        if (!job_check_listed(job, disk))
            return false;

        enum disk_condition condition = disk_survey_condition(&job->survey, disk);
        if (condition == DISK_WORKS && !job_is_unfinished(job, "replace", path))
            return refuse_working(job, disk);
        if (condition != DISK_WORKS && condition != DISK_WIPED &&
            !new_directory_check(&job->service, &job->survey, path, job->options.allow_shared))
            return false;
    }
    return true;
}

/* Returns whether this run must still replace the disk. A disk that was never initialized is left
 * over from an interrupted run, so it is replaced even if it works. */
static bool is_replaced(const struct job *job, const struct disk *disk)
{
    return job_names(job, disk->path) &&
           (!disk->initialized || disk_survey_condition(&job->survey, disk) != DISK_WORKS);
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
    job_say_rebuild();
    return true;
}

/* Stops the service, and replaces the disks with --setup-only. That needs every disk, so the other
 * missing disks are excused with --without. */
static bool replace_disks(struct job *job)
{
    const struct membership *members = job->survey.members;
    struct child setup = {0};
    SCOPED_BUF before = BUF_INIT, banner = BUF_INIT;
    bool ok = true;
    buf_adds(&before, buf_text(&job->conf.saved));

    service_begin_setup(&job->service, &setup);
    job_unlist(job, "without");
    for (size_t i = 0; i < members->disk_count && ok; i++) {
        const struct disk *disk = &members->disks[i];
        enum disk_condition condition = disk_survey_condition(&job->survey, disk);
        if (is_replaced(job, disk)) {
            child_add(&setup, "--replace=%s", disk->path);
            job_set_unfinished(job, "replace", disk->path, true);
            if (condition == DISK_GONE)
                ok = new_directory_create(&job->service, disk->path);
        } else if (condition != DISK_WORKS &&
                   !inspection_is_listed(&job->conf.options.without, disk->path)) {
            child_add(&setup, "--without=%s", disk->path);
        }
    }

    if (ok)
        ok = job_save(job);
    if (ok)
        ok = service_stop(&job->service);
    if (!ok) {
        child_free(&setup);
        return false;
    }
    if (service_run(&job->service, &setup, NULL, &banner))
        return true;

    /* The setup has failed. Undo the edit of server.conf, unless the record has changed too. */
    uint64_t revision = members->revision;
    if (!job_reload(job) || !job_require_store(job))
        return false;
    if (job->survey.members->revision == revision)
        job_undo(job, &before);
    (void)!job_start_if_stopped(job);
    output_error("the disk was not replaced. Correct the cause above, and run the command again");
    return false;
}

bool disk_replace(struct job *job)
{
    const struct membership *members = job->survey.members;
    if (!members)
        return replace_all(job);
    if (!check_directories(job))
        return false;

    bool replaces = false, rebuilds = members->needs_rebuild;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        replaces |= is_replaced(job, disk);
        rebuilds |= is_replaced(job, disk) && job_has_only_index(job, disk) &&
                    disk_survey_lacks_index(&job->survey, disk);
    }

    if (!replaces)
        say("An earlier replacement is unfinished, and will be continued. The disk that is mounted "
            "now stays in the store.\n");
    else if (!plan(job, rebuilds))
        return false;

    if (job_end_if_dry_run(job))
        return true;

    /* An interrupted run may have replaced the disks already. */
    if (replaces && !replace_disks(job))
        return false;
    return join_refill(job);
}
