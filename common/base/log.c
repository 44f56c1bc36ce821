/*
 * This file formats log lines and writes them to standard error. A line is built on the stack, so
 * logging works even if the process is out of memory.
 *
 * After log_start(), lines are appended to one of two buffers while the log thread writes out the
 * other. If standard error blocks, for example because its pipe is full or the disk hangs, only the
 * log thread waits. The descriptor is not made non-blocking, because other processes may share it.
 *
 * Once the active buffer is full, all new lines are dropped until the log thread swaps the buffers.
 * The thread then logs the number of dropped lines, so every gap in the log is marked.
 */
#include "common/base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/attr.h"
#include "common/base/control_characters.h"
#include "common/base/log_notice.h"
#include "common/base/log_observer.h"
#include "common/base/text.h"
#include "common/base/thread.h"

enum {
    LINE_SIZE = 4096,         /* The maximum length of a line in bytes, including the newline. */
    BUFFER_SIZE = 128 * 1024, /* The size of each of the two buffers. */
    FINISH_TIMEOUT_MS = 1000 /* How long an exiting process waits for queued lines to be written. */
};

static struct {
    pthread_mutex_t lock; /* Protects the other members. It is never held during I/O. */
    pthread_cond_t more;  /* Signaled when there is work for the log thread. */
    unsigned active;      /* The index of the buffer that receives new lines. */
    size_t used;          /* The number of bytes in the active buffer. */
    unsigned dropped;     /* The number of lines dropped since the active buffer filled up. */
    bool reopen;
    char text[2][BUFFER_SIZE];
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER, .more = PTHREAD_COND_INITIALIZER};

static atomic_bool started;        /* The log thread is running. */
static atomic_bool busy;           /* Some queued lines have not been written yet. */
static atomic_uint_least64_t lost; /* The total number of lines lost. */
static char log_path[PATH_MAX]; /* The path of standard error, or "" if it is not a regular file. */

/* The lowest level that is logged. */
static _Atomic int min_level = LOG_INFO;

static log_observer *current_observer;

/* The names of the levels, indexed by enum log_level. */
static const char *const level_names[] = {"debug", "info", "warn", "error"};

void log_set_level(enum log_level level)
{
    atomic_store(&min_level, (int)level);
}

void log_observe(log_observer *observer)
{
    current_observer = observer;
}

/* Writes the current UTC time in RFC 3339 format, such as "2026-11-21T14:30:00.123Z". Returns the
 * length, or 0 if the clock's value cannot be converted to a date. */
static int format_time(char *to, size_t max)
{
    struct timespec now;
    struct tm parts;
    clock_gettime(CLOCK_REALTIME, &now);
    if (!gmtime_r(&now.tv_sec, &parts))
        return 0;

    size_t len = strftime(to, max, "%Y-%m-%dT%H:%M:%S", &parts);
    int more = snprintf(to + len, max - len, ".%03ldZ", now.tv_nsec / 1000000);
    return (int)len + (more > 0 ? more : 0);
}

/* Replaces control characters with '?', so that untrusted input can neither start a new log line
 * nor send commands to a terminal. */
static void mask_controls(char *text, size_t len)
{
    for (size_t i = 0; i < len;) {
        const unsigned char *at = (unsigned char *)text + i;
        size_t n = *at < 0x80 ? 1 : text_utf8(at, len - i);
        bool is_control = n ? control_code(at) >= 0 : *at < 0xa0;
        n = n ? n : 1;
        if (is_control)
            memset(text + i, '?', n);
        i += n;
    }
}

/* Formats a complete line, and returns its length including the newline. */
static size_t format_line(char line[LINE_SIZE], enum log_level level, const char *component,
                          const char *format, va_list args)
{
    int len = format_time(line, 64);
    len += snprintf(line + len, 128, " %s %.40s ", level_names[level], component);
    int more = vsnprintf(line + len, LINE_SIZE - 1 - (size_t)len, format, args);
    /* vsnprintf() returns the untruncated length, so the sum is capped below. */
    if (more > 0)
        len += more;
    if ((size_t)len > LINE_SIZE - 2)
        len = LINE_SIZE - 2;

    mask_controls(line, (size_t)len);
    line[len++] = '\n';
    return (size_t)len;
}

/* Writes one line, normally with a single write(), so that lines from several threads or processes
 * do not interleave. It waits even if another process has made the descriptor non-blocking. Returns
 * false on an error. */
static bool write_line(const char *line, size_t len)
{
    while (len > 0) {
        ssize_t written = write(STDERR_FILENO, line, len);
        struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
        if (written < 0 && errno == EAGAIN)
            (void)poll(&ready, 1, -1);
        else if (written < 0 && errno != EINTR)
            return false;
        else if (written > 0) {
            line += written;
            len -= (size_t)written;
        }
    }
    return true;
}

/* Queues a line for the log thread, or drops it if the buffer is full. It never waits for I/O. */
static void enqueue(const char *line, size_t len)
{
    (void)pthread_mutex_lock(&queue.lock);
    if (queue.dropped || queue.used + len > BUFFER_SIZE) {
        queue.dropped++;
        atomic_fetch_add(&lost, 1);
    } else {
        memcpy(queue.text[queue.active] + queue.used, line, len);
        queue.used += len;
        atomic_store(&busy, true);
    }
    (void)pthread_mutex_unlock(&queue.lock);
    (void)pthread_cond_signal(&queue.more);
}

static PRINTF_LIKE(3, 0) void log_line(enum log_level level, const char *component,
                                       const char *format, va_list args)
{
    int saved = errno;
    char line[LINE_SIZE];
    size_t len = format_line(line, level, component, format, args);
    if (current_observer)
        current_observer(level, line, len);
    if (atomic_load(&started))
        enqueue(line, len);
    else
        (void)write_line(line, len);
    errno = saved;
}

void log_event(enum log_level level, const char *component, const char *format, ...)
{
    if ((int)level < atomic_load_explicit(&min_level, memory_order_relaxed))
        return;
    va_list args;
    va_start(args, format);
    log_line(level, component, format, args);
    va_end(args);
}

void log_notice(enum log_level level, const char *component, const char *format, ...)
{
    if (atomic_load_explicit(&min_level, memory_order_relaxed) == LOG_ERROR)
        return;
    va_list args;
    va_start(args, format);
    log_line(level, component, format, args);
    va_end(args);
}

uint64_t log_lost(void)
{
    return atomic_load(&lost);
}

/* --- The log thread --- */

/* Writes a message from the log thread itself, bypassing the buffers, which may be full. */
static PRINTF_LIKE(2, 3) bool log_directly(enum log_level level, const char *format, ...)
{
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    size_t len = format_line(line, level, "log", format, args);
    va_end(args);
    return write_line(line, len);
}

/* Sets `log_path` if standard error is a regular file. The path remains empty, and the file is
 * never reopened, if the file has been deleted or is not visible under that path. */
static void find_path(void)
{
    struct stat opened;
    struct stat named;
    ssize_t len = readlink("/proc/self/fd/2", log_path, sizeof log_path - 1);
    log_path[len > 0 ? len : 0] = '\0';
    if (fstat(STDERR_FILENO, &opened) || !S_ISREG(opened.st_mode) || stat(log_path, &named) ||
        named.st_dev != opened.st_dev || named.st_ino != opened.st_ino)
        log_path[0] = '\0';
}

/* Reopens the log file. If standard output is the same file, it is redirected too, because it would
 * otherwise keep the old file's disk space in use after the file is deleted. */
static void reopen_file(void)
{
    struct stat old;
    struct stat output;
    if (!log_path[0] || fstat(STDERR_FILENO, &old))
        return;

    int fd =
        open(log_path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, old.st_mode & 0777);
    if (fd < 0) {
        (void)log_directly(
            LOG_ERROR,
            "doing=\"open %s again\" error=\"%s\" advice=\"logging continues in the old file; "
            "check the directory's owner and mode, and send SIGHUP again\"",
            log_path, strerror(errno));
        return;
    }

    if (fstat(STDOUT_FILENO, &output) == 0 && output.st_dev == old.st_dev &&
        output.st_ino == old.st_ino)
        (void)dup2(fd, STDOUT_FILENO);
    (void)dup2(fd, STDERR_FILENO);
    (void)close(fd);
}

/* Writes the lines one at a time. Returns how many could not be written, for example because the
 * disk is full or the pipe is closed. */
static unsigned write_lines(const char *text, size_t len)
{
    unsigned failed = 0;
    for (const char *end = text + len; text < end;) {
        size_t line = (size_t)((const char *)memchr(text, '\n', (size_t)(end - text)) - text) + 1;
        if (!write_line(text, line))
            failed++;
        text += line;
    }
    atomic_fetch_add(&lost, failed);
    return failed;
}

/* The main function of the log thread, which runs until the process exits. */
static void *write_log(void *)
{
    unsigned unreported = 0; /* Lost lines that the log does not mention yet. */
    for (;;) {
        (void)pthread_mutex_lock(&queue.lock);
        while (!queue.used && !queue.reopen) {
            atomic_store(&busy, false);
            (void)pthread_cond_wait(&queue.more, &queue.lock);
        }

        /* Take the filled buffer, and let new lines go to the other one. */
        const char *text = queue.text[queue.active];
        size_t used = queue.used;
        unsigned dropped = queue.dropped;
        bool reopen = queue.reopen;
        queue.active = !queue.active;
        queue.used = 0;
        queue.dropped = 0;
        queue.reopen = false;
        (void)pthread_mutex_unlock(&queue.lock);

        if (reopen)
            reopen_file();
        unreported += write_lines(text, used) + dropped;

        if (!unreported)
            continue;
        if (log_directly(
                LOG_WARN,
                "lines_lost=%u because=\"standard error was blocked or could not be written\"",
                unreported))
            unreported = 0;
    }
    return NULL;
}

void log_reopen(void)
{
    (void)pthread_mutex_lock(&queue.lock);
    queue.reopen = true;
    (void)pthread_mutex_unlock(&queue.lock);
    (void)pthread_cond_signal(&queue.more);
}

/* --- Startup and exit --- */

/* This function polls instead of taking the lock, so that a signal handler can call it. */
void log_finish(void)
{
    const struct timespec step = {.tv_nsec = 1000000};
    for (unsigned ms = 0; atomic_load(&busy) && ms < FINISH_TIMEOUT_MS; ms++)
        (void)nanosleep(&step, NULL);
}

/* Gives the log thread time to finish, and raises the signal again. SA_RESETHAND has restored the
 * default action, which takes place when this handler returns. */
static void on_crash(int number)
{
    log_finish();
    (void)raise(number);
}

void log_start(void)
{
    static const int crashes[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT};
    pthread_t thread;

    find_path();
    if (!thread_start(&thread, write_log, NULL))
        return;
    (void)pthread_detach(thread);
    atomic_store(&started, true);
    (void)atexit(log_finish);

    for (size_t i = 0; i < countof(crashes); i++) {
        struct sigaction before;
        struct sigaction ours = {.sa_handler = on_crash, .sa_flags = (int)SA_RESETHAND};
        /* Do not replace an existing handler, such as a sanitizer's. */
        if (sigaction(crashes[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            (void)sigaction(crashes[i], &ours, NULL);
    }
}
