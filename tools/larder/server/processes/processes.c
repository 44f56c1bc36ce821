/* The event loop of `larder server`: one poll() on a signalfd and on the children's pipes. */
#include "tools/larder/server/processes/processes.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/base/reload.h"
#include "common/format/wake_hours.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/output.h"

enum {
    DELAY_MIN_MS = 100,
    DELAY_MAX_MS = 30000,
    STABLE_MS = 10000, /* A process that has run this long is restarted with the minimum delay. */
    STOP_MS = 15000,   /* Servers give their requests ten seconds to finish. */
    KILL_MS = 5000,    /* A process that waits for a hung disk does not react even to SIGKILL. */
    STOP_POLL_MS = 100
};

static bool is_stop_pending(void)
{
    sigset_t pending;
    return !sigpending(&pending) &&
           (sigismember(&pending, SIGINT) == 1 || sigismember(&pending, SIGTERM) == 1);
}

struct processes *processes_new(void)
{
    sigset_t signals;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGHUP);
    (void)sigaddset(&signals, SIGCHLD);
    (void)signal(SIGCHLD, SIG_DFL); /* If it were ignored, waitpid() would find no children. */
    (void)signal(SIGPIPE, SIG_IGN);
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);

    /* `larder reload` sends SIGHUP only to a process whose name marks it as a server. */
    (void)prctl(PR_SET_NAME, "larder-server");
    http_fetch_set_stop(is_stop_pending);

    struct processes *processes = xcalloc(1, sizeof *processes);
    processes->signals = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (processes->signals < 0) {
        output_error("cannot watch for signals: %s", strerror(errno));
        free(processes);
        return NULL;
    }

    processes->mounts = open("/proc/self/mounts", O_RDONLY | O_CLOEXEC);
    return processes;
}

void processes_free(struct processes *processes)
{
    for (size_t i = 0; i < PROCESSES; i++)
        child_free(&processes->list[i].child);
    (void)close(processes->signals);
    if (processes->mounts >= 0)
        (void)close(processes->mounts);
    free(processes);
}

/* --- Starting and restarting --- */

/* A process that still runs is only marked as wanted again. That happens after a signal to stop,
 * which makes every process unwanted while a check may be in progress. A second child would take
 * the first one's place in `child`. */
bool processes_start(struct process *process)
{
    process->wanted = true;
    process->delay_ms = 0;
    if (process->child.pid)
        return true;
    return child_start(&process->child);
}

void processes_restart(struct process *process)
{
    process->restarting = process->child.pid != 0;
    child_signal(&process->child, SIGTERM);
}

static void schedule_restart(struct process *process)
{
    bool was_stable = loop_now_ms() - process->child.started_ms >= STABLE_MS;
    process->delay_ms = was_stable || !process->delay_ms ? DELAY_MIN_MS : 2 * process->delay_ms;
    if (process->delay_ms > DELAY_MAX_MS)
        process->delay_ms = DELAY_MAX_MS;
    process->due_ms = loop_now_ms() + process->delay_ms;
}

static void handle_exit(struct processes *processes, struct process *process)
{
    bool expected = process->restarting || !process->wanted;
    process->restarting = false;
    if (expected)
        return;

    /*
     * During the start, an exit means that the store cannot run, unless the process is optional or
     * a signal has ended it.
     */
    if (!processes->have_started && !process->is_optional && !child_was_killed(&process->child)) {
        process->wanted = false;
        processes->failed = &process->child;
        return;
    }

    schedule_restart(process);
    output_error("[%s] %s; starting it again in %.1f s", process->child.label,
                 child_describe_exit(&process->child), process->delay_ms / 1000.0);
}

static void restart_if_due(struct process *process)
{
    if (!process->wanted || process->child.pid || loop_now_ms() < process->due_ms)
        return;

    bool lacks_file = process->needs[0] && access(process->needs, F_OK);
    if (lacks_file && !process->lacks_file)
        output_error("[%s] is not restarted until %s is back (%s). Mount the disk again, or mount "
                     "a new disk and run 'larder disk replace DIR'",
                     process->child.label, process->needs, strerror(errno));
    process->lacks_file = lacks_file;

    if (lacks_file)
        return;
    if (!child_start(&process->child))
        schedule_restart(process);
}

/* --- Signals --- */

/* Passes a reload on to the master and the volume servers, and reports the combined result. */
static void reload(const struct processes *processes, const siginfo_t *hangup)
{
    SCOPED_BUF failures = {};
    for (size_t i = PROCESS_MASTER; i < PROCESS_ETCD; i++) {
        const struct child *child = &processes->list[i].child;
        SCOPED_BUF why = {};
        if (child->pid && !reload_request(child->pid, &why))
            buf_addf(&failures, "\n  [%s] %s", child->label, buf_text(&why));
    }
    reload_respond(hangup, &failures);
}

/* The signalfd only wakes up poll(). The signals are fetched with sigtimedwait(), which provides
 * the siginfo_t that reload_respond() needs. */
static void handle_signals(struct processes *processes)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGCHLD};
    for (size_t i = 0; i < countof(numbers); i++) {
        sigset_t one;
        siginfo_t info;
        (void)sigemptyset(&one);
        (void)sigaddset(&one, numbers[i]);
        int number = sigtimedwait(&one, &info, &(struct timespec){});

        processes->stops += number == SIGINT || number == SIGTERM;
        if (number == SIGHUP && processes->have_started)
            reload(processes, &info);
    }
}

/* Kills all processes if another disk of a store has been mounted over the home directory. The
 * master and etcd create and delete their files by path, also when they stop normally. They would
 * now do so among the files of that other disk. */
static void kill_if_covered(struct processes *processes)
{
    const struct disk *home = processes->home;
    processes->is_covered |=
        home && files_are_covered(home) && files_exist_at_path(home, RECORD_FILE);
    for (size_t i = 0; i < PROCESSES && processes->is_covered; i++) {
        processes->list[i].wanted = false;
        child_signal(&processes->list[i].child, SIGKILL);
    }
}

bool processes_wait(struct processes *processes, unsigned ms)
{
    struct pollfd sources[2 + PROCESSES] = {{.fd = processes->signals, .events = POLLIN},
                                            {.fd = processes->mounts, .events = POLLPRI}};
    nfds_t count = 2;
    for (size_t i = 0; i < PROCESSES; i++) {
        const struct process *process = &processes->list[i];
        if (process->child.pid)
            sources[count++] = (struct pollfd){.fd = process->child.output, .events = POLLIN};
        else if (process->wanted && ms > DELAY_MIN_MS)
            ms = DELAY_MIN_MS; /* It is waiting to be restarted. */
    }

    (void)poll(sources, count, (int)ms);
    kill_if_covered(processes);
    handle_signals(processes);

    for (size_t i = 0; i < PROCESSES; i++) {
        struct process *process = &processes->list[i];
        process->wanted = process->wanted && !processes->stops;
        if (child_poll(&process->child))
            handle_exit(processes, process);
        restart_if_due(process);
    }

    return !processes->stops && !processes->failed && !processes->is_covered;
}

/* --- Stopping --- */

/* Signals the processes from `first` to before `end`, and waits for them to exit. A second Ctrl-C
 * ends the wait for SIGTERM. Returns whether they have all exited. */
static bool signal_and_wait(struct processes *processes, size_t first, size_t end, int number,
                            unsigned ms)
{
    uint64_t until_ms = loop_now_ms() + ms;
    for (size_t i = first; i < end; i++)
        child_signal(&processes->list[i].child, number);

    for (size_t i = first; i < end; i++)
        while (processes->list[i].child.pid) {
            if (loop_now_ms() >= until_ms || (number == SIGTERM && processes->stops > 1))
                return false;
            (void)processes_wait(processes, STOP_POLL_MS);
        }
    return true;
}

/* Returns how long the processes may take to stop. With --wake-hours, a server can wait for two
 * spin-ups: one for its requests, and one to release the disks. A server with --config gets that
 * time too, because the option may be in its file. */
static unsigned stop_limit_ms(const struct processes *processes, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        const struct buf *arguments = &processes->list[i].child.arguments;
        for (size_t at = 0; at < arguments->len; at += strlen(arguments->data + at) + 1)
            if (!strncmp(arguments->data + at, "--wake-hours=", strlen("--wake-hours=")) ||
                !strncmp(arguments->data + at, "--config=", strlen("--config=")))
                return STOP_MS + 2 * SPIN_UP_MS;
    }
    return STOP_MS;
}

static bool stop_range(struct processes *processes, size_t first, size_t end)
{
    if (signal_and_wait(processes, first, end, SIGTERM, stop_limit_ms(processes, first, end)))
        return true;
    if (signal_and_wait(processes, first, end, SIGKILL, KILL_MS))
        return true;

    output_error("a server does not exit, probably because its disk hangs");
    return false;
}

bool processes_stop_one(struct processes *processes, size_t position)
{
    processes->list[position].wanted = false;
    return stop_range(processes, position, position + 1);
}

void processes_stop(struct processes *processes)
{
    processes->have_started = false;
    for (size_t i = 0; i < PROCESSES; i++)
        processes->list[i].wanted = false;
    (void)stop_range(processes, 0, PROCESS_VOLUMES);
    (void)stop_range(processes, PROCESS_VOLUMES, PROCESS_ETCD);
    (void)stop_range(processes, PROCESS_ETCD, PROCESSES);
}
