/*
 * Downloads an object to a file or to standard output, and verifies its MD5. A regular file is
 * either written completely or left unchanged.
 */
#ifndef LARDER_TOOLS_DOWNLOAD_H
#define LARDER_TOOLS_DOWNLOAD_H

#include <stdbool.h>

#include "common/base/attr.h"

struct download {
    struct client *client;
    struct http_fetcher *fetcher; /* Used for requests to volume servers. */
    const struct key *key;
    /* The path as the user typed it, or "-" for standard output. Symbolic links are followed. */
    const char *file;
    /* For a download that is part of a bulk operation, the file's name within `dir`; otherwise
     * NULL. If it is set, `file` is used only in messages, symbolic links are not followed,
     * requests to a busy master are retried, and an interruption is not reported. */
    const char *name;
    int dir;
    /* Turns off the retries after a master has responded that it is busy, as with a 503. A master
     * that does not respond is still retried. This flag matters only if `name` is set. */
    bool no_busy_retry;
    /* Fail if the object is not text, and filter control characters for a terminal. */
    bool text_only;
    struct progress_share *share;
};

enum download_result { DOWNLOAD_DONE, DOWNLOAD_FAILED, DOWNLOAD_DISK_FULL };

/* Runs the download, and prints an error if it fails. Call interrupt_watch() first. */
enum download_result download_run(const struct download *download) MUST_CHECK;

#endif
