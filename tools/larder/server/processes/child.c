/* Starts child processes, and relays their output. */
#include "tools/larder/server/processes/child.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "tools/larder/terminal/output.h"

enum {
    ARGUMENT_MAX = 64 * 1024,
    ARGUMENTS_MAX = 128,
    /* This many reads empty a full pipe. The limit keeps a noisy child from delaying the others. */
    READS_MAX = 16
};

/* --- The command line --- */

void child_set_path(struct child *child, const char *label, const char *path)
{
    child->label = label;
    child->is_too_long = false;
    child->hides_output = false;
    buf_clear(&child->arguments);
    child_add(child, "%s", path);
}

void child_set_program(struct child *child, const char *label, const char *program)
{
    char self[PATH_MAX], path[PATH_MAX + NAME_MAX];
    ssize_t len = readlink("/proc/self/exe", self, sizeof self);
    const char *slash = len > 0 ? memrchr(self, '/', (size_t)len) : NULL;
    (void)snprintf(path, sizeof path, "%.*s%s", slash ? (int)(slash - self) + 1 : 0, self, program);
    child_set_path(child, label, path);
}

void child_add(struct child *child, const char *format, ...)
{
    char argument[ARGUMENT_MAX];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(argument, sizeof argument, format, args);
    va_end(args);

    if (len < 0 || len >= ARGUMENT_MAX)
        child->is_too_long = true;
    else
        buf_add(&child->arguments, argument, (size_t)len + 1);
}

/* Fills `argv` with pointers to the arguments. Returns false if they are incomplete. */
static bool split_arguments(const struct child *child, char *argv[ARGUMENTS_MAX + 1])
{
    size_t count = 0, at = 0;
    while (at < child->arguments.len && count < ARGUMENTS_MAX) {
        argv[count] = child->arguments.data + at;
        at += strlen(argv[count]) + 1;
        count++;
    }
    argv[count] = NULL;
    return count && at == child->arguments.len && !child->is_too_long;
}

/* --- Starting --- */

/* Forks with all signals blocked in the child, until accept_signals(). */
static pid_t fork_without_signals(void)
{
    sigset_t all, before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);

    pid_t pid = fork();
    if (pid != 0)
        (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return pid;
}

/* Drops the parent's handlers, and unblocks all signals. A handler would otherwise swallow a signal
 * that was sent to the child before its program has started. */
static bool accept_signals(void)
{
    for (int number = 1; number < NSIG; number++) {
        struct sigaction action;
        if (!sigaction(number, NULL, &action) && action.sa_handler != SIG_IGN)
            (void)signal(number, SIG_DFL);
    }

    sigset_t none;
    (void)sigemptyset(&none);
    return !sigprocmask(SIG_SETMASK, &none, NULL);
}

/*
 * Runs in the new process. The child gets a session of its own, so that Ctrl-C reaches only the
 * parent, which then stops its children in the right order.
 *
 * If the parent dies, the child gets SIGKILL, which frees its port and its locks at once for the
 * next start. That loses no acknowledged write.
 */
static void execute(char **argv, const struct child *child, int output, pid_t parent)
{
    static const char failure[] = "the program could not be executed\n";
    (void)unsetenv("NOTIFY_SOCKET"); /* Only the parent reports to the service manager. */
    (void)umask(umask(0) | S_IRWXO); /* Other users must not read the index. */

    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    int input = child->input ? child->input : null;
    int results = child->hides_output ? null : output;
    if (child->results)
        results = child->results;

    /* The parent may have died before prctl() took effect, which getppid() shows. */
    bool ok = setsid() >= 0 && !prctl(PR_SET_PDEATHSIG, SIGKILL) && getppid() == parent;
    if (ok)
        ok = null >= 0 && dup2(input, STDIN_FILENO) >= 0 && dup2(results, STDOUT_FILENO) >= 0 &&
             dup2(output, STDERR_FILENO) >= 0;
    if (ok)
        ok = accept_signals();
    if (ok)
        (void)execvp(argv[0], argv);

    (void)!write(output, failure, sizeof failure - 1);
    _exit(127);
}

bool child_start(struct child *child)
{
    char *argv[ARGUMENTS_MAX + 1];
    int ends[2];
    child->started_ms = loop_now_ms();

    if (!split_arguments(child, argv)) {
        output_error("cannot start %s: its command line is too long", child->label);
        return false;
    }
    if (strchr(argv[0], '/') && access(argv[0], X_OK)) {
        output_error("cannot run %s: %s. Keep larder, larder-master and larder-volume in one "
                     "directory",
                     argv[0], strerror(errno));
        return false;
    }

    if (pipe2(ends, O_CLOEXEC)) {
        output_error("cannot start %s: %s", argv[0], strerror(errno));
        return false;
    }

    pid_t parent = getpid();
    pid_t pid = -1;
    if (fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0)
        pid = fork_without_signals();
    if (pid == 0)
        execute(argv, child, ends[1], parent);

    if (pid < 0) {
        output_error("cannot start %s: %s", argv[0], strerror(errno));
        (void)close(ends[0]);
    } else {
        child->pid = pid;
        child->output = ends[0];
    }
    (void)close(ends[1]);
    return pid > 0;
}

void child_signal(const struct child *child, int number)
{
    if (child->pid)
        (void)kill(child->pid, number);
}

/* --- Output and exit --- */

/* Prints the first `len` bytes of the buffer as a line, and removes them and their newline. */
static void print_line(struct child *child, size_t len)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "[%s] %.*s", child->label, (int)len, child->line);
    if (!child->noise || !strstr(buf_text(&text), child->noise))
        output_note(buf_text(&text));

    if (len < child->line_len)
        len++;
    child->line_len -= len;
    memmove(child->line, child->line + len, child->line_len);
}

bool child_relay_output(struct child *child)
{
    for (int i = 0; i < READS_MAX; i++) {
        ssize_t n = read(child->output, child->line + child->line_len,
                         sizeof child->line - child->line_len);
        if (n <= 0)
            return n < 0;
        child->line_len += (size_t)n;

        for (const char *end; (end = memchr(child->line, '\n', child->line_len));)
            print_line(child, (size_t)(end - child->line));
        if (child->line_len == sizeof child->line)
            print_line(child, child->line_len);
    }
    return true;
}

/* The output is read after waitpid(), so that the last lines of a child are not lost. */
bool child_poll(struct child *child)
{
    if (!child->pid)
        return false;

    bool exited = waitpid(child->pid, &child->status, WNOHANG) == child->pid;
    (void)child_relay_output(child);
    if (!exited)
        return false;

    if (child->line_len)
        print_line(child, child->line_len);
    (void)close(child->output);
    child->pid = 0;
    return true;
}

const char *child_read_output(struct child *child, unsigned ms)
{
    size_t len = 0;
    if (child_start(child)) {
        uint64_t until_ms = loop_now_ms() + ms;
        struct pollfd source = {.fd = child->output, .events = POLLIN};
        for (uint64_t now_ms; (now_ms = loop_now_ms()) < until_ms;) {
            if (poll(&source, 1, (int)(until_ms - now_ms)) <= 0)
                break;
            ssize_t n = read(child->output, child->line + len, sizeof child->line - 1 - len);
            if (n <= 0)
                break;
            len += (size_t)n;
        }

        child_signal(child, SIGKILL);
        (void)waitpid(child->pid, &child->status, 0);
        (void)close(child->output);
        child->pid = 0;
    }

    child->line[len] = 0;
    return child->line;
}

bool child_exited_with(const struct child *child, int code)
{
    return WIFEXITED(child->status) && WEXITSTATUS(child->status) == code;
}

bool child_was_killed(const struct child *child)
{
    return WIFSIGNALED(child->status);
}

const char *child_describe_exit(const struct child *child)
{
    static char text[100];
    if (child_was_killed(child))
        (void)snprintf(text, sizeof text, "was ended by signal %d (%s)", WTERMSIG(child->status),
                       strsignal(WTERMSIG(child->status)));
    else
        (void)snprintf(text, sizeof text, "exited with status %d", WEXITSTATUS(child->status));
    return text;
}

void child_free(struct child *child)
{
    if (child->pid)
        (void)close(child->output);
    buf_free(&child->arguments);
    child->is_too_long = false;
}
