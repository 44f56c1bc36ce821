/*
 * Entity tags are compared as RFC 9110 says: If-Match and If-Range strongly, If-None-Match weakly
 * (13.1). The value's own tag is always a strong one. A list that is broken is read up to where it
 * breaks: what was named before counts.
 */
#include "common/http/conditions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/http/http_head.h"

/* --- Dates --- */

/* The program never calls setlocale(), so these are the English names that HTTP wants. */
void date_format(time_t when, char text[DATE_SIZE])
{
    struct tm tm;
    if (!gmtime_r(&when, &tm) || strftime(text, DATE_SIZE, "%a, %d %b %Y %H:%M:%S GMT", &tm) == 0)
        (void)snprintf(text, DATE_SIZE, "Thu, 01 Jan 1970 00:00:00 GMT");
}

bool date_parse(const char *text, time_t *when)
{
    static const char *const forms[] = {
        "%a, %d %b %Y %H:%M:%S GMT", /* IMF-fixdate */
        "%A, %d-%b-%y %H:%M:%S GMT", /* RFC 850 */
        "%a %b %e %H:%M:%S %Y",      /* asctime() */
    };
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        struct tm tm = {0}; /* strptime() sets only what the form names, */
        const char *end = strptime(text, forms[i], &tm);
        if (end && !*end) { /* and stops where it is satisfied */
            *when = timegm(&tm);
            return true;
        }
    }
    return false;
}

/* --- Conditions --- */

struct conditions conditions_of(const struct http_head *head)
{
    return (struct conditions){
        .if_match = http_head_header(head, "If-Match"),
        .if_none_match = http_head_header(head, "If-None-Match"),
        .if_modified_since = http_head_header(head, "If-Modified-Since"),
        .if_unmodified_since = http_head_header(head, "If-Unmodified-Since"),
        .if_range = http_head_header(head, "If-Range"),
        .range = http_head_header(head, "Range"),
    };
}

/* Compares one entity tag at *at with the value's. A weak one ("W/") is the same only where a weak
 * comparison is asked for. Moves *at behind the tag, NULL where it is none. */
static bool tag_matches(const char **at, const char *etag, bool weak)
{
    bool is_weak = strncmp(*at, "W/", 2) == 0;
    const char *from = *at + (is_weak ? 2 : 0);
    const char *quote = *from == '"' ? strchr(from + 1, '"') : NULL;
    *at = quote ? quote + 1 : NULL;
    size_t len = quote ? (size_t)(*at - from) : 0;
    return quote && (weak || !is_weak) && len == strlen(etag) && !memcmp(from, etag, len);
}

bool conditions_name(const char *list, const char *etag, bool weak)
{
    while (list && *(list += strspn(list, " \t,")))
        if (*list == '*' || tag_matches(&list, etag, weak))
            return true;
    return false;
}

/* A date or one tag. The date must be the very one: a value that is older than the client believes
 * is another value, too. */
static bool if_range_matches(const char *if_range, const char *etag, time_t modified)
{
    time_t date;
    if (*if_range == '"' || strncmp(if_range, "W/", 2) == 0)
        return tag_matches(&if_range, etag, false) && !if_range[strspn(if_range, " \t")];
    return date_parse(if_range, &date) && date == modified;
}

/* --- Ranges --- */

/* A number that is too large becomes the largest there is. False without digits. */
static bool read_number(const char **at, uint64_t *number)
{
    char *end;
    if (**at < '0' || **at > '9')
        return false;
    *number = strtoull(*at, &end, 10);
    *at = end;
    return true;
}

/* One range only is answered as a part. Several would need multipart/byteranges, which clients of
 * values do not use, and many small or overlapping ones are a known way to make a server work:
 * sending all of it once is allowed and bounded. 416 only where each of them is outside. */
static int choose_range(const char *at, uint64_t size, uint64_t *offset, uint64_t *length)
{
    unsigned inside = 0, outside = 0;
    uint64_t from = 0, bytes = 0;
    for (at += strspn(at, " \t,"); *at; at += strspn(at, " \t,")) {
        uint64_t first = 0, last = UINT64_MAX;
        bool has_first = read_number(&at, &first);
        if (*at++ != '-')
            return 200;
        bool has_last = read_number(&at, &last);
        at += strspn(at, " \t");
        /* Backwards makes all of the header invalid (RFC 9110, 14.1.2). */
        if ((*at && *at != ',') || (!has_first && !has_last) || last < first)
            return 200;
        if (!has_first) { /* "-500": the last bytes */
            /* An empty object satisfies this (RFC 9110, 14.1.2), but 206 cannot describe it. */
            if (last && !size)
                return 200;
            first = last < size ? size - last : 0;
            last = UINT64_MAX;
        }
        if (first >= size) {
            outside++;
            continue;
        }
        inside++;
        from = first;
        bytes = last < size ? last - first + 1 : size - first;
    }
    if (!inside)
        return outside ? 416 : 200;
    if (inside > 1 || outside)
        return 200;
    *offset = from;
    *length = bytes;
    return 206;
}

/* In the order of RFC 9110, 13.2.2. A tag makes a date mean nothing: dates have seconds only, and
 * two values may have the same. */
int conditions_status(const struct conditions *conditions, const char *etag, time_t modified,
                      uint64_t size, uint64_t *offset, uint64_t *length)
{
    const char *since = conditions->if_modified_since;
    const char *until = conditions->if_unmodified_since;
    const char *range = conditions->range;
    time_t date;
    if (conditions->if_match ? !conditions_name(conditions->if_match, etag, false)
                             : until && date_parse(until, &date) && modified > date)
        return 412;
    if (conditions->if_none_match ? conditions_name(conditions->if_none_match, etag, true)
                                  : since && date_parse(since, &date) && modified <= date)
        return 304;
    if (!range || strncasecmp(range, "bytes=", 6) != 0 ||
        (conditions->if_range && !if_range_matches(conditions->if_range, etag, modified)))
        return 200;
    return choose_range(range + 6, size, offset, length);
}
