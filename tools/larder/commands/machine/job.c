/* Begins and ends the jobs that change the package's service, and has the checks,
 * questions and edits of server.conf that they share. */
#include "tools/larder/commands/machine/job.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "tools/larder/api/client.h"
#include "tools/larder/files/tree.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/private_tmp.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/signals.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

/* --- Beginning and ending --- */

/* Finds the directories in the record, and sees from their locks whether the server is running. */
static bool reload_without_unit(struct job *job)
{
    struct service *service = &job->service;
    if (!disk_survey_add_machine(&job->survey, buf_text(&service->disk)))
        return false;
    service->is_active = disk_survey_is_in_use(&job->survey);
    service->is_stopped = !service->is_active;

    /* Every run must find the same marks, by whichever disk it has found the store. */
    const char *dir = disk_survey_find_file(&job->survey, SERVICE_JOBS_FOLDER);
    if (!dir)
        dir = disk_survey_find_file(&job->survey, RECORD_FILE);
    if (dir)
        service_use_disk(service, dir);
    return server_conf_load(&job->conf, service);
}

bool job_reload(struct job *job)
{
    const struct server_options *options = &job->conf.options;
    disk_survey_free(&job->survey);
    if (!job->service.has_unit)
        return reload_without_unit(job);

    bool ok = server_conf_load(&job->conf, &job->service);

    for (size_t i = 0; i < options->dirs.count && ok; i++)
        ok = disk_survey_add(&job->survey, options->dirs.items[i]);

    /* A directory in `forget` is still a disk until a start has removed it from the record. */
    for (size_t i = 0; i < options->forget.count && ok; i++)
        if (disk_survey_find_disk(&job->survey, options->forget.items[i]))
            ok = disk_survey_add(&job->survey, options->forget.items[i]);
    return ok;
}

bool job_lock(struct job *job)
{
    if (!job->service.lock_fd && !service_lock(&job->service))
        return false;
    if (!server_conf_check(&job->service) || !job_reload(job))
        return false;
    return job_check_temporary(job);
}

bool job_knows(const struct job *job, const char *path)
{
    return disk_survey_find_dir(&job->survey, path) || disk_survey_find_disk(&job->survey, path) ||
           job_is_unfinished(job, UNFINISHED_REMOVE, path);
}

/* Returns whether server.conf lists the directory with exactly this spelling. Without a unit, the
 * directories come from the record instead. */
static bool is_in_conf(const struct job *job, const char *path)
{
    const struct surveyed *dir = disk_survey_find_dir(&job->survey, path);
    return job->service.has_unit && dir && strcmp(dir->listed, path) == 0;
}

static bool has_record(const char *dir)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "%s/" RECORD_FILE, dir);
    return access(buf_text(&path), F_OK) == 0;
}

/* Changes `path`, the absolute form of `typed`, to the directory of the known disk that it stands
 * for. A disk can be named by its mount point, or by its volume's directory or name, as `larder
 * status` shows them. */
static void normalize(const struct job *job, const char *typed, char path[DISK_PATH_SIZE])
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; members && i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        /* Accept a volume's name, which is HOST:PORT. The service's user can write the record, so
         * server.conf must have the path too. */
        if (strchr(typed, ':') && strcmp(disk->name, typed) == 0 && is_in_conf(job, disk->path))
            memcpy(path, disk->path, DISK_PATH_SIZE);
    }

    /* Guess the directory: DIR for DIR/volume, and MOUNT/larder for anything else. */
    SCOPED_BUF other = {};
    buf_adds(&other, path);
    if (strcmp(tree_name(path), "volume") == 0)
        buf_truncate(&other, other.len - strlen("/volume"));
    else
        buf_adds(&other, "/larder");

    /* After a reinstallation, only the disks themselves show which directories the machine had. */
    if (!job_knows(job, path)) {
        bool means_other =
            job_knows(job, buf_text(&other)) || (!members && has_record(buf_text(&other)));
        if (means_other)
            (void)snprintf(path, DISK_PATH_SIZE, "%s", buf_text(&other));
    }

    /* A link is followed only if it leads to a disk of the store, which root leaves alone. */
    const struct surveyed *dir = disk_survey_find_dir(&job->survey, path);
    if (dir && dir->id[0])
        memcpy(path, dir->path, DISK_PATH_SIZE);
}

/* Checks that the service runs the store that the operator means. `store` is the directory in
 * LARDER_STORE, or "". This also removes the variables of clients from the environment, because
 * they may name another store or an application's access key. */
static bool check_environment(const struct job *job, const char *store)
{
    static const char *const names[] = {"LARDER_MASTER",      "LARDER_TLS_CA", "LARDER_SECRET_FILE",
                                        "LARDER_CREDENTIALS", "LARDER_PROXY",  "LARDER_ACCESS_KEY",
                                        "LARDER_SECRET_KEY"};
    for (size_t i = 0; i < countof(names); i++)
        (void)unsetenv(names[i]);

    if (*store && !job_knows(job, store))
        output_error("--store or LARDER_STORE names %s, which the service does not use. %s", store,
                     job->by_hand);
    else if (job->service.is_stopped && disk_survey_is_in_use(&job->survey))
        output_error("the service is stopped, but another 'larder server' is using its disks. %s",
                     job->by_hand);
    else
        return true;
    return false;
}

/* Returns whether one of this machine's volume servers accepts connections, or it has none. */
static bool reaches_volumes(const struct membership *members)
{
    bool has_volume = false;
    for (size_t i = 0; i < members->volumes.count; i++) {
        const struct member_volume *volume = &members->volumes.items[i];
        char host[NETWORK_HOST_SIZE];
        unsigned port = addresses_split(volume->address, host);
        if (!addresses_is_local(members, volume))
            continue;
        if (network_accepts(host, port))
            return true;
        has_volume = true;
    }
    return !has_volume;
}

/* Checks that the job can reach a server that has locked the disks. From another container, the
 * whole store could look lost. A server that is starting gets a moment. */
static bool check_reachable(const struct job *job)
{
    enum { POLL_MS = 250, START_MS = 20 * 1000 };
    uint64_t until_ms = loop_now_ms() + START_MS;
    while (job->service.is_active && !reaches_volumes(job->survey.members)) {
        if (loop_now_ms() >= until_ms) {
            output_error(
                "'larder server' is using the disks, but does not respond here. If it runs "
                "in a container, run this command there, with 'docker exec' or 'docker "
                "compose exec'. Otherwise, see its log");
            return false;
        }
        interrupt_sleep(POLL_MS);
    }
    return true;
}

static bool open_without_unit(struct job *job, const char *store)
{
    if (!*store)
        local_config_discover();
    const char *dir = *store ? store : local_config_disk();
    if (!dir) {
        output_error("found no store on this machine. Add --store DIR, with a disk that works. If "
                     "no disk is left, see larder-by-hand(7), 'The jobs'");
        return false;
    }

    if (!service_open_without_unit(&job->service, dir) || !job_reload(job))
        return false;
    return check_reachable(job);
}

static bool open_service(struct job *job, const char *store)
{
    if (job->options.works_without_unit && !service_has_unit())
        return open_without_unit(job, store);
    if (!service_open(&job->service, job->by_hand))
        return false;

    /* Relative paths in server.conf begin at the root, as they do for the service. */
    if (chdir("/") != 0) {
        output_error("cannot change to the root directory: %s", strerror(errno));
        return false;
    }
    return true;
}

static bool begin(struct job *job, char *const *dirs, size_t count)
{
    /* As before the command, --store sets the variable, which the job's other commands read too. */
    if (job->options.store && setenv("LARDER_STORE", job->options.store, 1))
        out_of_memory();

    const char *variable = getenv("LARDER_STORE");
    char store[DISK_PATH_SIZE] = "";
    if (variable && *variable && !files_absolute(variable, false, store))
        return false;
    for (size_t i = 0; i < count; i++)
        if (!files_absolute(dirs[i], false, job->paths[i]))
            return false;

    if (!open_service(job, store))
        return false;
    if (count && (!service_lock(&job->service) || !server_conf_check(&job->service)))
        return false;
    if (!job_reload(job) || !check_environment(job, store))
        return false;

    /* Keep each directory only once. */
    for (size_t i = 0; i < count; i++) {
        normalize(job, dirs[i], job->paths[i]);
        if (!job_names(job, job->paths[i]))
            memmove(job->paths[job->count++], job->paths[i], DISK_PATH_SIZE);
    }
    return !count || job_check_temporary(job);
}

int job_run(bool (*work)(struct job *job), const struct job_options *options, const char *by_hand,
            char *const *dirs, size_t count)
{
    struct job *job = xcalloc(1, sizeof *job);
    job->options = *options;
    job->by_hand = by_hand;

    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    signals_catch();
    bool ok = begin(job, dirs, count);
    if (ok)
        ok = work(job);

    client_free(job->client);
    departure_free(&job->store);
    disk_survey_free(&job->survey);
    server_conf_free(&job->conf);
    buf_free(&job->earlier_text);
    buf_free(&job->earlier_marks);
    service_close(&job->service);
    free(job);
    return output_flush() && ok ? EXIT_OK : EXIT_FAILED;
}

/* --- Checks --- */

bool job_require_store(const struct job *job)
{
    if (job->survey.members)
        return true;

    if (access(SERVICE_STATE_FILE, F_OK) == 0)
        output_error("all disks of this machine are missing, or the line 'dir' of %s does not list "
                     "them. Mount and list them, or mount new disks in "
                     "their place and run 'larder disk replace DIR...'",
                     buf_text(&job->service.conf_path));
    else
        output_error("the service has no store yet. To create a store, run 'larder init DIR...'. "
                     "To add this machine to a store, use 'larder join'. %s",
                     job->by_hand);
    return false;
}

/* Returns whether the job may continue, given that systemd may delete `path` at the restart. If the
 * running service has a directory there, the operator must accept its loss. `is_new` says that the
 * next start would have to accept the directory, which it refuses if the path is temporary. */
static bool check_lifetime(struct job *job, const char *path, bool is_new)
{
    enum lifetime lifetime = service_lifetime_of(&job->service, path);
    if (lifetime == PATH_IS_AT_RISK) {
        private_tmp_warn(path);
        if (!job->count || job->options.lacks_allow_loss)
            return false; /* The command has no --allow-loss. */

        /* The answer applies only to this directory. */
        bool allows_any_loss = job->options.allow_loss;
        bool accepts = job_accept_loss(job);
        job->options.allow_loss = allows_any_loss;
        return accepts;
    }
    if (lifetime == PATH_IS_TEMPORARY && is_new) {
        private_tmp_refuse(path);
        return false;
    }
    return true;
}

bool job_check_temporary(struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < job->survey.count; i++) {
        const char *path = job->survey.dirs[i].path;
        bool is_new =
            members && !disk_survey_find_disk(&job->survey, path) && !job_names(job, path);
        if (!check_lifetime(job, path, is_new))
            return false;
    }

    /* Check the present secrets directory, and the one to which server.conf would move it. */
    const char *present = members ? members->secrets_at : "";
    if (!check_lifetime(job, present, false))
        return false;

    char wanted[DISK_PATH_SIZE];
    const char *line = job->conf.options.settings[SETTING_SECRETS_DIR];
    if (!line || files_make_absolute(line, true, wanted) || strcmp(wanted, present) == 0)
        return true;
    return check_lifetime(job, wanted, true);
}

bool job_names(const struct job *job, const char *path)
{
    for (size_t i = 0; i < job->count; i++)
        if (strcmp(job->paths[i], path) == 0)
            return true;
    return false;
}

void job_add_path(struct job *job, const char *path)
{
    if (!job_names(job, path) && job->count < DISKS_MAX)
        (void)snprintf(job->paths[job->count++], DISK_PATH_SIZE, "%s", path);
}

bool job_refuse_unknown(const struct job *job, const char *path)
{
    SCOPED_BUF list = {};
    for (size_t i = 0; i < job->survey.count; i++)
        buf_addf(&list, "%s%s", i ? ", " : "", job->survey.dirs[i].path);
    output_error("%s is not a disk of this machine, which has: %s. Name one of those, or run the "
                 "command on the disk's machine. For a further disk, use 'larder disk add'",
                 path, buf_text(&list));
    return false;
}

bool job_has_only_index(const struct job *job, const struct disk *disk)
{
    return disk && disk->has_index && role_of(job->survey.members) == ROLE_SOLE;
}

bool job_check_other_machines(const struct member_volumes *volumes, const char *host)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const struct member_volume *volume = &volumes->items[i];
        char other[NETWORK_HOST_SIZE];
        unsigned port = addresses_split(volume->address, other);
        if (volume->lost || volume->removed || address_hosts_equal(other, host) ||
            network_accepts(other, port))
            continue;

        output_error("the index must be rebuilt from all other disks, but %s does not respond. "
                     "Start that machine, and mount its disks. If that disk is lost too, see "
                     "larder-by-hand(7), 'The jobs'",
                     volume->address);
        return false;
    }
    return true;
}

bool job_check_listed(const struct job *job, const struct disk *disk)
{
    if (disk_survey_find_dir(&job->survey, disk->path))
        return true;
    output_error("the store has the disk %s, but %s does not list it. Add the line 'dir = %s' to "
                 "that file, or give the disk up with 'larder disk remove %s'",
                 disk->path, buf_text(&job->service.conf_path), disk->path, disk->path);
    return false;
}

bool job_check_other_disks(const struct job *job, bool rebuilds)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        enum disk_condition condition = disk_survey_condition(&job->survey, disk);
        if (job_names(job, disk->path) || !disk->initialized)
            continue;
        if (!job_check_listed(job, disk))
            return false;

        /*
         * The service refuses to start with a wiped disk. It starts without a missing disk, unless
         * that has the only index, or a rebuild must read it.
         */
        bool is_needed = rebuilds || job_has_only_index(job, disk);
        if (condition == DISK_WIPED || (condition != DISK_WORKS && is_needed)) {
            output_error("the disk of %s is missing or has failed%s, and the service could not "
                         "start without it. Mount that disk, or %s",
                         disk->path, job->count ? " too" : "",
                         job->count ? "add its directory to this command" : "replace it first");
            return false;
        }
    }
    return !rebuilds || job_check_other_machines(&members->volumes, members->host);
}

/* --- Consent --- */

const char *job_name_server(const struct job *job)
{
    return job->service.has_unit ? "service" : "server";
}

const char *job_advise_new_secrets(const struct job *job)
{
    return job->service.has_unit ? "run 'larder secrets replace FILE'"
                                 : "follow larder-by-hand(7), 'Replace the secrets'";
}

enum restart_effect job_restart_effect(const struct job *job)
{
    const struct membership *members = job->survey.members;
    if (job->service.is_stopped)
        return INTERRUPTS_NOBODY;
    if (role_of(members) == ROLE_SOLE)
        return INTERRUPTS_STORE;

    const struct roster_machine *self =
        job->store.roster ? roster_find(job->store.roster, members->machine) : NULL;
    return disk_rules_restart_effect(&job->store.status, self ? self->address : "");
}

void job_say_restart(struct job *job)
{
    static const char *const victims[] = {
        [INTERRUPTS_MACHINE] = "this machine",
        [INTERRUPTS_SOME] = "this machine",
        [INTERRUPTS_UNKNOWN] = "this machine, and perhaps the whole store,",
        [INTERRUPTS_STORE] = "the whole store",
    };
    job->announced = job_restart_effect(job);
    if (job->announced == INTERRUPTS_NOBODY)
        say("The %s will be started.\n", job_name_server(job));
    else
        say("The %s will restart, and %s will be unavailable meanwhile.\n", job_name_server(job),
            victims[job->announced]);

    if (job->announced == INTERRUPTS_SOME)
        say("If the other machines lack an object, that will be unavailable too.\n");
}

bool job_announce_restart(struct job *job)
{
    job_say_restart(job);

    /*
     * Ask only before an outage of the whole store that the operator may not expect. Whoever
     * restarts a sole master does expect that.
     */
    if (job->announced < INTERRUPTS_UNKNOWN || role_of(job->survey.members) == ROLE_SOLE)
        return true;

    say("The other machines %s without this machine now; 'larder status' shows why.\n",
        job->announced == INTERRUPTS_STORE ? "cannot continue" : "may be unable to continue");
    return job_confirm_outage(job);
}

void job_say_rebuild(const struct job *job)
{
    say("The store will be unavailable while it rebuilds its index from the other disks.\n"
        "%s shows the progress. For the limits, see\n"
        "larder-recovery(7), 'What a rebuild cannot recover'.\n",
        job->service.has_unit ? "'journalctl -fu " SERVICE_UNIT "'" : "The server's log");
}

/* Returns whether the command runs in the foreground of a terminal, or under sudo there. In a
 * pipeline, sudo keeps the foreground of its own terminal until the command reads from it. */
static bool is_in_foreground(void)
{
    pid_t owner = tcgetpgrp(STDERR_FILENO);
    bool is_sudo = getenv("SUDO_USER") && owner == getppid() && owner == getsid(0);
    return owner == getpgrp() || is_sudo;
}

bool job_confirm_outage(const struct job *job)
{
    /* The standard input of `larder join` is the token, even on a terminal. */
    bool is_attended = is_in_foreground() && (question_can_ask() || job->options.token);
    if (!is_attended || job->options.yes || job->options.dry_run)
        return true;

    bool agrees = question_ask_tty("Continue?");
    if (!agrees)
        output_error("the service was not restarted. To continue without a question, add --yes");
    return agrees;
}

bool job_confirm(const struct job *job)
{
    if (job->options.yes || job->options.dry_run || question_ask_tty("Continue?"))
        return true;
    output_error("nothing was changed. To continue without a question, add --yes");
    return false;
}

bool job_accept_loss(struct job *job)
{
    if (!job->options.allow_loss && !job->options.dry_run)
        job->options.allow_loss = question_ask_tty("Continue, and accept the loss?");
    if (!job->options.allow_loss)
        output_error("nothing was changed. To accept the loss, add --allow-loss");
    return job->options.allow_loss;
}

bool job_end_if_dry_run(const struct job *job)
{
    if (job->options.dry_run)
        say("Nothing was changed, because of --dry-run.\n");
    return job->options.dry_run;
}

/* --- Changes --- */

bool job_is_unfinished(const struct job *job, const char *kind, const char *subject)
{
    return unfinished_count(&job->conf.saved_marks, kind, subject) > 0;
}

void job_set_unfinished(struct job *job, const char *kind, const char *subject, bool is_unfinished)
{
    unfinished_set(&job->conf.marks, kind, subject, is_unfinished);
}

void job_unlist(struct job *job, const char *option)
{
    for (size_t i = 0; i < job->count; i++) {
        const struct surveyed *dir = disk_survey_find_dir(&job->survey, job->paths[i]);
        conf_edit_remove(&job->conf.text, option, job->paths[i]);
        if (dir)
            conf_edit_remove(&job->conf.text, option, dir->listed);
    }
}

bool job_save(struct job *job)
{
    return server_conf_save(&job->conf, &job->service);
}

void job_prepare_undo(struct job *job)
{
    buf_assign(&job->earlier_text, &job->conf.saved);
    buf_assign(&job->earlier_marks, &job->conf.saved_marks);
}

/* The marks go last, so that a crash cannot leave a change without its mark. */
void job_undo(struct job *job)
{
    bool was_edited = !buf_equal(&job->earlier_text, &job->conf.saved);
    conf_edit_assign(&job->conf.text, &job->earlier_text);
    if (!job_save(job))
        return;
    if (was_edited)
        output_error("the change to %s was undone", buf_text(&job->service.conf_path));

    conf_edit_assign(&job->conf.marks, &job->earlier_marks);
    (void)job_save(job);
}

static bool restart_or_undo(struct job *job)
{
    size_t disks = job->survey.members->disk_count;
    job_prepare_undo(job);

    if (!job_save(job))
        return false;
    if (service_restart(&job->service))
        return true;

    /* The restart has failed. Undo the edit, unless the record has already gained or lost a disk.
     * Without the stop, systemd's next attempt could change the record after this check. */
    bool is_reloaded = service_stop(&job->service);
    if (is_reloaded)
        is_reloaded = job_reload(job);
    if (is_reloaded && job->survey.members && job->survey.members->disk_count == disks)
        job_undo(job);
    (void)service_start(&job->service);
    return false;
}

/* The signals are held while a running service restarts. systemd would complete the restart without
 * this process, but could not undo a change that fails. */
bool job_restart_or_undo(struct job *job)
{
    if (job->service.is_active)
        signals_hold();
    bool ok = restart_or_undo(job);
    signals_release();
    return ok;
}
