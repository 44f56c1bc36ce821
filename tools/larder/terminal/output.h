/*
 * Prints results to standard output, and errors and progress to standard error. Any thread may
 * print. On a terminal, control characters are filtered (see control_filter.h), and the progress
 * line is erased before anything else is written.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

/* Prints "larder: ", the message and a newline to standard error. */
void output_error(const char *format, ...) PRINTF_LIKE(1, 2);

/* Prints "larder: WHAT PATH: WHY". Control characters in the path are replaced by '?'. */
void output_file_error(const char *what, const char *path, const char *why);

/* These two functions print to standard output, and add no newline. */
void say(const char *format, ...) PRINTF_LIKE(1, 2);
void output_bytes(const void *bytes, size_t len);

/* Shows a line that the next output replaces; "" only erases it. Does nothing unless standard error
 * is a terminal. */
void output_transient(const char *line);

/* Prints a permanent line to standard error, without the "larder: " prefix. */
void output_note(const char *line);

/* Returns whether standard error is a terminal. */
bool output_is_terminal(void);

/* Flushes standard output. If any write has failed, it prints an error and returns false. Commands
 * must check this, so that a result truncated by a full disk does not look like success. */
[[nodiscard]] bool output_flush(void);

/*
 * --- Progress indicators ---
 *
 * An indicator shows the amount done, the total, the rate and the remaining time. On a terminal, it
 * rewrites one line several times per second. Otherwise it prints a new line every five seconds.
 */

struct progress;
struct buf;

/* Creates a progress indicator. `label` ("scanning") and `unit` ("files") must outlive it. `total`
 * is the expected number of units. If that is not known, pass 0, and optionally report fractions
 * with progress_advance(). */
[[nodiscard]] struct progress *progress_new(const char *label, const char *unit, uint64_t total);

/* Creates an indicator that counts bytes. Also returns NULL if standard error is not a terminal. */
[[nodiscard]] struct progress *progress_new_bytes(const char *label, uint64_t total);

/* Erases the line and frees the indicator, which may be NULL. No other thread may still use it. */
void progress_free(struct progress *progress);

/* Adds `count` completed units, and updates the display if it is due. Any thread may call this. */
void progress_add(struct progress *progress, uint64_t count);

/* Adds `part` to the completed fraction (0 to 1), which is used if the total is not known. */
void progress_advance(struct progress *progress, double part);

/* Sets the number of completed units and the total, which is 0 if it is not known. */
void progress_set(struct progress *progress, uint64_t done, uint64_t total);

/* One task's contribution to an indicator. It prevents a retry from being counted twice. */
struct progress_share {
    struct progress *progress; /* NULL if no progress is shown. */
    uint64_t counted;
};

/* Records that the task has completed `done` units in total. `share` may be NULL. */
void progress_share_update(struct progress_share *share, uint64_t done);

/* --- Summaries, printed to standard output --- */

/* Prints a line formatted by progress_counts(). */
void progress_print(const char *text, const uint64_t *numbers);

/* Prints a table row with a label, a number and an explanation. A row whose number is 0 is omitted,
 * unless `meaning` is "". */
void progress_row(int width, const char *what, uint64_t number, const char *meaning);

/* --- Formatting functions, which print nothing --- */

struct progress_figures {
    const char *label;
    const char *unit; /* NULL to format the numbers with progress_bytes(). */
    uint64_t done;
    uint64_t total; /* 0 if the total is not known. */
    /* The completed fraction (0 to 1), used if `total` is 0. It is negative if it is not known. */
    double part;
    uint64_t elapsed_ms;
};

/* Appends a progress line such as "scanning: 1,200 of 4,000 files (30 %), 400/s, 0:07 left". */
void progress_text(struct buf *out, const struct progress_figures *figures);

/* Appends a number with commas between thousands. */
void progress_number(struct buf *out, uint64_t number);

/* Appends a size in a short form, such as "512B" or "1.5G", like `ls -h`. */
void progress_bytes(struct buf *out, uint64_t bytes);

/* Appends `text`, replacing each '#' with the next of `numbers`. A '~' becomes a plural "s", or
 * nothing if the preceding number is 1. */
void progress_counts(struct buf *out, const char *text, const uint64_t *numbers);

/* Appends a duration such as "0:07", "12:30", "3:05:00" or "2d 04:00". */
void progress_duration(struct buf *out, uint64_t ms);
