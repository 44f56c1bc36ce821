/* The event loop of `larder server`: one poll() on a signalfd and on the children's pipes. */
#include "tools/larder/server/processes/parts.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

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
    STABLE_MS = 10000, /* A part that has run this long is restarted with the minimum delay. */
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

struct parts *parts_new(void)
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
    struct parts *parts = calloc(1, sizeof *parts);
    if (parts && (parts->signals = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK)) >= 0) {
        parts->mounts = open("/proc/self/mounts", O_RDONLY | O_CLOEXEC);
        return parts;
    }
    output_error("cannot watch for signals: %s", strerror(errno));
    free(parts);
    return NULL;
}

void parts_free(struct parts *parts)
{
    for (size_t i = 0; i < PARTS; i++)
        child_free(&parts->list[i].child);
    (void)close(parts->signals);
    if (parts->mounts >= 0)
        (void)close(parts->mounts);
    free(parts);
}

/* --- Starting and restarting --- */

/* A signal to stop makes every part unwanted while it still runs. A check that is in progress may
 * then try to start one, and a second process would take the first one's place in `child`. */
bool parts_start(struct part *part)
{
    part->wanted = true;
    part->delay_ms = 0;
    return part->child.pid || child_start(&part->child);
}

void parts_restart(struct part *part)
{
    part->restarting = part->child.pid != 0;
    child_signal(&part->child, SIGTERM);
}

static void schedule_restart(struct part *part)
{
    bool was_stable = loop_now_ms() - part->child.started_ms >= STABLE_MS;
    part->delay_ms = was_stable || !part->delay_ms ? DELAY_MIN_MS : 2 * part->delay_ms;
    if (part->delay_ms > DELAY_MAX_MS)
        part->delay_ms = DELAY_MAX_MS;
    part->due_ms = loop_now_ms() + part->delay_ms;
}

static void handle_exit(struct parts *parts, struct part *part)
{
    bool expected = part->restarting || !part->wanted;
    part->restarting = false;
    if (expected)
        return;
    if (!parts->have_started && !part->is_optional && !child_was_killed(&part->child)) {
        part->wanted = false;
        parts->failed = &part->child;
        return;
    }
    schedule_restart(part);
    output_error("[%s] %s; starting it again in %.1f s", part->child.label,
                 child_describe_exit(&part->child), part->delay_ms / 1000.0);
}

static void restart_if_due(struct part *part)
{
    if (!part->wanted || part->child.pid || loop_now_ms() < part->due_ms)
        return;
    bool lacks_file = part->needs[0] && access(part->needs, F_OK);
    if (lacks_file && !part->lacks_file)
        output_error("[%s] is not restarted until %s is back (%s). Mount the disk again, or stop "
                     "the store and start it with --replace",
                     part->child.label, part->needs, strerror(errno));
    part->lacks_file = lacks_file;
    if (!lacks_file && !child_start(&part->child))
        schedule_restart(part);
}

/* --- Signals --- */

/* Passes a reload on to the master and the volume servers, and reports the combined result. */
static void reload(const struct parts *parts, const siginfo_t *hangup)
{
    SCOPED_BUF failures = BUF_INIT;
    for (size_t i = PART_MASTER; i < PART_ETCD; i++) {
        const struct child *child = &parts->list[i].child;
        SCOPED_BUF why = BUF_INIT;
        if (child->pid && !reload_request(child->pid, &why))
            buf_addf(&failures, "\n  [%s] %s", child->label, buf_text(&why));
    }
    reload_respond(hangup, &failures);
}

/* The signalfd only wakes up poll(). The signals are fetched with sigtimedwait(), which provides
 * the siginfo_t that reload_respond() needs. */
static void handle_signals(struct parts *parts)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGCHLD};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        sigset_t one;
        siginfo_t info;
        (void)sigemptyset(&one);
        (void)sigaddset(&one, numbers[i]);
        int number = sigtimedwait(&one, &info, &(struct timespec){0});
        parts->stops += number == SIGINT || number == SIGTERM;
        if (number == SIGHUP && parts->have_started)
            reload(parts, &info);
    }
}

/* The master and etcd create and delete their files by path, also when they stop normally. They
 * would now do so among the files of the other disk. */
static void kill_if_covered(struct parts *parts)
{
    const struct disk *home = parts->home;
    parts->is_covered |= home && files_are_covered(home) && files_exist_at_path(home, RECORD_FILE);
    for (size_t i = 0; i < PARTS && parts->is_covered; i++) {
        parts->list[i].wanted = false;
        child_signal(&parts->list[i].child, SIGKILL);
    }
}

bool parts_wait(struct parts *parts, unsigned ms)
{
    struct pollfd sources[2 + PARTS] = {{.fd = parts->signals, .events = POLLIN},
                                        {.fd = parts->mounts, .events = POLLPRI}};
    nfds_t count = 2;
    for (size_t i = 0; i < PARTS; i++) {
        const struct part *part = &parts->list[i];
        if (part->child.pid)
            sources[count++] = (struct pollfd){.fd = part->child.output, .events = POLLIN};
        else if (part->wanted && ms > DELAY_MIN_MS)
            ms = DELAY_MIN_MS; /* It is waiting to be restarted. */
    }
    (void)poll(sources, count, (int)ms);
    kill_if_covered(parts);
    handle_signals(parts);
    for (size_t i = 0; i < PARTS; i++) {
        struct part *part = &parts->list[i];
        part->wanted = part->wanted && !parts->stops;
        if (child_poll(&part->child))
            handle_exit(parts, part);
        restart_if_due(part);
    }
    return !parts->stops && !parts->failed && !parts->is_covered;
}

/* --- Stopping --- */

/* Signals the parts from `first` to before `end`, and waits for them to exit. A second Ctrl-C
 * ends the wait for SIGTERM. Returns whether they have all exited. */
static bool signal_and_wait(struct parts *parts, size_t first, size_t end, int number, unsigned ms)
{
    uint64_t until_ms = loop_now_ms() + ms;
    for (size_t i = first; i < end; i++)
        child_signal(&parts->list[i].child, number);
    for (size_t i = first; i < end; i++)
        while (parts->list[i].child.pid) {
            if (loop_now_ms() >= until_ms || (number == SIGTERM && parts->stops > 1))
                return false;
            (void)!parts_wait(parts, STOP_POLL_MS);
        }
    return true;
}

/* With --wake-hours, which may also be in its file of options, a server can wait for two spin-ups:
 * one for its requests, and one to release the disks. */
static unsigned stop_limit_ms(const struct parts *parts, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        const struct buf *arguments = &parts->list[i].child.arguments;
        for (size_t at = 0; at < arguments->len; at += strlen(arguments->data + at) + 1)
            if (!strncmp(arguments->data + at, "--wake-hours=", strlen("--wake-hours=")) ||
                !strncmp(arguments->data + at, "--config=", strlen("--config=")))
                return STOP_MS + 2 * SPIN_UP_MS;
    }
    return STOP_MS;
}

static bool stop_range(struct parts *parts, size_t first, size_t end)
{
    if (signal_and_wait(parts, first, end, SIGTERM, stop_limit_ms(parts, first, end)) ||
        signal_and_wait(parts, first, end, SIGKILL, KILL_MS))
        return true;
    output_error("a server does not exit, probably because its disk hangs");
    return false;
}

bool parts_stop_one(struct parts *parts, size_t position)
{
    parts->list[position].wanted = false;
    return stop_range(parts, position, position + 1);
}

void parts_stop(struct parts *parts)
{
    parts->have_started = false;
    for (size_t i = 0; i < PARTS; i++)
        parts->list[i].wanted = false;
    (void)stop_range(parts, 0, PART_VOLUMES);
    (void)stop_range(parts, PART_VOLUMES, PART_ETCD);
    (void)stop_range(parts, PART_ETCD, PARTS);
}
