/* What a GET or HEAD asks for of a value that it names: conditional requests and ranges (RFC 9110,
 * sections 13 and 14), and HTTP's dates. Pure functions. */
#ifndef LARDER_COMMON_CONDITIONS_H
#define LARDER_COMMON_CONDITIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "common/base/attr.h"

/* The headers as sent; NULL where they were not. The strings are the request's. */
struct conditions {
    const char *if_match, *if_none_match, *if_modified_since, *if_unmodified_since, *if_range;
    const char *range;
};

struct http_head;
struct conditions conditions_of(const struct http_head *head);

/* The status of the answer: 200; 206 with the part's *offset and *length; 304, 412, 416. `etag` is
 * the value's, with its quotes. What cannot be understood counts as not sent: that costs bytes, and
 * never the right answer. */
int conditions_status(const struct conditions *conditions, const char *etag, time_t modified,
                      uint64_t size, uint64_t *offset, uint64_t *length) MUST_CHECK;

/* True where a list of entity tags, or '*', names the value. */
bool conditions_name(const char *list, const char *etag, bool weak) MUST_CHECK;

enum { DATE_SIZE = 40 };
/* "Wed, 21 Oct 2015 07:28:00 GMT" (IMF-fixdate); the beginning of 1970 where the time has no such
 * form. */
void date_format(time_t when, char text[DATE_SIZE]);
/* Reads any of the three forms that a server must accept (RFC 9110, 5.6.7). The day of the week is
 * not compared with the date. */
bool date_parse(const char *text, time_t *when) MUST_CHECK;

#endif
