/* Reads and writes times in the form of ISO 8601 that S3 uses, such as 2030-01-31T12:00:00.000Z. */
#pragma once

#include <stdint.h>

enum { ISO_TIME_TEXT = 32 };

/* Parses a time between 1970 and 9999 into Unix milliseconds. The fraction of a second is optional,
 * and the zone is "Z" or an offset such as "+01:00". A time without a zone is in UTC. */
[[nodiscard]] bool iso_time_parse(const char *text, uint64_t *ms);
/* Writes a time in UTC with milliseconds, and returns `text`. */
const char *iso_time_text(uint64_t ms, char text[ISO_TIME_TEXT]);
