/*
 * Implements `larder disk remove`, with `larder drain` and the option --forget.
 *
 * The service starts only if server.conf and the membership record have the same disks, and no
 * single write changes both. One edit therefore moves the directory from `dir` to `forget`. The
 * service starts with that file both before and after it has forgotten the disk.
 */
#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "tools/larder/commands/machine/config_set.h"
#include "tools/larder/commands/machine/config_store.h"
#include "tools/larder/commands/machine/disks/disk.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/signals.h"
#include "tools/larder/terminal/output.h"

/* What the checks have found. The arrays have an entry for each of the job's directories. */
struct removal {
    char drained[DISKS_MAX][VOLUME_NAME_MAX + 1]; /* The volume to drain, or "". */
    bool has_log[DISKS_MAX];                      /* The disk has the access log. */
    bool drains;                                  /* At least one volume must be drained. */
    bool has_moved_all;                           /* See has_moved_all(). */
};

/* --- Checks --- */

/* Returns whether the service must move or rebuild the index at its next start. */
static bool needs_new_index(const struct job *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (job_has_only_index(job, disk_survey_find_disk(&job->survey, job->paths[i])))
            return true;
    return job->survey.members->needs_rebuild;
}

/*
 * Returns whether the store's only index is intact on a disk that leaves, so that the service can
 * move the index instead of rebuilding it.
 */
static bool moves_index(const struct job *job)
{
    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        if (job_has_only_index(job, disk))
            return !job->survey.members->needs_rebuild &&
                   disk_survey_condition(&job->survey, disk) == DISK_WORKS &&
                   !disk_survey_lacks_index(&job->survey, disk);
    }
    return false;
}

static bool check_directories(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < job->count; i++) {
        const struct surveyed *dir = disk_survey_find_dir(&job->survey, job->paths[i]);
        if (!job_knows(job, job->paths[i]))
            return job_refuse_unknown(job, job->paths[i]);
        if (dir && dir->error == ETIMEDOUT) {
            output_error("%s does not respond, and could block the service's start. Unmount it "
                         "with 'umount --lazy', and run this command again",
                         dir->path);
            return false;
        }
    }

    /* At least one working disk must stay. */
    for (size_t i = 0; i < members->disk_count; i++)
        if (!job_names(job, members->disks[i].path) &&
            disk_survey_condition(&job->survey, &members->disks[i]) == DISK_WORKS)
            return job_check_other_disks(job, needs_new_index(job));
    output_error("this machine would have no working disk left. Add another disk first, with "
                 "'larder disk add'. To take the machine out of a larger store, run 'larder retire "
                 "%s'",
                 members->host);
    return false;
}

/* Finds the volumes to drain. A disk that still has its files is given up only after a drain, or if
 * the store has dropped it. */
static bool check_drains(struct job *job, struct removal *removal)
{
    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        enum disk_condition condition =
            disk ? disk_survey_condition(&job->survey, disk) : DISK_GONE;
        if (condition == DISK_GONE || condition == DISK_WIPED)
            continue;

        const struct chosen_volume volume = {
            .entry = volume_list_by_name(&job->store.volumes, disk->name)};
        if (condition == DISK_READ_ONLY || (volume.entry && !departure_is_running(&volume))) {
            output_error("cannot drain %s, because it is read-only, or its volume is not up; see "
                         "'larder status'. To give the disk up as failed, unmount it with 'umount "
                         "--lazy', and run this command again",
                         disk->path);
            return false;
        }

        /*
         * A removal that has begun may continue even while the store is being refilled. If the
         * store has responded and does not list the volume, it has dropped that volume already.
         */
        bool has_begun = volume.entry ? volume.entry->now.state == VOLUME_DRAINING
                                      : job->store.volumes.count > 0;
        if (!has_begun && !job_check_not_refilling(job, disk->path))
            return false;

        removal->has_log[i] = files_exist_at_path(disk, "access-log");
        removal->drains |= volume.entry != NULL;
        if (volume.entry)
            (void)snprintf(removal->drained[i], sizeof removal->drained[i], "%s", disk->name);
    }
    return true;
}

/*
 * Checks that enough volumes would remain for the replicas and for the erasure code. It also sets
 * `job->store.replicas` to the number that will apply after the removal.
 */
static bool check_remaining(struct job *job)
{
    const struct membership *members = job->survey.members;
    struct chosen_volume items[DISKS_MAX];
    struct volume_choice choice = {.items = items};
    unsigned replicas = job->options.replicas ? job->options.replicas : members->replicas;

    /* Count the volumes that would remain. */
    size_t remaining = 0;
    for (size_t i = 0; i < members->volumes.count; i++)
        remaining += !members->volumes.items[i].lost && !members->volumes.items[i].removed;
    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        const struct member_volume *volume =
            disk ? member_volumes_find(&members->volumes, disk->name) : NULL;
        remaining -= volume && !volume->lost && !volume->removed;
        if (disk)
            job_choose_volume(job, disk->name, &choice);
    }

    job->store.replicas = replicas;
    struct code code;
    bool is_coded = code_parse(members->erasure, strlen(members->erasure), &code);

    /*
     * The last branch uses the store's own list of volumes. The others rely on the record, so they
     * also work if the store has not responded.
     */
    if (role_of(members) == ROLE_VOLUMES && (job->options.replicas || remaining < replicas))
        output_error("%zu disks would remain for %u replicas, and only a machine with a master can "
                     "change the number of replicas. Add a disk first, or set 'replicas' in the "
                     "server.conf of that machine, and restart its service",
                     remaining, members->replicas);
    else if (remaining < replicas)
        output_error("keeping %u replicas requires %u disks, but only %zu would remain. Replace "
                     "the disk instead or, if it still works, add another first. To keep fewer "
                     "replicas, add '--replicas %zu'",
                     replicas, replicas, remaining, remaining);
    else if (is_coded && !job->store.volumes.count && remaining < code_fragments(code))
        output_error("the erasure code %s requires %u disks, but only %zu would remain. Replace "
                     "the disk instead",
                     members->erasure, code_fragments(code), remaining);
    else
        return !choice.count || !departure_lacks_volumes(&job->store, &choice);
    return false;
}

/* Checks that the other disks have space for the objects. The check does not apply if fewer
 * replicas will free space, or to a drain that has begun, which is the operator's decision. */
static bool check_space(const struct job *job, const struct removal *removal)
{
    uint64_t needed = 0, available = 0;
    for (size_t i = 0; i < job->store.volumes.count; i++) {
        const struct listed_volume *volume = &job->store.volumes.items[i];
        /* The disk may hold other files too, but has at most one replica of each object. */
        uint64_t most = job->store.status.room.values_estimate;

        bool leaves = false;
        for (size_t n = 0; n < job->count; n++)
            leaves |= strcmp(removal->drained[n], volume->name) == 0;
        if (leaves && volume_staying(volume->now.state))
            needed += volume->now.used < most ? volume->now.used : most;
        else if (volume_writable(volume->now.state))
            available += volume->now.usable;
    }

    bool lowers_replicas =
        job->options.replicas && job->options.replicas < job->store.status.replicas;
    if (needed <= available || lowers_replicas)
        return true;

    SCOPED_BUF sizes = {};
    progress_bytes(&sizes, needed);
    buf_adds(&sizes, " must move, but the other disks have only ");
    progress_bytes(&sizes, available);
    output_error("up to %s free. Add a disk first, or delete objects. To try nevertheless, run "
                 "'larder drain --wait DIR' before this command",
                 buf_text(&sizes));
    return false;
}

static bool plan(struct job *job, struct removal *removal)
{
    (void)job_examine_store(job, NULL);
    if (!check_drains(job, removal) || !check_remaining(job) || !check_space(job, removal) ||
        !job_check_lost_disks(job))
        return false;

    say("This machine is %s.\n", job->service.host_name);
    if (job->options.replicas)
        say("The store will keep %u replica%s of each object from now on.\n", job->options.replicas,
            job->options.replicas == 1 ? "" : "s");
    for (size_t i = 0; i < job->count; i++)
        say(removal->drained[i][0]
                ? "The objects on %s will move to the other disks, and the disk will be given up.\n"
                : "%s is not in use, so it will be given up without a drain.\n",
            job->paths[i]);

    if (!needs_new_index(job))
        return job_announce_restart(job);
    if (moves_index(job))
        say("The store will then be unavailable while it moves its index to another disk.\n");
    else
        job_say_rebuild(job);
    /* Either can take long, which nobody expects while the store works. */
    if (removal->drains)
        return job_confirm_outage(job);
    return true;
}

/* --- Changes --- */

/* Asks the service to keep the number of replicas in --replicas, as `larder config set` does. */
static bool request_replicas(const struct job *job)
{
    char name[] = "replicas", number[16];
    struct new_settings settings = {};
    struct settings_report report;
    (void)snprintf(number, sizeof number, "%u", job->options.replicas);
    config_set_open_report(job, &report);
    if (!report.rows)
        output_error("cannot apply --replicas, because the service has not reported its settings. "
                     "Restart it, and run the command again");

    bool ok = report.rows && new_settings_parse(&settings, (char *[]){name, number}, 2) &&
              new_settings_check(&settings) && config_store_check(&report, &settings);
    if (ok)
        ok = config_store_request(&report, &settings);

    new_settings_free(&settings);
    settings_report_close(&report);
    return ok;
}

static bool has_new_replicas(const struct job *job)
{
    return job->store.status.replicas == job->options.replicas;
}

static bool run_drains(const struct job *job, const struct removal *removal, const char *option)
{
    SCOPED_BUF advice = {}; /* This is discarded, because it is about a removal by hand. */
    bool ok = true;
    for (size_t i = 0; i < job->count && ok; i++)
        if (removal->drained[i][0])
            ok = job_run_command(job, (const char *[]){"drain", option, removal->drained[i], NULL},
                                 &advice);
    return ok;
}

/* Returns whether the drain has left nothing that the store may need. A drain moves neither what is
 * left of a lost object, nor a file that the index does not list, which may be an only copy. */
static bool has_moved_all(const struct job *job, const struct removal *removal)
{
    SCOPED_BUF losses = {}, findings = {};
    if (!job_run_command(job, (const char *[]){"lost", NULL}, &losses) || losses.len)
        return false;

    /* A disk that has just been emptied has the space for the scratch database. */
    size_t emptied = 0;
    while (!removal->drained[emptied][0])
        emptied++;

    output_note("Checking that the index lists every file.");
    const char *const verify[] = {"verify", "--scratch", job->paths[emptied], NULL};
    return job_run_command(job, verify, &findings);
}

/* Applies --replicas, and moves the objects off the disks. All drains begin first, so that no
 * object moves to another of the disks. They may take days, so the service's lock is released. */
static bool move_objects(struct job *job, const struct removal *removal)
{
    if (job->options.replicas && job->options.replicas != job->store.status.replicas) {
        if (!request_replicas(job) ||
            !job_await(job, has_new_replicas, "the store keeps the new number of replicas"))
            return false;
    }

    service_unlock(&job->service);
    output_note("Moving the objects. The store continues if you press Ctrl-C.");
    if (!run_drains(job, removal, "--no-wait"))
        return false;
    return run_drains(job, removal, "--wait");
}

/* Drains the disks, takes the service's lock again, and repeats the checks. */
static bool drain(struct job *job, struct removal *removal)
{
    if (!move_objects(job, removal)) {
        output_error("the disk was not removed, and must stay. Correct the cause above, and run "
                     "the same command again");
        return false;
    }

    removal->has_moved_all = has_moved_all(job, removal);

    if (!service_lock(&job->service) || !server_conf_check(&job->service))
        return false;
    if (!job_reload(job) || !job_require_store(job) || !check_directories(job))
        return false;

    /* Another machine may have failed during the drain. Announce the restart again if it would now
     * interrupt more than the operator was told. A larger `restart_effect` is worse. */
    enum restart_effect announced = job->announced;
    job_examine_others(job);
    if (needs_new_index(job) || job_restart_effect(job) <= announced)
        return true;
    return job_announce_restart(job);
}

/* Says how to undo --replicas. If an earlier run has set the number, the old one is unknown. */
static void add_replicas_advice(const struct job *job, struct buf *advice)
{
    const struct membership *members = job->survey.members;
    buf_adds(advice, "That does not undo --replicas. To do so, run 'larder config set replicas ");
    if (!members->fixed_replicas)
        buf_adds(advice, "auto'.\n");
    else if (members->replicas != job->options.replicas)
        buf_addf(advice, "%u'.\n", members->replicas);
    else
        buf_adds(advice, "N' with the earlier number, or with 'auto'.\n");
}

/* An interrupted job leaves its drains running, so its last message says how to stop them. */
static bool drain_with_advice(struct job *job, struct removal *removal)
{
    SCOPED_BUF advice = {};
    for (size_t i = 0; i < job->count; i++)
        if (removal->drained[i][0])
            buf_addf(&advice, "To keep %s instead, run 'larder drain --stop %s'.\n", job->paths[i],
                     removal->drained[i]);
    if (job->options.replicas)
        add_replicas_advice(job, &advice);

    signals_set_advice(buf_text(&advice));
    bool ok = drain(job, removal);
    signals_set_advice("");
    return ok;
}

/* Moves the directories to the option `forget`, and restarts the service, which gives them up. */
static bool forget(struct job *job)
{
    const struct membership *members = job->survey.members;
    bool has_replicas = members->fixed_replicas && members->replicas == job->options.replicas;
    if (job->options.replicas && !has_replicas && !request_replicas(job))
        return false;

    job_unlist(job, "dir");
    job_unlist(job, "without");
    job_unlist(job, "forget");
    for (size_t i = 0; i < job->count; i++) {
        conf_edit_add(&job->conf.text, "forget", job->paths[i]);
        job_set_unfinished(job, "remove", job->paths[i], true);
    }
    return job_restart_or_undo(job);
}

/* If the option's file is in the directory, this says so and returns true. `file` may be NULL. */
static bool say_if_needed(const char *dir, const char *option, const char *file)
{
    char resolved[DISK_PATH_SIZE];
    if (!file || *file != '/' || files_make_absolute(file, true, resolved))
        return false;
    if (!files_is_inside(file, dir) && !files_is_inside(resolved, dir))
        return false;

    say("Keep %s, because the option '%s' needs %s. Move that file, change the option, and "
        "restart the service first.\n",
        dir, option, file);
    return true;
}

/* Names each file in the directory that an option still refers to. Returns true if there may be
 * any. */
static bool say_needed_files(const struct job *job, const char *dir)
{
    bool is_needed = false;
    for (enum setting setting = 0; setting < SETTINGS; setting++)
        is_needed |=
            say_if_needed(dir, setting_names[setting], job->survey.members->settings[setting]);

    /* These options are not among the record's settings. */
    static const char *const names[] = {
        "root-password-file",      "previous-secret", "webhooks",
        "oidc-client-secret-file", "oidc-ca",         "master-config",
        "volume-config",           "access-log-dir"};
    for (size_t i = 0; i < countof(names); i++) {
        char *file = NULL;
        const struct option_spec spec = {
            .name = names[i], .kind = OPTION_TEXT, .target = (void *)&file};
        const struct option_program program = {.name = "larder", .options = &spec, .count = 1};
        if (!options_config_subset(&program, buf_text(&job->conf.saved), job->conf.saved.len,
                                   buf_text(&job->service.conf_path)))
            is_needed = true;
        is_needed |= say_if_needed(dir, names[i], file);
        options_free(&program);
    }
    return is_needed;
}

static void say_verdict(const struct job *job, const struct removal *removal)
{
    bool may_erase = removal->has_moved_all;
    for (size_t i = 0; i < job->count; i++) {
        say("Done: %s is removed, and every object has its replicas.\n", job->paths[i]);
        if (removal->has_log[i])
            say("If you need the access log, copy %s/access-log.\n", job->paths[i]);
        bool is_needed = say_needed_files(job, job->paths[i]);
        is_needed |= removal->drained[i][0] && job_say_set_aside(job->paths[i]);
        may_erase = may_erase && removal->drained[i][0] && !is_needed;
    }

    if (may_erase)
        say("You may erase %s on %s. Do so before the disk leaves your control, because it has the "
            "store's %s.\n",
            job->count == 1 ? "that directory" : "those directories", job->service.host_name,
            job->survey.members->secrets_at[0] ? "data" : "secrets");
    else
        job_say_keep(job, false);
}

/*
 * Returns whether neither the record nor the option `dir` has any of the job's directories. After
 * check_directories(), that means that an earlier run was interrupted after the restart.
 */
static bool is_forgotten(const struct job *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (disk_survey_find_disk(&job->survey, job->paths[i]) ||
            disk_survey_find_dir(&job->survey, job->paths[i]))
            return false;
    return true;
}

bool disk_remove(struct job *job)
{
    struct removal removal = {};
    if (!job_require_store(job) || !check_directories(job) || !job_start_if_stopped(job))
        return false;

    bool continues = is_forgotten(job);
    if (continues)
        say("An earlier run has begun this removal, so it will be continued.\n");

    /* A working disk may already have been deleted from server.conf by hand. */
    for (size_t i = 0; i < job->count; i++) {
        bool is_unlisted = disk_survey_find_disk(&job->survey, job->paths[i]) &&
                           !disk_survey_find_dir(&job->survey, job->paths[i]);
        if (is_unlisted && !disk_survey_add(&job->survey, job->paths[i]))
            return false;
    }

    if (!continues && !plan(job, &removal))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (removal.drains && !drain_with_advice(job, &removal))
        return false;
    bool has_started = continues ? service_start(&job->service) : forget(job);
    if (!has_started)
        return false;

    /* The service has forgotten the disks, so the option `forget` is no longer needed. */
    job_unlist(job, "forget");
    if (!job_save(job) || !job_await_disks(job) || !job_await_repair(job) || !job_finish(job)) {
        job_say_keep(job, false);
        return false;
    }

    say_verdict(job, &removal);
    return true;
}
