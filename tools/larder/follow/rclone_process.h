/*
 * Notices that an rclone process has stalled. rclone's own deadlines do not cover a deadlock, and
 * its statistics stand still during a long listing. So its progress is measured by the bytes that
 * it reads and writes, on sockets too.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct rclone_activity {
    uint64_t period_ms; /* 0 if there is no limit. */
    uint64_t checked_ms, bytes;
};

/* Starts the first period, which lasts as long as RCLONE_TIMEOUT says. */
struct rclone_activity rclone_activity_begin(void);
/* Prints an error and returns true if a whole period has passed without progress. Otherwise, it
 * starts the next period once the current one is over. */
[[nodiscard]] bool rclone_has_stalled(struct rclone_activity *progress, pid_t pid);
