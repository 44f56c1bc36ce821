/* These functions compute how fast the scrub reads a disk. They do no I/O and never sleep. */
#pragma once

#include <stdint.h>

enum {
    /* Opening a file is assumed to cost as much as reading this many bytes. */
    SCRUB_PACE_FILE_COST = 16 * 1024,
    /* The lowest rate, in bytes per second. It lets a small store finish its round in hours instead
     * of taking the whole period, so that its disks can then be idle. */
    SCRUB_PACE_FLOOR = 1024 * 1024
};

/* Returns the rate, in bytes per second, at which `used` bytes in `files` files are read in 9/10 of
 * `period_ms`. The remaining tenth allows for data that is added during the round. The result is at
 * least SCRUB_PACE_FLOOR, and is UINT64_MAX if there is no period. */
[[nodiscard]] uint64_t scrub_pace_rate(uint64_t used, uint64_t files, uint64_t period_ms);

/* Returns true if the last round, which began `age_ms` ago, shows that the scrub does not manage
 * one round per `period_ms`. */
[[nodiscard]] bool scrub_pace_is_behind(bool running, uint64_t age_ms, uint64_t period_ms);

/* Returns a number that changes once a day, at `start_minute` in UTC. */
[[nodiscard]] uint64_t scrub_pace_day(unsigned start_minute, uint64_t unix_ms);

/* The pacing state of one thread. Initialize it with zeros. */
struct scrub_pace {
    uint64_t free_at_us; /* The earliest time for the next read. */
};

/* Records that `cost` bytes were read, and returns the number of microseconds to wait before the
 * next read. `rate` is in bytes per second, or UINT64_MAX for no limit. Idle time counts as credit,
 * up to one second. */
[[nodiscard]] uint64_t scrub_pace_spend(struct scrub_pace *pace, uint64_t now_us, uint64_t cost,
                                        uint64_t rate);
