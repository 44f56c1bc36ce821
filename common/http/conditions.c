/*
 * Evaluates the conditional headers and the Range header of a request.
 *
 * Entity tags are compared as RFC 9110, 13.1 requires: strongly for If-Match and If-Range, and
 * weakly for If-None-Match. The tag of an object is always strong. In a malformed list of tags,
 * only the tags before the error count.
 */
#include "common/http/conditions.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/http/http_head.h"

/* --- Dates --- */

/* The programs never call setlocale(), so strftime() writes the English names that HTTP
 * requires. */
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
    for (size_t i = 0; i < countof(forms); i++) {
        struct tm tm = {}; /* strptime() sets only the members that the format names. */
        const char *end = strptime(text, forms[i], &tm);
        if (end && !*end) { /* Rejects text after the date, which strptime() allows. */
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

/* Returns whether a tag that lacks its quotes equals `etag`, and advances *at past it. Clients send
 * the MD5 of an object in that form. */
static bool bare_tag_matches(const char **at, const char *etag)
{
    const char *from = *at;
    size_t len = strcspn(from, " \t,");
    *at += len;
    return len + 2 == strlen(etag) && !memcmp(from, etag + 1, len);
}

/* Returns whether the entity tag at *at equals `etag`. A weak tag ("W/") can match only if `weak`
 * is set. Advances *at past the tag, or sets it to NULL if there is no valid tag. */
static bool tag_matches(const char **at, const char *etag, bool weak)
{
    bool is_weak = strncmp(*at, "W/", 2) == 0;
    const char *from = *at + (is_weak ? 2 : 0);
    const char *quote = *from == '"' ? strchr(from + 1, '"') : NULL;
    if (!quote) {
        *at = NULL;
        return false;
    }

    *at = quote + 1;
    size_t len = (size_t)(*at - from);
    return (weak || !is_weak) && len == strlen(etag) && !memcmp(from, etag, len);
}

bool conditions_match(const char *list, const char *etag, bool weak)
{
    while (list) {
        list += strspn(list, " \t,");
        if (!*list)
            return false;
        if (*list == '*')
            return true;

        bool is_bare = *list != '"' && strncmp(list, "W/", 2) != 0;
        bool matches = is_bare ? bare_tag_matches(&list, etag) : tag_matches(&list, etag, weak);
        if (matches)
            return true;
    }
    return false;
}

/* Returns whether If-Range, which is a date or a single tag, matches the object. A date must equal
 * the modification time exactly, because any other time, even an earlier one, means a different
 * version. */
static bool if_range_matches(const char *if_range, const char *etag, time_t modified)
{
    time_t date;
    if (*if_range == '"' || strncmp(if_range, "W/", 2) == 0)
        return tag_matches(&if_range, etag, false) && !if_range[strspn(if_range, " \t")];
    return date_parse(if_range, &date) && date == modified;
}

/* --- Ranges --- */

/* Reads a decimal number and advances *at past it. A number that is too large becomes UINT64_MAX.
 * Returns false if there are no digits. */
static bool read_number(const char **at, uint64_t *number)
{
    char *end;
    if (**at < '0' || **at > '9')
        return false;
    *number = strtoull(*at, &end, 10);
    *at = end;
    return true;
}

/*
 * Evaluates a list of ranges. Returns 206 and sets *offset and *length if the list has exactly one
 * range and that range is satisfiable. Returns 416 if no range is satisfiable, and 200 otherwise.
 *
 * Several ranges would need a multipart/byteranges response, which object store clients do not use.
 * Many small or overlapping ranges are also a known way to overload a server. Sending the whole
 * object instead is allowed, and its cost is bounded.
 */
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

        /* One malformed or reversed range makes the whole header invalid (RFC 9110, 14.1.1). */
        if ((*at && *at != ',') || (!has_first && !has_last) || last < first)
            return 200;

        if (!has_first) { /* "-500" means the last 500 bytes. */
            /* An empty object satisfies a suffix range (RFC 9110, 14.1.2), but a 206 response
             * cannot describe zero bytes. */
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

/* Returns whether If-Match or If-Unmodified-Since refuses the request. */
static bool fails_precondition(const struct conditions *conditions, const char *etag,
                               time_t modified)
{
    if (conditions->if_match)
        return !conditions_match(conditions->if_match, etag, false);

    const char *until = conditions->if_unmodified_since;
    time_t date;
    return until && date_parse(until, &date) && modified > date;
}

/* Returns whether If-None-Match or If-Modified-Since says that the client has this version. */
static bool is_not_modified(const struct conditions *conditions, const char *etag, time_t modified)
{
    if (conditions->if_none_match)
        return conditions_match(conditions->if_none_match, etag, true);

    const char *since = conditions->if_modified_since;
    time_t date;
    return since && date_parse(since, &date) && modified <= date;
}

/* The conditions are checked in the order of RFC 9110, 13.2.2. A condition on a tag overrides the
 * corresponding condition on a date, because two versions of an object can be written in the same
 * second. */
int conditions_status(const struct conditions *conditions, const char *etag, time_t modified,
                      uint64_t size, uint64_t *offset, uint64_t *length)
{
    if (fails_precondition(conditions, etag, modified))
        return 412;
    if (is_not_modified(conditions, etag, modified))
        return 304;

    const char *range = conditions->range;
    if (!range || strncasecmp(range, "bytes=", 6) != 0)
        return 200;
    if (conditions->if_range && !if_range_matches(conditions->if_range, etag, modified))
        return 200;
    return choose_range(range + 6, size, offset, length);
}
