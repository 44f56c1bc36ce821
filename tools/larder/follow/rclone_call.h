/*
 * Runs one rclone process, and exchanges a stream of bytes with it. rclone is ended if it stalls
 * while the caller waits for it, or if a signal arrives. By default its messages are kept, so that
 * the caller can decide which failures are worth printing.
 *
 * A call belongs to the thread that starts it, and rclone dies with that thread.
 */
#pragma once

#include "tools/larder/server/processes/child.h"

enum { RCLONE_EXIT_NO_DIRECTORY = 3 }; /* rclone's exit status for a missing directory or bucket. */

enum rclone_call_state {
    CALL_IDLE, /* rclone has not been started, or could not be. */
    CALL_RUNNING,
    CALL_EXITED,
    CALL_ENDED /* larder has ended rclone. */
};

/* Begin with a zeroed struct, give `child` its command line, and call rclone_call_free() in any
 * case. */
struct rclone_call {
    struct child child;
    bool prints_messages; /* They are printed as they arrive, except for `child.noise`. */
    /* Unless this is NULL, each wait calls it repeatedly, and ends rclone if it returns false. */
    bool (*may_continue)(void *arg);
    void *arg;

    enum rclone_call_state state;
    int stream;          /* larder's end of the stream, or -1 after it has been closed. */
    struct buf messages; /* The beginning of rclone's standard error, unless that is printed. */
};

/* Ends rclone if it is still running, and leaves a zeroed struct. */
void rclone_call_free(struct rclone_call *call);

/* Starts rclone for rclone_call_read(). `names` is NULL, or has the lines of its standard input. If
 * the start fails, so does rclone_call_wait(). */
void rclone_call_start_reading(struct rclone_call *call, const struct buf *names);
/* Starts rclone for rclone_call_write(). */
void rclone_call_start_writing(struct rclone_call *call);

/* Reads standard output. Returns the number of bytes, which is 0 at the end and after a failure. */
[[nodiscard]] size_t rclone_call_read(struct rclone_call *call, void *to, size_t max);
[[nodiscard]] bool rclone_call_write(struct rclone_call *call, const char *data, size_t len);

/* Closes the stream, waits for rclone, and returns whether it has succeeded. */
[[nodiscard]] bool rclone_call_wait(struct rclone_call *call);
[[nodiscard]] bool rclone_call_exited_with(const struct rclone_call *call, int status);
/* Returns whether the messages contain any of the texts, which end with NULL. */
[[nodiscard]] bool rclone_call_mentions(const struct rclone_call *call, const char *const *texts);
void rclone_call_print_messages(const struct rclone_call *call);
