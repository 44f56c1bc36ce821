/*
 * Conditional requests and ranges for GET and HEAD (RFC 9110, sections 13 and 14), and the date
 * format of HTTP. These functions keep no state and do no I/O.
 */
#pragma once

#include <stdint.h>
#include <time.h>

/* The relevant headers of a request. A member is NULL if its header was not sent. The strings
 * belong to the request. */
struct conditions {
    const char *if_match, *if_none_match, *if_modified_since, *if_unmodified_since, *if_range;
    const char *range;
};

struct http_head;
struct conditions conditions_of(const struct http_head *head);

/*
 * Returns the status of the response: 200, 206, 304, 412 or 416. For 206, it stores the range to
 * send in *offset and *length. `etag` is the object's tag, including its quotes.
 *
 * A header with a malformed date or range is ignored, and is not an error. The exception is a
 * malformed If-Range, which counts as a mismatch. In both cases, the client may get the whole
 * object instead of a range or a 304.
 */
[[nodiscard]] int conditions_status(const struct conditions *conditions, const char *etag,
                                    time_t modified, uint64_t size, uint64_t *offset,
                                    uint64_t *length);

/* Returns whether a list of entity tags contains `etag` or "*". Weak tags match only if `weak` is
 * set. */
[[nodiscard]] bool conditions_match(const char *list, const char *etag, bool weak);

enum { DATE_SIZE = 40 };
/* Formats a time like "Wed, 21 Oct 2015 07:28:00 GMT" (IMF-fixdate). A time that cannot be
 * formatted becomes 1 January 1970. */
void date_format(time_t when, char text[DATE_SIZE]);
/* Parses any of the three date formats that a server must accept (RFC 9110, 5.6.7), and returns
 * false for other text. It does not check that the day of the week fits the date. */
[[nodiscard]] bool date_parse(const char *text, time_t *when);
