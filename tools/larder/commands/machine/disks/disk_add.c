/* Implements `larder disk add`. A start of the service adds any empty directory in server.conf. */
#include <errno.h>

#include "tools/larder/commands/machine/disks/disk.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/output.h"

static bool check_none_missing(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const char *path = members->disks[i].path;
        if (!members->disks[i].initialized ||
            disk_survey_condition(&job->survey, &members->disks[i]) == DISK_WORKS)
            continue;

        if (!job_check_listed(job, &members->disks[i]))
            return false;
        output_error("cannot add a disk, because the disk of %s is missing or has failed. Mount "
                     "that disk again, or mount the new disk in its place and run 'larder disk "
                     "replace %s', or run 'larder disk remove %s'",
                     path, path, path);
        return false;
    }
    return true;
}

static bool check_port(const struct job *job, unsigned port)
{
    int error = network_check_port(job->survey.members->host, port);
    if (error == EADDRINUSE)
        output_error("the new disk needs port %u, but another program is using it. Stop that "
                     "program first",
                     port);
    return error != EADDRINUSE;
}

/* Returns whether the job's directory `i` is not a disk in the membership record yet. */
static bool is_new(const struct job *job, size_t i)
{
    return !disk_survey_find_disk(&job->survey, job->paths[i]);
}

/* Checks the new directories, adds them to the text of server.conf, and says what will happen.
 * `*added` must be 0, and counts the new directories. */
static bool plan(struct job *job, unsigned *added)
{
    unsigned first_port = job->conf.options.volume_port + job->survey.members->next_slot;

    /* The service refuses a directory that an earlier removal has left in the option `forget`. */
    job_unlist(job, "forget");

    for (size_t i = 0; i < job->count; i++) {
        const char *path = job->paths[i];
        if (!is_new(job, i) && job_is_unfinished(job, UNFINISHED_REMOVE, path)) {
            output_error("%s is being removed. Run 'larder disk remove %s' to finish that first",
                         path, path);
            return false;
        }
        if (!is_new(job, i))
            continue;

        if (!disk_survey_find_dir(&job->survey, path))
            conf_edit_add(&job->conf.text, "dir", path);
        job_set_unfinished(job, UNFINISHED_REMOVE, path, false);

        if (!new_directory_check(&job->service, &job->survey, path, job->options.allow_shared) ||
            !disk_survey_add(&job->survey, path))
            return false;

        unsigned port = first_port + *added;
        (*added)++;
        if (!check_port(job, port))
            return false;
    }

    if (*added && !job_check_encryption(job))
        return false;

    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < job->count; i++)
        if (is_new(job, i))
            say("%s will be added. In a firewall, open its port, %u.\n", job->paths[i],
                first_port++);
        else
            say("%s is already a disk of the store.\n", job->paths[i]);
    if (!*added)
        return true;

    bool adds_replica = !members->fixed_replicas && members->replicas < AUTOMATIC_REPLICAS_MAX;
    if (adds_replica)
        say("The store keeps one replica per disk, up to three, so its first three disks add no "
            "capacity.\n");
    if (adds_replica && role_of(members) == ROLE_VOLUMES)
        say("The master will restart for that, which briefly interrupts the whole store.\n");

    job_examine_others(job);
    return job_announce_restart(job);
}

static bool apply(struct job *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (is_new(job, i) && !new_directory_create(&job->service, job->paths[i]))
            return false;
    return job_restart_or_undo(job);
}

static bool check_none_draining(const struct job *job)
{
    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        const struct listed_volume *entry =
            disk ? volume_list_by_name(&job->store.volumes, disk->name) : NULL;
        if (!entry || entry->now.state != VOLUME_DRAINING)
            continue;

        output_error("%s receives no objects, because it is being drained. To keep the disk, run "
                     "'larder drain --stop %s'. To finish its removal, run 'larder disk remove %s'",
                     disk->path, entry->address, disk->path);
        return false;
    }
    return true;
}

bool disk_add(struct job *job)
{
    unsigned added = 0;
    if (!job_require_store(job) || !check_none_missing(job) || !plan(job, &added))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    bool has_started = added ? apply(job) : service_start(&job->service);
    if (!has_started)
        return false;

    if (!job_await_disks(job) || !check_none_draining(job) || !job_await_failover(job))
        return false;

    job_say_state(job);
    return true;
}
