/*
 * A line is made on the stack, without allocation, so it can be logged where memory is out. In a
 * program that has called log_start() it then goes into one of two buffers, and a thread of the log
 * writes the other: whatever standard error is (a pipe or a terminal that nobody reads, a file on a
 * disk that hangs), only that thread waits for it. Its descriptor is left as it is, since others
 * may share it.
 *
 * Where a buffer is full, all lines are lost until the thread takes it; it says how many behind the
 * last that it has. So a log has gaps only where it says so.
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
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/base/thread.h"

enum {
    LINE_SIZE = 4096,         /* bytes at most, with its end */
    BUFFER_SIZE = 128 * 1024, /* of each buffer */
    FINISH_TIMEOUT_MS = 1000  /* the end of the process waits so long for what is not written yet */
};

static struct {
    pthread_mutex_t lock; /* guards what follows; held for a copy of a line at most */
    pthread_cond_t more;  /* there is something for the thread */
    unsigned active;      /* the buffer that takes lines now */
    size_t used;          /* of it */
    unsigned dropped;     /* lines lost since it was full */
    bool reopen;
    char text[2][BUFFER_SIZE];
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER, .more = PTHREAD_COND_INITIALIZER};

static atomic_bool started;        /* there is a thread that writes */
static atomic_bool busy;           /* it has something to write */
static atomic_uint_least64_t lost; /* lines, since the start */
static char log_path[PATH_MAX];    /* of the file that standard error is; "": it is none */

/* The lowest level that is written. Read by every thread, written at the start (and by tests). */
static _Atomic int min_level = LOG_INFO;

/* In the order of enum log_level. */
static const char *const level_names[] = {"debug", "info", "warn", "error"};

void log_set_level(enum log_level level)
{
    atomic_store(&min_level, (int)level);
}

/* "2026-11-21T14:30:00.123Z" (RFC 3339, in UTC): what every log collector reads. The length; 0
 * where the clock is so wrong that it is no date. */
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

/* A value from outside must not begin a line of its own, or send a command to a terminal. */
static void mask_controls(char *text, size_t len)
{
    for (size_t i = 0; i < len;) {
        const unsigned char *at = (unsigned char *)text + i;
        size_t n = *at < 0x80 ? 1 : text_utf8(at, len - i);
        bool c1 = n ? *at == 0xc2 && at[1] < 0xa0 : *at < 0xa0;
        n = n ? n : 1;
        if (*at < 0x20 || *at == 0x7f || c1)
            memset(text + i, '?', n);
        i += n;
    }
}

/* The length of the line, with its end. */
static size_t format_line(char line[LINE_SIZE], enum log_level level, const char *component,
                          const char *format, va_list args)
{
    int len = format_time(line, 64);
    len += snprintf(line + len, 128, " %s %.40s ", level_names[level], component);
    int more = vsnprintf(line + len, LINE_SIZE - 1 - (size_t)len, format, args);
    /* vsnprintf tells the length that it would have had. */
    if (more > 0)
        len += more;
    if ((size_t)len > LINE_SIZE - 2) /* cut: a line is never longer than this */
        len = LINE_SIZE - 2;
    mask_controls(line, (size_t)len);
    line[len++] = '\n';
    return (size_t)len;
}

/* Lines of several threads and processes do not mix, since each is one write. Where others have
 * made the descriptor non-blocking it is waited for all the same. */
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

/* Never waits for anything but other threads' copies. */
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

void log_event(enum log_level level, const char *component, const char *format, ...)
{
    if ((int)level < atomic_load_explicit(&min_level, memory_order_relaxed))
        return;
    int saved = errno;
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    size_t len = format_line(line, level, component, format, args);
    va_end(args);
    if (atomic_load(&started))
        enqueue(line, len);
    else
        (void)write_line(line, len);
    errno = saved;
}

uint64_t log_lost(void)
{
    return atomic_load(&lost);
}

/* --- The thread --- */

/* A line of the thread's own: it must not wait for room in a buffer that it has to empty. */
static PRINTF_LIKE(2, 3) bool log_directly(enum log_level level, const char *format, ...)
{
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    size_t len = format_line(line, level, "log", format, args);
    va_end(args);
    return write_line(line, len);
}

/* Where standard error is a file, by which path it is found. One that was moved away before the
 * start, or is not to be seen from here, is kept as it is. */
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

/* Standard output often is the same file, and would keep it on the disk when it is removed. */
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

/* How many of them could not be written (the disk is full, the reader is gone). */
static unsigned write_lines(const char *text, size_t len)
{
    unsigned failed = 0;
    for (const char *end = text + len; text < end;) {
        size_t line = (size_t)((const char *)memchr(text, '\n', (size_t)(end - text)) - text) + 1;
        failed += !write_line(text, line);
        text += line;
    }
    atomic_fetch_add(&lost, failed);
    return failed;
}

/* Runs until the process ends. */
static void *write_log(UNUSED void *arg)
{
    unsigned unreported = 0; /* lines that were lost */
    for (;;) {
        (void)pthread_mutex_lock(&queue.lock);
        while (!queue.used && !queue.reopen) {
            atomic_store(&busy, false);
            (void)pthread_cond_wait(&queue.more, &queue.lock);
        }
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
        if (unreported &&
            log_directly(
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

/* --- Beginning and end --- */

/* The thread goes on writing while this one waits, also in the handler of a signal: nothing here
 * takes a lock. */
void log_finish(void)
{
    const struct timespec step = {.tv_nsec = 1000000};
    for (unsigned ms = 0; atomic_load(&busy) && ms < FINISH_TIMEOUT_MS; ms++)
        (void)nanosleep(&step, NULL);
}

/* What the signal does by default follows when this returns. */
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
    for (size_t i = 0; i < sizeof crashes / sizeof crashes[0]; i++) {
        struct sigaction before;
        struct sigaction ours = {.sa_handler = on_crash, .sa_flags = (int)SA_RESETHAND};
        /* A sanitizer's handler stays. */
        if (sigaction(crashes[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            (void)sigaction(crashes[i], &ours, NULL);
    }
}
