/*
 * A *probe* finds out whether a directory holds a membership record on a disk that works. It runs
 * in a child process, so that a disk that hangs cannot hang `larder server`. It leaves nothing on
 * the disk, and does not try to write unless the directory has a record.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* A zeroed struct is a probe that is not running. */
struct probe {
    pid_t pid;
    uint64_t started_ms;
    /* The result: 0, or an errno. It is ENOENT without a record, and ETIMEDOUT if the disk
     * hangs. */
    int error;
};

/* Starts a probe that is not running. If there can be no new process, the result is EAGAIN. */
void probe_start(struct probe *probe, const char *path);
/* Returns whether there is a result, without blocking. A probe that has timed out keeps running,
 * and gets another result if the disk responds after all. */
[[nodiscard]] bool probe_poll(struct probe *probe);
/* Blocks until there is a result, and then cancels the probe. */
void probe_await(struct probe *probe);
void probe_cancel(struct probe *probe);
/* Returns whether the result blames the disk, and not the path or its permissions. */
[[nodiscard]] bool probe_is_disk_failure(int error);
