/* Parses a point in time, as people write it. */
#pragma once

#include <stdint.h>

/*
 * Parses one of these forms into Unix milliseconds, which are never 0:
 *
 * - "2030-01-31", which means the start of that day.
 * - "2030-01-31 14:30", "2030-01-31T14:30:05.2+01:00" or "2030-01-31 14:30:05 UTC". A whole second
 *   means its end, so that it includes whatever a listing shows with that time.
 * - "14:30", which is today.
 * - "now", or "yesterday", "today" or "tomorrow" in place of a date.
 * - "2h" or "2 hours ago", counted from `now_ms`.
 *
 * A time without a zone is in local time. Returns NULL, or a phrase such as "is in the future" that
 * the caller can print after the quoted text.
 */
[[nodiscard]] const char *past_time_parse(const char *text, uint64_t now_ms, uint64_t *ms);

enum default_zone { IN_LOCAL_TIME, IN_UTC };

/* Parses the same forms for a time after `now_ms`. A duration is "2h", "+2h" or "in 2 hours", and a
 * whole second means its start. `zone` applies to a time that names none. */
[[nodiscard]] const char *future_time_parse(const char *text, uint64_t now_ms,
                                            enum default_zone zone, uint64_t *ms);
