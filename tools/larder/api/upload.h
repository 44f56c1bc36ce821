/*
 * Uploads a file or a stream as an object.
 *
 * A file is read in two passes. The first computes its MD5, and the second sends the file with that
 * MD5 in a Content-MD5 header. The master can therefore reject data that changed between the passes
 * or was corrupted in transit. A stream can be read only once, and is sent without a length. These
 * functions print an error if the input cannot be read, or if it has changed between the passes.
 */
#pragma once

#include "common/base/hashes/md5.h"
#include "tools/larder/terminal/output.h"

struct client;
struct key;

struct upload {
    const char *file; /* The name to use in messages. */
    int fd;
    int64_t length;    /* The size in bytes, or -1 for a stream. */
    bool is_regular;   /* Even a regular file is a stream if its size is wrong, as in /proc. */
    bool only_creates; /* Whether an existing object must not be replaced. */
    bool is_encrypted; /* Whether the store must encrypt the object with its key. */
    uint64_t modified_ms;
    char md5[MD5_HEX + 1];        /* The value for Content-MD5, or "" to send none. */
    bool failed;                  /* Whether an error about the input has been printed. */
    int64_t sent;                 /* The number of bytes read in the current pass. */
    struct progress_share *share; /* Receives the progress of the current pass. It may be NULL. */
};

/* Opens `file` relative to `dir`, with additional `flags` for openat(). If `file` is NULL, it uses
 * standard input. Call upload_close() even if this fails. */
[[nodiscard]] bool upload_open(struct upload *upload, int dir, const char *file, int flags);
void upload_close(struct upload *upload);

/* Returns whether the input is empty, and then sets its length to 0. Otherwise a stream has lost a
 * byte, and must not be sent. A terminal is not read, and does not count as empty. */
[[nodiscard]] bool upload_expect_empty(struct upload *upload);

/* Computes the MD5, unless it is already set or the input is a stream. Returns false on an error or
 * a signal. `share` may be NULL. */
[[nodiscard]] bool upload_digest(struct upload *upload, struct progress_share *share);

/* Sends the PUT, and returns the result of client_send(). A file can be sent again, but a stream
 * cannot. `type` is the Content-Type, or NULL or "" for none. */
[[nodiscard]] enum status upload_send(struct upload *upload, struct client *client,
                                      const struct key *key, const char *type,
                                      struct progress_share *share);
