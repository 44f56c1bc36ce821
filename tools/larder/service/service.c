/* Runs systemctl as root, and larder's own commands as the service's user. */
#include "tools/larder/service/service.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/files/durable.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/signals.h"
#include "tools/larder/service/unfinished.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define LOCK_FILE "/run/larder-command.lock"

enum { OUTPUT_MAX = 512 * 1024, NOT_EXECUTED = 127, SERVICE_UMASK = 027 };

/* --- Identities --- */

/* The saved IDs stay root's, which also keeps the service's user from tracing this process. A
 * process that another user has started keeps its identity. */
static void become(uid_t uid, gid_t gid)
{
    uid_t real, effective, saved;
    if (!getresuid(&real, &effective, &saved) && saved != 0)
        return;

    if (!setresuid(0, 0, 0) && !setresgid(gid, gid, 0) && !setresuid(uid, uid, 0))
        return;
    output_error("cannot change to the user with the ID %u: %s", uid, strerror(errno));
    _exit(EXIT_FAILED);
}

void service_become_root(void)
{
    become(0, 0);
}

void service_become_user(const struct service *service)
{
    become(service->uid, service->gid);
}

/* --- Running programs --- */

/* Executes the command in a child that has just been forked, and does not return. `words` has the
 * arguments, each followed by a NUL. If `user` is set, the child gets neither root's environment
 * nor its terminal or other open files, because the service's user can trace that child. */
static void execute(const struct service *user, const struct buf *words, int input, int output,
                    int errors)
{
    char **argv = (char **)xcalloc(words->len + 1, sizeof *argv);
    if (!words->len || dup2(input, STDIN_FILENO) < 0 || dup2(output, STDOUT_FILENO) < 0 ||
        dup2(errors, STDERR_FILENO) < 0)
        _exit(NOT_EXECUTED);

    for (size_t at = 0, count = 0; at < words->len; at += strlen(words->data + at) + 1)
        argv[count++] = words->data + at;

    if (!user) {
        (void)setsid(); /* Ctrl-C and a hangup must not reach systemctl. */
        (void)execvp(words->data, argv);
        _exit(NOT_EXECUTED);
    }

    (void)umask(SERVICE_UMASK);
    closefrom(STDERR_FILENO + 1);
    if (setsid() >= 0 && !setresgid(user->gid, user->gid, user->gid) &&
        !setresuid(user->uid, user->uid, user->uid) && !chdir("/") &&
        !prctl(PR_SET_PDEATHSIG, SIGKILL) && !prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
        (void)execve(words->data, argv, (char *[]){"PATH=/usr/local/bin:/usr/bin:/bin", NULL});
    output_file_error("the service's user cannot run", words->data, strerror(errno));
    _exit(NOT_EXECUTED);
}

/* Returns a file in memory that has `content`, or is empty if that is NULL. Returns -1 on
 * failure. */
static int open_memory(const struct buf *content)
{
    int fd = memfd_create("larder", MFD_CLOEXEC);
    if (fd < 0 || !content)
        return fd;

    if (!durable_write_all(fd, buf_text(content), content->len) && lseek(fd, 0, SEEK_SET) == 0)
        return fd;
    (void)close(fd);
    return -1;
}

/* Copies a child's messages to standard error until they end, and closes the pipe. */
static void relay(const int ends[2])
{
    char line[CHILD_LINE_MAX];
    (void)close(ends[1]);
    FILE *messages = fdopen(ends[0], "r");
    while (messages && fgets(line, sizeof line, messages)) {
        line[strcspn(line, "\n")] = 0;
        output_note(line);
    }

    if (messages)
        (void)fclose(messages);
    else
        (void)close(ends[0]);
}

bool service_run(const struct service *service, struct child *command, const struct buf *input,
                 struct buf *output)
{
    int ends[2] = {-1, -1}, status = -1;
    bool has_pipe = pipe2(ends, O_CLOEXEC) == 0;
    int in = open_memory(input);
    int out = output ? open_memory(NULL) : ends[1];

    (void)output_flush();
    (void)signal(SIGCHLD, SIG_DFL);
    pid_t pid = -1;
    if (command->is_too_long)
        errno = E2BIG;
    else if (has_pipe && in >= 0 && out >= 0)
        pid = fork();
    if (pid == 0)
        execute(service, &command->arguments, in, out, ends[1]);
    if (pid < 0)
        output_file_error("cannot run", command->label, strerror(errno));

    if (has_pipe)
        relay(ends);
    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }

    if (output && out >= 0) {
        char text[BUFSIZ];
        for (ssize_t at = 0; at < OUTPUT_MAX;) {
            ssize_t len = pread(out, text, sizeof text, at);
            if (len <= 0)
                break;
            buf_add(output, text, (size_t)len);
            at += len;
        }
        (void)close(out);
    }

    if (in >= 0)
        (void)close(in);
    child_free(command);
    command->status = status;
    return status == 0;
}

void service_begin_setup(const struct service *service, struct child *command)
{
    child_set_program(command, "larder server", "larder");
    child_add(command, "server");
    child_add(command, "--config=%s", buf_text(&service->conf_path));
    child_add(command, "--setup-only");

    /* After a reinstallation, the missing file keeps an old server.conf from changing the store. A
     * file that exists is left out, because the commands have their own checks for empty disks. */
    if (access(SERVICE_STATE_DIR, F_OK) == 0 && access(SERVICE_STATE_FILE, F_OK))
        child_add(command, "--state-file=" SERVICE_STATE_FILE);
}

/* Runs one of systemd's programs for the unit, as the present user. It prints no error itself. */
static bool run_for_unit(const char *program, const char *const *words, struct buf *output)
{
    struct child command = {};
    child_set_path(&command, program, program);
    for (; *words; words++)
        child_add(&command, "%s", *words);
    child_add(&command, SERVICE_UNIT);
    return service_run(NULL, &command, NULL, output);
}

/* --- Finding the service --- */

/* Sets `value` to a property of the unit. It is empty if systemd is not running. */
static const char *show(const char *property, struct buf *value)
{
    buf_clear(value);
    if (access("/run/systemd/system", F_OK) == 0)
        (void)run_for_unit("systemctl", (const char *[]){"show", "--value", "-p", property, NULL},
                           value);
    buf_truncate(value, strcspn(buf_text(value), "\n"));
    return buf_text(value);
}

/* Updates the service's state, and returns whether the unit has failed. */
static bool learn_state(struct service *service)
{
    SCOPED_BUF value = {};
    if (!service->has_unit) /* job_reload() learns the state from the disks' locks. */
        return false;

    const char *state = show("ActiveState", &value);
    service->is_active = strcmp(state, "active") == 0;
    service->is_stopped = strcmp(state, "inactive") == 0 || strcmp(state, "failed") == 0;
    return strcmp(state, "failed") == 0;
}

bool service_open(struct service *service, const char *by_hand)
{
    SCOPED_BUF value = {};
    *service = (struct service){.has_unit = true};
    network_host_name(service->host_name);
    local_config_find_dir(&service->config_dir);
    buf_adds(&service->state_dir, SERVICE_STATE_DIR);
    buf_addf(&service->conf_path, "%s/server.conf", buf_text(&service->config_dir));
    buf_addf(&service->token_path, "%s/token", buf_text(&service->config_dir));
    buf_addf(&service->secret_path, "%s/secret", buf_text(&service->config_dir));
    buf_addf(&service->marks_path, "%s/" UNFINISHED_FILE, buf_text(&service->config_dir));

    const struct passwd *user = NULL;
    if (service->config_dir.len)
        user = getpwnam(show("User", &value));
    if (!user) {
        output_error("this command manages the package's service, " SERVICE_UNIT
                     ", which this machine does not have. %s",
                     by_hand);
        return false;
    }

    service->uid = user->pw_uid;
    service->gid = user->pw_gid;
    if (geteuid() != 0 || initgroups(buf_text(&value), service->gid)) {
        output_error("only root can manage the service " SERVICE_UNIT
                     " on %s. Run the command with sudo on that machine",
                     service->host_name);
        return false;
    }

    bool is_confined = strcmp(show("ProtectSystem", &value), "strict") == 0;
    buf_addf(&service->writable, SERVICE_STATE_DIR " %s",
             is_confined ? show("ReadWritePaths", &value) : "/");

    (void)learn_state(service);
    service_become_user(service);
    return true;
}

bool service_has_unit(void)
{
    SCOPED_BUF dir = {}, user = {};
    local_config_find_dir(&dir);
    return dir.len && *show("User", &user);
}

bool service_open_without_unit(struct service *service, const char *dir)
{
    SCOPED_BUF record = {};
    struct stat info;
    *service = (struct service){.uid = geteuid(), .gid = getegid()};
    network_host_name(service->host_name);
    buf_adds(&service->writable, "/");
    service_use_disk(service, dir);

    /* No link is followed, or the store's user could choose whose privileges the job keeps. */
    buf_addf(&record, "%s/" RECORD_FILE, dir);
    if (lstat(buf_text(&record), &info)) {
        output_error("cannot read %s: %s. Add --store DIR, with a disk of the store that works",
                     buf_text(&record), strerror(errno));
        return false;
    }
    if (info.st_uid == service->uid)
        return true;

    /* The server must be able to use the files that the job creates. */
    if (service->uid != 0 || setgroups(1, &info.st_gid)) {
        output_error("the store in %s belongs to the user with the ID %u. Run the command as that "
                     "user, or as root",
                     dir, info.st_uid);
        return false;
    }
    service->uid = info.st_uid;
    service->gid = info.st_gid;
    service_become_user(service);
    return true;
}

/* The files are in a folder, because editing one locks its directory, as the server does too. */
void service_use_disk(struct service *service, const char *dir)
{
    buf_clear(&service->disk);
    buf_adds(&service->disk, dir);
    buf_clear(&service->state_dir);
    buf_addf(&service->state_dir, "%s/" SERVICE_JOBS_FOLDER, dir);
    buf_clear(&service->marks_path);
    buf_addf(&service->marks_path, "%s/" SERVICE_JOBS_FOLDER "/" UNFINISHED_FILE, dir);
}

void service_close(struct service *service)
{
    if (service->owes_start)
        (void)service_start(service);

    service_unlock(service);
    buf_free(&service->config_dir);
    buf_free(&service->conf_path);
    buf_free(&service->token_path);
    buf_free(&service->secret_path);
    buf_free(&service->marks_path);
    buf_free(&service->state_dir);
    buf_free(&service->disk);
    buf_free(&service->writable);
}

const char *service_how_to_start(const struct service *service)
{
    return service->has_unit ? "run 'systemctl start " SERVICE_UNIT "'" : "start 'larder server'";
}

const char *service_how_to_stop(const struct service *service)
{
    return service->has_unit ? "run 'systemctl stop " SERVICE_UNIT "'" : "stop 'larder server'";
}

const char *service_log_name(const struct service *service)
{
    return service->has_unit ? "'journalctl -u " SERVICE_UNIT "'" : "the log of 'larder server'";
}

enum lifetime service_lifetime_of(const struct service *service, const char *path)
{
    SCOPED_BUF value = {}, pattern = {};
    const char *top = files_is_inside(path, "/tmp") ? "/tmp" : "/var/tmp";
    if (!service->has_unit || !files_is_inside(path, top))
        return PATH_LASTS;

    /* Find the place where systemd keeps the service's own copy of that directory. */
    buf_addf(&pattern, "%s/systemd-private-*-" SERVICE_UNIT ".service-*/tmp", top);
    for (const char *at = path + strlen(top); *at; at++)
        buf_addf(&pattern, "%s%c", strchr("*?[\\", *at) ? "\\" : "", *at);

    glob_t found = {};
    service_become_root();
    bool is_private = strcmp(show("PrivateTmp", &value), "yes") == 0;
    bool exists = glob(buf_text(&pattern), 0, NULL, &found) == 0;
    service_become_user(service);
    globfree(&found);

    if (exists && !service->is_stopped)
        return PATH_IS_AT_RISK;
    return is_private ? PATH_IS_TEMPORARY : PATH_LASTS;
}

/* --- Changing the service --- */

bool service_lock(struct service *service)
{
    SCOPED_BUF path = {};
    if (service->has_unit) {
        buf_adds(&path, LOCK_FILE);
        service_become_root();
    } else {
        buf_addf(&path, "%s/lock", buf_text(&service->state_dir));
        (void)mkdir(buf_text(&service->state_dir), 0700);
    }

    int fd = open(buf_text(&path), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB))
        output_note("Waiting for another command that is changing this machine.");
    service->lock_fd = fd < 0 ? 0 : fd;

    bool ok = fd >= 0 && flock(fd, LOCK_EX) == 0;
    if (!ok)
        output_file_error("cannot lock", buf_text(&path), strerror(errno));

    (void)learn_state(service);
    service_become_user(service);
    return ok;
}

void service_unlock(struct service *service)
{
    if (service->lock_fd)
        (void)close(service->lock_fd);
    service->lock_fd = 0;
}

/* Appends the last lines that the unit has logged since that time. It asks for them in reverse,
 * because before systemd 254, --since and --lines otherwise select the first lines. */
static void read_log(time_t since, struct buf *log)
{
    SCOPED_BUF option = {}, lines = {};
    buf_addf(&option, "--since=@%lld", (long long)since);
    const char *const words[] = {"-qn12", "-ocat", "--reverse", buf_text(&option), "-u", NULL};
    (void)run_for_unit("journalctl", words, &lines);

    while (lines.len) {
        const char *newline = memrchr(lines.data, '\n', lines.len - 1);
        const char *last = newline ? newline + 1 : lines.data;
        buf_adds(log, last);
        buf_truncate(&lines, (size_t)(last - lines.data));
    }
}

/* Runs `systemctl VERB OPTION` as root, and updates the service's state. The option may be NULL.
 * After a failure, it prints the last lines that the unit has logged since. */
static bool control(struct service *service, const char *verb, const char *option)
{
    SCOPED_BUF log = {};
    time_t began = time(NULL);

    service_become_root();
    /* Reset systemd's limit of five starts in ten seconds. An inactive unit may not be loaded. */
    bool has_failed = learn_state(service);
    if (has_failed || !service->is_stopped)
        (void)run_for_unit("systemctl", (const char *[]){"reset-failed", NULL}, NULL);

    bool ok = run_for_unit("systemctl", (const char *[]){verb, "--quiet", option, NULL}, NULL);
    if (!ok)
        read_log(began, &log);

    (void)learn_state(service);
    service_become_user(service);

    if (log.len)
        output_note(buf_text(&log));
    if (!ok)
        output_error("could not %s the service. Correct the cause that 'journalctl -u " SERVICE_UNIT
                     "' shows, and run the command again",
                     verb);
    return ok;
}

bool service_stop(struct service *service)
{
    assert(service->has_unit);
    if (!service->is_stopped) {
        signals_hold();
        service->owes_start = true;
    }
    return control(service, "stop", NULL);
}

bool service_start(struct service *service)
{
    if (!service->has_unit) {
        if (!service->is_active)
            output_error("'larder server' is not running. Start it as usual, and run this command "
                         "again where it runs, as with 'docker exec'");
        return service->is_active;
    }

    if (!service->is_active)
        output_note("Starting the service.");

    /* If this process has stopped the service, it holds the signals. A start can take hours, so it
     * first only gives systemd the order, and releases the signals before it waits. */
    bool ok = true;
    if (service->owes_start) {
        ok = control(service, "start", "--no-block");
        service->owes_start = false;
        signals_release();
    }
    if (!ok)
        return false;
    return control(service, "start", NULL);
}

bool service_restart(struct service *service)
{
    output_note("Restarting the service.");
    return control(service, "restart", NULL);
}

bool service_enable(struct service *service)
{
    return control(service, "enable", NULL);
}
