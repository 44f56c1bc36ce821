/*
 * Prints results, errors and progress.
 *
 * One lock covers both output streams. It ensures that the progress line is erased before anything
 * else is written, and that lines from different threads do not mix. stdio's own locks are not
 * enough, because erasing and writing are separate calls.
 */
#include "tools/larder/terminal/output.h"

#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "tools/larder/terminal/control_filter.h"
#include "tools/larder/terminal/output_observer.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool transient_shown; /* Whether a transient line is on the terminal. Protected by `lock`. */
static output_observer *current_observer;
static thread_local bool mutes_errors;

void output_observe(output_observer *observer)
{
    current_observer = observer;
}

void output_mute_errors(bool mutes)
{
    mutes_errors = mutes;
}

bool output_is_terminal(void)
{
    return isatty(STDERR_FILENO) == 1;
}

/* Erases the transient line, by returning to its start and clearing to its end (ECMA-48). */
static void erase_locked(void)
{
    if (transient_shown)
        (void)fputs("\r\033[K", stderr);
    transient_shown = false;
}

/* Returns whether the stream is a terminal. The result is cached, because `larder ls` may write
 * millions of lines. */
static bool is_terminal_locked(const FILE *stream)
{
    static int known[] = {-1, -1};
    int *cached = &known[stream == stdout];
    if (*cached < 0)
        *cached = isatty(stream == stdout ? STDOUT_FILENO : STDERR_FILENO);
    return *cached;
}

/* Writes text, and filters its control characters if the stream is a terminal. Keys, metadata and
 * server messages may all contain them. A pipe or a file gets the exact bytes, because scripts need
 * those. */
static void write_locked(FILE *stream, const char *text, size_t len)
{
    if (!is_terminal_locked(stream)) {
        (void)fwrite(text, 1, len, stream);
        return;
    }

    struct control_filter filter = {};
    SCOPED_BUF shown = {};
    control_filter_add(&filter, text, len, &shown);
    control_filter_end(&filter, &shown);
    (void)fwrite(buf_text(&shown), 1, shown.len, stream);
}

static PRINTF_LIKE(2, 0) void print_locked(FILE *stream, const char *format, va_list args)
{
    char *text;
    if (!is_terminal_locked(stream) && !current_observer) {
        (void)vfprintf(stream, format, args);
        return;
    }

    int len = vasprintf(&text, format, args);
    if (len < 0)
        out_of_memory();
    if (current_observer)
        current_observer(stream == stdout ? OUTPUT_RESULT : OUTPUT_ERROR, text);
    write_locked(stream, text, (size_t)len);
    free(text);
}

/* Errors in writing to standard error are ignored, because there is nowhere to report them. */
void output_error(const char *format, ...)
{
    if (mutes_errors)
        return;

    va_list args;
    va_start(args, format);
    (void)pthread_mutex_lock(&lock);
    erase_locked();
    (void)fputs("larder: ", stderr);
    print_locked(stderr, format, args);
    (void)fputc('\n', stderr);
    (void)pthread_mutex_unlock(&lock);
    va_end(args);
}

void output_file_error(const char *what, const char *path, const char *why)
{
    SCOPED_BUF shown = {};
    for (; *path; path++)
        buf_add(&shown, (unsigned char)*path < ' ' ? "?" : path, 1);
    output_error("%s %s: %s", what, buf_text(&shown), why);
}

/* The text is buffered by stdio, and output_flush() reports any write error. */
void say(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)pthread_mutex_lock(&lock);
    erase_locked();
    print_locked(stdout, format, args);
    (void)pthread_mutex_unlock(&lock);
    va_end(args);
}

void output_bytes(const void *bytes, size_t len)
{
    SCOPED_LOCK(&lock);
    erase_locked();
    write_locked(stdout, bytes, len);
}

void output_transient(const char *line)
{
    if (!output_is_terminal())
        return;
    SCOPED_LOCK(&lock);
    erase_locked();
    write_locked(stderr, line, strlen(line));
    (void)fflush(stderr);
    transient_shown = *line != 0;
}

static void print_note(const char *line)
{
    SCOPED_LOCK(&lock);
    erase_locked();
    write_locked(stderr, line, strlen(line));
    (void)fputc('\n', stderr);
}

void output_note(const char *line)
{
    if (current_observer)
        current_observer(OUTPUT_NOTE, line);
    print_note(line);
}

/* ferror() also detects earlier writes that failed, whose results were not checked. */
bool output_flush(void)
{
    bool ok = fflush(stdout) == 0 && !ferror(stdout);
    if (!ok)
        output_error("could not write the result to standard output: %s", strerror(errno));
    return ok;
}

/* --- Progress --- */

/* The intervals between progress updates on a terminal, and in a file or pipe. */
enum { TERMINAL_EVERY_MS = 200, PLAIN_EVERY_MS = 5000 };

struct progress {
    pthread_mutex_t lock; /* Protects all other members. */
    struct progress_figures figures;
    uint64_t started_ms; /* The start time, from loop_now_ms(). */
    uint64_t printed_ms; /* When the last line was printed. */
    unsigned every_ms;   /* TERMINAL_EVERY_MS or PLAIN_EVERY_MS. */
};

struct progress *progress_new(const char *label, const char *unit, uint64_t total)
{
    struct progress *progress = xcalloc(1, sizeof *progress);
    (void)pthread_mutex_init(&progress->lock, NULL);
    progress->figures =
        (struct progress_figures){.label = label, .unit = unit, .total = total, .part = -1};
    progress->started_ms = progress->printed_ms = loop_now_ms();
    progress->every_ms = output_is_terminal() ? TERMINAL_EVERY_MS : PLAIN_EVERY_MS;
    return progress;
}

struct progress *progress_new_bytes(const char *label, uint64_t total)
{
    return output_is_terminal() ? progress_new(label, NULL, total) : NULL;
}

void progress_free(struct progress *progress)
{
    if (!progress)
        return;
    output_transient("");
    (void)pthread_mutex_destroy(&progress->lock);
    free(progress);
}

/* Prints the progress if the interval has passed. Many threads call this often, and most calls
 * return at the first comparison. */
static void show_if_due_locked(struct progress *progress)
{
    uint64_t now = loop_now_ms();
    if (now - progress->printed_ms < progress->every_ms)
        return;

    progress->printed_ms = now;
    progress->figures.elapsed_ms = now - progress->started_ms;
    SCOPED_BUF line = {};
    progress_text(&line, &progress->figures);
    if (progress->every_ms == TERMINAL_EVERY_MS)
        output_transient(buf_text(&line));
    else
        print_note(buf_text(&line));
}

void progress_add(struct progress *progress, uint64_t count)
{
    SCOPED_LOCK(&progress->lock);
    progress->figures.done += count;
    show_if_due_locked(progress);
}

/* This prints nothing, because callers also call progress_add(), which does. */
void progress_advance(struct progress *progress, double part)
{
    SCOPED_LOCK(&progress->lock);
    if (progress->figures.part < 0)
        progress->figures.part = 0;
    progress->figures.part += part;
}

void progress_set(struct progress *progress, uint64_t done, uint64_t total)
{
    SCOPED_LOCK(&progress->lock);
    progress->figures.done = done;
    progress->figures.total = total;
    show_if_due_locked(progress);
}

void progress_share_update(struct progress_share *share, uint64_t done)
{
    if (share && share->progress && done > share->counted) {
        progress_add(share->progress, done - share->counted);
        share->counted = done;
    }
}

/* --- Formatting --- */

void progress_number(struct buf *out, uint64_t number)
{
    if (number >= 1000) {
        progress_number(out, number / 1000);
        buf_addf(out, ",%03u", (unsigned)(number % 1000));
    } else {
        buf_addf(out, "%u", (unsigned)number);
    }
}

void progress_bytes(struct buf *out, uint64_t bytes)
{
    static const char units[] = "BKMGTPE";
    double amount = (double)bytes;
    size_t unit = 0;
    for (; amount >= 1000 && unit + 2 < sizeof units; unit++)
        amount /= 1024;
    buf_addf(out, unit && amount < 10 ? "%.1f%c" : "%.0f%c", amount, units[unit]);
}

void progress_counts(struct buf *out, const char *text, const uint64_t *numbers)
{
    uint64_t last = 0;
    for (; *text; text++) {
        if (*text == '#') {
            last = *numbers++;
            progress_number(out, last);
        } else if (*text == '~') {
            buf_adds(out, last == 1 ? "" : "s");
        } else {
            buf_addc(out, *text);
        }
    }
}

void progress_print(const char *text, const uint64_t *numbers)
{
    SCOPED_BUF out = {};
    progress_counts(&out, text, numbers);
    say("%s\n", buf_text(&out));
}

void progress_row(int width, const char *what, uint64_t number, const char *meaning)
{
    SCOPED_BUF text = {};
    progress_number(&text, number);
    if (number || !*meaning)
        say("  %-*s %12s  %s\n", width, what, buf_text(&text), meaning);
}

void progress_duration(struct buf *out, uint64_t ms)
{
    unsigned long long seconds = (ms + 500) / 1000;
    unsigned long long minutes = seconds / 60;
    unsigned long long hours = minutes / 60;
    if (hours >= 48)
        buf_addf(out, "%llud %02llu:%02llu", hours / 24, hours % 24, minutes % 60);
    else if (hours)
        buf_addf(out, "%llu:%02llu:%02llu", hours, minutes % 60, seconds % 60);
    else
        buf_addf(out, "%llu:%02llu", minutes, seconds % 60);
}

/* Returns the fraction of the work that is done, from 0 to 1, or a negative number if it is not
 * known. */
static double part_done(const struct progress_figures *figures)
{
    double part = figures->total ? (double)figures->done / (double)figures->total : figures->part;
    return part > 1 ? 1 : part;
}

/* Estimates the remaining time from the average rate so far. Returns -1 if there is no estimate. */
static int64_t left_ms(const struct progress_figures *figures)
{
    double part = part_done(figures);
    /* The rate is not meaningful at the very start. */
    if (part <= 0.0001 || figures->elapsed_ms < 500)
        return -1;
    double left = (double)figures->elapsed_ms * (1 - part) / part;
    return left < 1e15 ? (int64_t)left : -1;
}

void progress_text(struct buf *out, const struct progress_figures *figures)
{
    void (*add)(struct buf *, uint64_t) = figures->unit ? progress_number : progress_bytes;

    buf_addf(out, "%s: ", figures->label);
    add(out, figures->done);
    if (figures->total) {
        buf_adds(out, " of ");
        add(out, figures->total);
    }
    if (figures->unit)
        buf_addf(out, " %s", figures->unit);

    double part = part_done(figures);
    if (part >= 0)
        buf_addf(out, " (%u %%)", (unsigned)(part * 100));

    buf_adds(out, ", ");
    /* Show the average rate since the start. Directory listings arrive in bursts, so the current
     * rate would fluctuate too much. */
    double elapsed_ms = (double)figures->elapsed_ms;
    add(out, figures->elapsed_ms ? (uint64_t)((double)figures->done * 1000 / elapsed_ms) : 0);
    buf_adds(out, "/s");

    int64_t left = left_ms(figures);
    if (left >= 0) {
        buf_adds(out, ", ");
        progress_duration(out, (uint64_t)left);
        buf_adds(out, " left");
    }
}
