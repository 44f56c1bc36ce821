/*
 * A child process of a `larder` command. By default, its standard output and standard error go to a
 * pipe, and child_poll() copies them line by line to the parent's standard error, after a label.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/attr.h"
#include "common/base/buf.h"

enum { CHILD_LINE_MAX = 8192 };

/* A zeroed struct is a child that has no command line and is not running. */
struct child {
    const char *label;    /* Names the child in the log. The caller owns the string. */
    struct buf arguments; /* The program and its arguments, each followed by a NUL. */
    bool is_too_long;     /* An argument did not fit, so the command line must not be run. */
    bool hides_output;    /* Standard output is discarded, and only standard error is copied. */
    int results;          /* Unless it is 0, this descriptor receives standard output instead. */
    int input;            /* Unless it is 0, this descriptor is standard input. */
    const char *noise;    /* Lines that contain this text are not copied. It may be NULL. */
    pid_t pid;            /* 0 unless the child is running. */
    int output;           /* The pipe, which is valid only while the child is running. */
    int status;           /* The result of waitpid() for the last run. */
    uint64_t started_ms;  /* When the last run started, from loop_now_ms(). */
    char line[CHILD_LINE_MAX]; /* Output that does not end with a newline yet. */
    size_t line_len;
};

/* Begins a new command line. `program` is the name of a program in the same directory as this
 * one. */
void child_set_program(struct child *child, const char *label, const char *program);
/* Works like that for a program at any path. */
void child_set_path(struct child *child, const char *label, const char *path);
/* Appends one argument. */
void child_add(struct child *child, const char *format, ...) PRINTF_LIKE(2, 3);

/* Starts the child. On failure, it prints an error and returns false. The kernel kills the child if
 * this process dies. */
[[nodiscard]] bool child_start(struct child *child);
/* Runs the child for up to `ms` milliseconds, and kills it if it is still running. Returns the
 * beginning of its output, or "" if it could not be started. The text is in `child->line`, so it is
 * valid only until the child is started again or freed. */
const char *child_read_output(struct child *child, unsigned ms);
/* Sends a signal if the child is running. */
void child_signal(const struct child *child, int number);
/* Copies a running child's waiting output, without blocking. Returns false once the child has
 * closed the pipe. */
bool child_relay_output(struct child *child);
/* Copies the output likewise. Returns true if the child has just exited. */
bool child_poll(struct child *child);
/* Returns whether the last run ended with exit status `code`. */
[[nodiscard]] bool child_exited_with(const struct child *child, int code);
/* Returns whether a signal ended the last run. */
[[nodiscard]] bool child_was_killed(const struct child *child);
/* Describes how the last run ended, as in "exited with status 1". The text is valid until the next
 * call. */
const char *child_describe_exit(const struct child *child);
void child_free(struct child *child);
