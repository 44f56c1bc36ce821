/* Runs one rclone process for rclone.c, and ends it if it stalls or may no longer continue. */
#pragma once

#include "tools/larder/follow/rclone.h"

/* rclone logs this for a key that is no path. The survey of the source names such keys. */
#define RCLONE_ODD_KEY "Entry doesn't belong in directory"

#define RCLONE_CHECK_ADVICE                                                                        \
    "check it with 'rclone lsd', as the same user. For a larder store with its own CA, name "      \
    "that store's ca.pem in the variable SSL_CERT_FILE"

#define RCLONE_WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct rclone_run {
    const struct rclone_remotes *changes; /* Set if the run changes the target. */
    const char *names; /* The lines that name the only objects to work on, or NULL. */
    size_t names_len;
    size_t checkers;    /* The number of parallel lookups, or 0 for the default. */
    struct buf *output; /* Receives standard output, unless it is NULL. */
    /* In a listing, this function consumes the lines of `output` as they arrive. */
    void (*on_line)(void *arg, const char *line);
    void *arg;
    const char *noise;       /* Errors that contain this text are not copied. */
    bool is_immutable;       /* An object that differs is an error, and is not overwritten. */
    bool found_no_directory; /* Set by rclone_run(). */
};

/* Returns whether rclone succeeded. `words` are its arguments, followed by NULL. */
bool rclone_run(struct rclone_run *run, const char *const *words);
