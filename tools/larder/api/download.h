/*
 * Downloads an object to a file or to standard output, and verifies its MD5. A regular file is
 * either written completely or left unchanged.
 */
#pragma once

#include "common/format/objects/version.h"

struct download {
    struct client *client;
    struct http_fetcher *fetcher; /* Used for requests to volume servers. */
    const struct key *key;
    struct version_id version; /* VERSION_NONE for the current object. */
    /* The path as the user typed it, or "-" for standard output. Symbolic links are followed. */
    const char *file;
    /*
     * The file's name within `dir` if the download is part of a bulk operation, and otherwise NULL.
     * In a bulk operation:
     *
     * - `file` is used only in messages.
     * - Symbolic links are not followed.
     * - A request is retried if the master is busy or unreachable.
     * - An interruption is not reported.
     */
    const char *name;
    int dir;
    /* In a bulk operation, do not retry if the master responds that it is busy, as with a 503. A
     * request to an unreachable master is still retried. */
    bool no_busy_retry;
    /* Fail if the object is not text, and filter control characters for a terminal. */
    bool text_only;
    struct progress_share *share;
};

enum download_result { DOWNLOAD_DONE, DOWNLOAD_FAILED, DOWNLOAD_DISK_FULL };

/* Runs the download, and prints an error if it fails. Call interrupt_watch() first. */
[[nodiscard]] enum download_result download_run(const struct download *download);
