/*
 * What the program says to people. Errors and progress go to standard error, results to standard
 * output. One lock over all of it, so threads may speak; a progress line that stands on the
 * terminal is wiped before anything else is written.
 */
#ifndef LARDER_TOOLS_OUTPUT_H
#define LARDER_TOOLS_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

/* "larder: …" and a newline, on standard error. */
void output_error(const char *format, ...) PRINTF_LIKE(1, 2);

/* "larder: WHAT PATH: WHY", with a '?' for each control character of the path. */
void output_file_error(const char *what, const char *path, const char *why);

/* Text for standard output, as it is. */
void say(const char *format, ...) PRINTF_LIKE(1, 2);
void output_bytes(const void *bytes, size_t len);

/* A line that the next one replaces; only where standard error is a terminal. "" wipes it. */
void output_transient(const char *line);

/* A line of progress where it is not. */
void output_note(const char *line);

/* True where standard error is a terminal. */
bool output_is_terminal(void);

/* Flushes standard output. False where something could not be written (said already): a result
 * that was cut short, by a full disk for one, must not look like success. */
bool output_flush(void) MUST_CHECK;

/* --- Progress of long work: done, total, rate, time left. On a terminal one line that is written
 * over a few times a second; elsewhere a plain line every few seconds. --- */

struct progress;
struct buf;

/* `label` ("scanning") and `unit` ("files") must outlive it. `total`: how many units there will be,
 * 0 where nobody knows; then progress_advance() tells how far it is. NULL: no memory. */
struct progress *progress_new(const char *label, const char *unit, uint64_t total) MUST_CHECK;

/* Of bytes that are moved. NULL also without a terminal. */
struct progress *progress_of_bytes(const char *label, uint64_t total) MUST_CHECK;

/* Wipes the line, and frees. */
void progress_free(struct progress *progress);

/* Adds `count` units done, and says so where it is time to. Any thread. */
void progress_add(struct progress *progress, uint64_t count);

/* Adds to the part of the whole (0 to 1) that is done, where the total is not known. */
void progress_advance(struct progress *progress, double part);

/* Says how much is done of how much, where both may change; `total` 0: not known. */
void progress_set(struct progress *progress, uint64_t done, uint64_t total);

/* What one piece of work has added to a progress, so that a second try is not counted again. */
struct progress_share {
    struct progress *progress; /* NULL: none is shown */
    uint64_t counted;
};

/* That piece has come so far. NULL is fine. */
void progress_reach(struct progress_share *share, uint64_t done);

/* --- What has come of it, on standard output --- */

/* A line, as progress_counts() has it. */
void progress_say(const char *text, const uint64_t *numbers);

/* A row of a table: what, how many, what that means. A zero is left out, unless `meaning` is "". */
void progress_row(int width, const char *what, uint64_t number, const char *meaning);

/* --- Pure; for tests too. --- */

struct progress_figures {
    const char *label;
    const char *unit; /* NULL: bytes, as progress_bytes() has them */
    uint64_t done;
    uint64_t total; /* 0: not known */
    double part;    /* 0 to 1; used where the total is not known; below 0: not known either */
    uint64_t elapsed_ms;
};

/* Appends "scanning: 1,200 of 4,000 files (30 %), 400/s, 0:07 left". */
void progress_text(struct buf *out, const struct progress_figures *figures);

/* Appends a number with commas between thousands. */
void progress_number(struct buf *out, uint64_t number);

/* Appends "512B", "1.5G": three digits at most, as `ls -h` does it. */
void progress_bytes(struct buf *out, uint64_t bytes);

/* Appends the text, with the next of the numbers for each '#' in it. A '~' is the "s" of a plural,
 * and is left out if the preceding number is 1. */
void progress_counts(struct buf *out, const char *text, const uint64_t *numbers);

/* Appends "0:07", "12:30", "3:05:00", "2d 04:00". */
void progress_duration(struct buf *out, uint64_t ms);

#endif
