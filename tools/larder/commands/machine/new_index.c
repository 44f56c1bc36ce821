/* Announces and makes the changes that replace an index, and judges the result. */
#include "tools/larder/commands/machine/new_index.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "tools/larder/commands/machine/new_index_plan.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/commands/maintenance/backup.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/supervisor.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/signals.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

/* A directory beside the index. A backup is restored there while the store may still run, and the
 * reconciliation later uses it as scratch space. */
#define STAGED "index.restored"

/* --- Consent --- */

static void announce(const struct job *job, const struct index_plan *plan)
{
    const struct store_status *status = &job->store.status;
    if (status->ready && !status->damaged_records)
        say("The store is serving, and has found nothing wrong with its index.\n");

    if (plan->source == FROM_MACHINE)
        say("Another machine has the current index, so this machine will fetch it%s.\n",
            plan->options->backup ? ", and needs no backup" : "");
    else if (plan->source == FROM_OBJECTS)
        say("The index will be rebuilt from the objects, and the store will be unavailable "
            "meanwhile.\n"
            "For the limits, see larder-recovery(7), 'What a rebuild cannot recover'.\n");
    else
        say("The index will be restored, and then brought up to date from the disks. Until that\n"
            "is done, writes get 503, and reads and listings may show the state of the backup.\n"
            "First stop any client that deletes files to match a listing, such as 'rclone "
            "sync'.\n");

    if (plan->takes_over)
        say("This machine will run the only master, until the others have rejoined it.\n");
}

static bool confirm(struct job *job, const struct index_plan *plan)
{
    if (plan->options->forget.count) {
        output_error("the disks in --forget will be given up. Objects that were only on those "
                     "disks will get 404, so keep the disks for 'larder recover'");
        if (!job_accept_loss(job))
            return false;
    }
    if (!files_exist_at_path(&plan->home, "index"))
        return true;

    say("The present index will be kept in %s, under another name.\n", plan->home.path);
    if (job->options.yes || job->options.dry_run || question_ask_tty("Replace the index?"))
        return true;
    output_error("nothing was changed. To continue without a question, add --yes");
    return false;
}

/* --- Changing the directories --- */

static bool remove_staged(const struct index_plan *plan)
{
    struct disk home = plan->home;
    home.fd = open(home.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = files_remove_directory(&home, STAGED);
    (void)close(home.fd);
    return ok;
}

/* Leaves the operator's consent for the rebuild that the next start runs, and withdraws any earlier
 * one. */
static bool record_consent(const struct job *job, const struct index_plan *plan)
{
    if (job->options.dry_run || plan->source != FROM_OBJECTS)
        return true;

    struct disk home = plan->home;
    home.fd = open(home.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = true;
    if (plan->allows_lost_attributes)
        ok = files_write(&home, REBUILD_CONSENT_FILE, &(struct buf){}, FILE_PUBLIC);
    else
        (void)unlinkat(home.fd, REBUILD_CONSENT_FILE, 0);
    (void)close(home.fd);
    return ok;
}

/* Checks the backup and, unless this is a dry run, restores it as STAGED. */
static bool stage_backup(const struct job *job, const struct index_plan *plan)
{
    SCOPED_BUF path = {};
    const char *name = plan->options->backup;
    if (job->options.dry_run)
        return backup_restore(plan->backup_fd, name, plan->owner.store, NULL);

    if (!remove_staged(plan)) /* A killed run may have left it. */
        return false;
    buf_addf(&path, "%s/" STAGED, plan->home.path);
    return backup_restore(plan->backup_fd, name, plan->owner.store, buf_text(&path));
}

static bool set_index_aside(const struct disk *home)
{
    char name[64];
    if (!files_exist(home, "index"))
        return true;

    (void)snprintf(name, sizeof name, "index.old-%" PRIu64, loop_wall_ms());
    if (!files_rename(home, "index", name))
        return false;
    say("The old index is now %s/%s.\n", home->path, name);
    return true;
}

/* A rebuild is recorded before the index moves, so that the machine can start at any moment. After
 * a takeover's rename, it is --sole-master that finds out whether to rebuild. */
static bool replace_index(struct machine *machine, const struct index_plan *plan)
{
    struct membership *members = machine->members;
    const struct disk *home = directories_home(machine);
    if (plan->source == FROM_BACKUP) {
        if (!set_index_aside(home) || !files_rename(home, STAGED, "index"))
            return false;
        index_state_set_lost(members, false);
        return directories_save(machine);
    }

    (void)unlinkat(home->fd, REBUILD_SUMMARY_FILE, 0);
    if (role_of(members) == ROLE_SOLE)
        index_state_set_lost(members, true);
    for (size_t i = 0; i < members->volumes.count; i++)
        members->volumes.items[i].lost |=
            new_index_forgets_volume(plan, members, &members->volumes.items[i]);
    return directories_save(machine) && set_index_aside(home);
}

/* Returns whether the plan still fits the record, which is now locked. */
static bool is_as_planned(const struct machine *machine, const struct index_plan *plan)
{
    const struct disk *home = directories_home(machine);
    bool was_member = plan->source == FROM_MACHINE || plan->takes_over;
    return strcmp(home->id, plan->home.id) == 0 && strcmp(home->name, plan->home.name) == 0 &&
           role_of(machine->members) == (was_member ? ROLE_MEMBER : ROLE_SOLE);
}

/* Locks the directories as a start of `larder server` does, and replaces the index. It runs no
 * further phase of a start, because those need the store's command line. */
static bool change_directories(const struct job *job, const struct index_plan *plan)
{
    struct membership *members = job->survey.members;
    char *dirs[DISKS_MAX], *forget[DISKS_MAX], *without[DISKS_MAX];
    struct server_options options = {
        .dirs.items = dirs, .forget.items = forget, .without.items = without, .setup_only = true};

    for (size_t i = 0; i < members->disk_count; i++) {
        struct disk *disk = &members->disks[i];
        bool works = disk_survey_condition(&job->survey, disk) == DISK_WORKS;
        struct option_list *list = works ? &options.dirs : &options.without;
        if (new_index_forgets_disk(plan, disk))
            list = &options.forget;
        list->items[list->count++] = disk->path;
    }

    /* Without --replace, the loss of the only index is an error. */
    char *home = (char *)plan->home.path;
    if (role_of(members) == ROLE_SOLE && !files_exist_at_path(&plan->home, INDEX_EVIDENCE))
        options.replace = (struct option_list){.items = &home, .count = 1};

    struct machine machine = {.options = &options, .phase = PHASE_WRITE};
    bool ok = directories_load(&machine);
    if (ok && !is_as_planned(&machine, plan)) {
        output_error("the store has changed since it was checked. Run the command again");
        ok = false;
    }
    if (ok)
        ok = replace_index(&machine, plan);
    directories_close(&machine);
    return ok;
}

/* Plans, asks, and prepares a backup. After that, only the store's stop is missing. */
static bool prepare(struct job *job, struct index_plan *plan)
{
    if (!new_index_plan(job, plan))
        return false;
    if (plan->is_under_way) {
        say("The index has already been given up, and is being replaced.\n");
        return !plan->allows_lost_attributes || record_consent(job, plan);
    }

    announce(job, plan);
    if (plan->is_service && plan->source == FROM_MACHINE) {
        job_examine_others(job);
        if (!job_announce_restart(job))
            return false;
    }
    if (!confirm(job, plan) || !record_consent(job, plan))
        return false;
    return plan->source != FROM_BACKUP || stage_backup(job, plan);
}

static void say_offsite(void)
{
    say("If you have an offsite copy, it keeps any objects that the store has lost. After its "
        "next\n"
        "night, 'larder offsite status' on its machine shows how to restore them.\n");
}

/* --- The package's service --- */

/* Removes the disks that are given up from server.conf. This precedes the change of the record,
 * because a start would otherwise add their empty mount points as new disks. */
static bool unlist_forgotten(struct job *job, const struct index_plan *plan)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct surveyed *dir = disk_survey_find_dir(&job->survey, members->disks[i].path);
        if (dir && new_index_forgets_disk(plan, &members->disks[i]))
            conf_edit_remove(&job->conf.text, "dir", dir->listed);
    }
    return buf_equal(&job->conf.text.lines, &job->conf.saved) || job_save(job);
}

static bool change_service(struct job *job, const struct index_plan *plan)
{
    if (!service_stop(&job->service) || !unlist_forgotten(job, plan) ||
        !change_directories(job, plan))
        return false;
    if (!plan->takes_over)
        return true;

    struct child setup = {};
    SCOPED_BUF banner = {};
    service_begin_setup(&job->service, &setup);
    child_add(&setup, "--sole-master");
    return service_run(&job->service, &setup, NULL, &banner);
}

/* The scratch database is as large as an index, so it goes to the index's disk and not to /tmp. */
static bool reconcile(const struct job *job, const struct index_plan *plan)
{
    SCOPED_BUF scratch = {};
    buf_addf(&scratch, "%s/" STAGED, plan->home.path);
    if (!files_create_directory(buf_text(&scratch)))
        return false;

    output_note("Adding the changes since the backup.");
    const char *const verify[] = {"verify", "--repair", "--scratch", buf_text(&scratch), NULL};
    bool is_complete = job_run_command(job, verify, NULL);
    return remove_staged(plan) && is_complete;
}

/* Prints the store's problems, which include a clock that the new index does not trust. Returns
 * false if one of them affects clients. */
static bool judge_store(struct job *job)
{
    if (!job_examine_store(job, NULL)) {
        output_error("the store does not respond. See 'larder status'");
        return false;
    }

    bool serves = true;
    const struct status_problems *problems = &job->store.status.problems;
    for (size_t i = 0; i < problems->count; i++) {
        const struct status_problem *problem = &problems->list[i];
        output_error("%s%s%s%s",
                     problem->refuses > HEALTH_WARNING ? "" : "warning: ", problem->problem,
                     *problem->advice ? ". " : "", problem->advice);
        serves &= problem->refuses <= HEALTH_WARNING;
    }
    return serves;
}

/* Prints the summary that the service has saved, and returns whether nothing is lost. */
static bool judge_rebuild(const struct index_plan *plan)
{
    SCOPED_BUF path = {}, summary = {};
    buf_addf(&path, "%s/" REBUILD_SUMMARY_FILE, plan->home.path);
    if (durable_read(AT_FDCWD, buf_text(&path), &summary) || !summary.len) {
        output_error("cannot tell whether the rebuild has recovered everything, because %s is "
                     "missing or empty. See 'journalctl -u " SERVICE_UNIT "'",
                     buf_text(&path));
        return false;
    }

    say("The index is rebuilt.\n%s", buf_text(&summary));
    if (!strstr(buf_text(&summary), NEW_INDEX_INCOMPLETE))
        return true;
    output_error("objects or their metadata are lost or outdated. Keep the old index and any old "
                 "disks, and see larder-recovery(7), "
                 "'An object is beyond repair'");
    return false;
}

static bool await_index(struct job *job, const struct index_plan *plan)
{
    if (plan->source == FROM_MACHINE) {
        if (!new_index_await_fetch(job))
            return false;
        say("Done: this machine has the current index.\n");
        return true;
    }

    bool is_complete = plan->source == FROM_BACKUP ? reconcile(job, plan) : judge_rebuild(plan);
    is_complete &= judge_store(job);
    say_offsite();

    if (!is_complete) {
        output_error("the new index is in place, but the problems above remain. Correct them, and "
                     "run 'larder verify --repair'");
        return false;
    }
    say("Done: the store is serving with its new index.\n");
    return true;
}

static bool replace_in_service(struct job *job)
{
    struct index_plan plan = *(const struct index_plan *)job->options.details;
    if (!service_lock(&job->service) || !server_conf_check(&job->service) || !job_reload(job) ||
        !job_require_store(job) || !job_check_temporary(job))
        return false;

    (void)umask(027); /* The index gets the permissions that the service would give it. */
    if (!prepare(job, &plan))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    signals_catch(); /* Reading a backup installs other handlers. */
    if (!plan.is_under_way && !change_service(job, &plan))
        return false;

    if (plan.source == FROM_OBJECTS)
        output_note("'journalctl -fu " SERVICE_UNIT "' shows the progress of the rebuild.");
    if (!service_start(&job->service) || !job_reload(job) || !job_require_store(job))
        return false;
    return await_index(job, &plan);
}

/* --- A store that the operator starts --- */

static bool survey_stopped(struct disk_survey *survey, const char *dir)
{
    if (!disk_survey_add_machine(survey, dir))
        return false;
    if (!disk_survey_is_in_use(survey))
        return true;
    output_error("'larder server' is using %s. Stop it, and run this command again", dir);
    return false;
}

static bool replace_in_stopped(struct job *job, struct index_plan *plan, const char *dir)
{
    if (!survey_stopped(&job->survey, dir) || !prepare(job, plan))
        return false;
    if (job_end_if_dry_run(job))
        return true;
    if (!plan->is_under_way && !change_directories(job, plan))
        return false;

    static const char *const next[] = {
        [FROM_MACHINE] = "It then fetches the index.",
        [FROM_OBJECTS] = "It then rebuilds the index.",
        [FROM_BACKUP] = "Then run 'larder verify --repair', with the same --store."};
    say("Now %sstart 'larder server' as usual. %s\n",
        plan->takes_over
            ? "run 'larder server --setup-only --sole-master' with its usual options.\nThen "
            : "",
        next[plan->source]);
    if (plan->options->forget.count)
        say("From now on, start it without any directory that you have given up.\n");
    if (plan->source != FROM_MACHINE)
        say_offsite();
    return true;
}

static int run_for_stopped(const struct job_options *options, struct index_plan *plan,
                           const char *dir)
{
    struct job *job = xcalloc(1, sizeof *job);
    job->options = *options;
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    bool ok = replace_in_stopped(job, plan, dir);
    disk_survey_free(&job->survey);
    free(job);
    return output_flush() && ok ? EXIT_OK : EXIT_FAILED;
}

/* --- The command --- */

bool new_index_has_options(const struct new_index_options *options)
{
    return options->dry_run || options->yes || options->allow_loss || options->take_over ||
           options->forget.count;
}

/* Root may name a disk of the service with --store, as the master's advice does. The image has
 * a server.conf too, but no unit. */
static bool is_for_service(const char *dir)
{
    struct stat info;
    return (local_config_is_service() && service_has_unit()) ||
           (geteuid() == 0 && !stat(dir, &info) && info.st_uid != 0);
}

int new_index_run(const struct new_index_options *options)
{
    if (!local_config_disk())
        local_config_discover();
    if (!local_config_disk()) {
        output_error("found no store on this machine. For the package's service, mount its disks, "
                     "and run the command as root. If you start 'larder server' yourself, add "
                     "--store DIR, with one of its directories. For a separate master, --db DIR is "
                     "required, with the directory of its index");
        return EXIT_TROUBLE;
    }

    SCOPED_BUF dir = {};
    buf_adds(&dir, local_config_disk());
    struct index_plan plan = {.options = options, .is_service = is_for_service(buf_text(&dir))};
    const struct job_options job_options = {.dry_run = options->dry_run,
                                            .yes = options->yes,
                                            .allow_loss = options->allow_loss,
                                            .details = &plan};
    if (plan.is_service && !local_config_is_service())
        (void)setenv("LARDER_STORE", buf_text(&dir), 1); /* The job checks that it has this disk. */

    /* Open the backup now, because the service's user may be unable to. */
    if (options->backup && strcmp(options->backup, "-") != 0)
        plan.backup_fd = open(options->backup, O_RDONLY | O_CLOEXEC);
    if (plan.backup_fd < 0) {
        output_file_error("could not open", options->backup, strerror(errno));
        return EXIT_FAILED;
    }

    int result =
        plan.is_service
            ? job_run(replace_in_service, &job_options,
                      BY_HAND("stop it, and run this command as its user with --store DIR"), NULL,
                      0)
            : run_for_stopped(&job_options, &plan, buf_text(&dir));
    if (plan.backup_fd != STDIN_FILENO)
        (void)close(plan.backup_fd);
    return result;
}
