/*
 * The value of --wake-hours: the part of each day in which the scrub and the audit may wake the
 * disks. A server that has this option lets its idle disks sleep, and the timeouts for those disks
 * are longer by SPIN_UP_MS.
 */
#pragma once

#include <stdint.h>

/* The arguments of this format are the text, and the reason from wake_hours_parse(). */
#define WAKE_HOURS_ERROR                                                                           \
    "--wake-hours: '%s' is not valid: %s. Give one range in local time, such as 2-6 or "           \
    "22:30-04:00, or 'off'"

enum {
    SPIN_UP_MS = 20000, /* A hard disk needs up to 15 seconds, and then has to do the work. */
    WAKE_DAY_MINUTES = 24 * 60
};

/* The range may continue after midnight. A zeroed struct means that the option is off. */
struct wake_hours {
    uint16_t start;   /* The minute of the day. */
    uint16_t minutes; /* The length, which is at most a day. */
};

/* Parses the option, which is off if `text` is NULL or empty. Returns NULL, or the reason why the
 * text is invalid. */
[[nodiscard]] const char *wake_hours_parse(const char *text, struct wake_hours *hours);

/* Converts hours in this machine's time zone to UTC, with the offset that applies at `unix_ms`. */
struct wake_hours wake_hours_to_utc(struct wake_hours local, uint64_t unix_ms);

/* Returns true if background work may use the disks at this time, which is always so if the option
 * is off. */
bool wake_hours_allow(struct wake_hours utc, uint64_t unix_ms);

/* Returns the minutes of each day in which background work may use the disks. */
static inline unsigned wake_hours_per_day(struct wake_hours hours)
{
    return hours.minutes ? hours.minutes : WAKE_DAY_MINUTES;
}

/* Returns the time to add to a timeout for a disk with these hours. */
static inline unsigned wake_hours_spin_up_ms(struct wake_hours hours)
{
    return hours.minutes ? SPIN_UP_MS : 0;
}
