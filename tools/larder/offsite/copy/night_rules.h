/* Names the nights of a copy, and decides which to keep. It does no I/O. */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
    NIGHT_NAME_SIZE = 48,
    KEEP_DAY_SECONDS = 24 * 60 * 60,
    NIGHT_DAY_MS = KEEP_DAY_SECONDS * 1000
};

struct night {
    uint64_t time_ms;     /* When the copy ended, rounded down to a second. */
    uint32_t number;      /* The number of its list, or 0 for a mirror's night. */
    uint64_t outlived_ms; /* See nights_measure(). */
    bool is_complete;
    bool has_changes;           /* Changes lists follow it, which are useless without it. */
    char name[NIGHT_NAME_SIZE]; /* Such as "2030-01-31T03:00:05Z", perhaps with "-incomplete". */
};

struct nights {
    struct night *items; /* The oldest is first. */
    size_t count, capacity;
};

struct night night_of(uint64_t time_ms, bool is_complete);
/* Returns false unless night_of() could have made this name. */
[[nodiscard]] bool night_parse(const char *name, struct night *night);

/* Returns the newest night that is not later than `time_ms`, or NULL. */
const struct night *night_before(const struct nights *nights, uint64_t time_ms);
/* Sets each night's `outlived_ms` to the sum of the gaps between it and the newest complete night.
 * A gap counts as at most eight days, so that a wrong clock ages the nights by little. For this,
 * the nights must be in the order in which they were made. */
void nights_measure(struct nights *nights);
/* Returns whether the clock or the gaps put a night within the period of --keep. */
[[nodiscard]] bool night_is_in_period(const struct night *night, uint64_t now_ms,
                                      uint64_t keep_seconds);
[[nodiscard]] bool night_is_kept(const struct nights *nights, size_t index, uint64_t now_ms,
                                 uint64_t keep_seconds);

/* Parses the value of --keep, and rounds it up to whole days. Returns NULL, or a phrase that can
 * follow the quoted text. */
[[nodiscard]] const char *keep_parse(const char *text, uint64_t *seconds);
/* Returns the period for a copy that has saved none. That is 30 days, or long enough for the nights
 * that TARGET has. */
uint64_t keep_default(const struct nights *nights, uint64_t now_ms);
