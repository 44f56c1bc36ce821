/* Rewrites a time that a user has typed for the parsers of ISO 8601 times and of durations. */
#include "common/format/past_time.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"

#define DIGITS "0123456789"

/* The clock from which the user has read the time may be ahead by SKEW_MS. */
enum { TEXT_MAX = 64, DATE_LENGTH = 10, SKEW_MS = 60 * 1000 };

static const char invalid[] = "is not a time. Write it like 2030-01-31, '2030-01-31 14:30', "
                              "2030-01-31T14:30:00Z or '2h ago'";

/* A number without a unit is refused, because it is more likely a year or a date than seconds. */
static const char *parse_ago(const char *text, uint64_t now_ms, uint64_t *ms)
{
    unsigned long long ago;
    if (*text == '-')
        text++;
    size_t len = strlen(text);
    if (len > 3 && !strcasecmp(text + len - 3, "ago"))
        len -= 3;
    while (len && text[len - 1] == ' ')
        len--;

    if (strspn(text, DIGITS ".,") >= len || quantity_parse(QUANTITY_DURATION, text, len, &ago))
        return invalid;
    *ms = ago < now_ms ? now_ms - ago : 0;
    return NULL;
}

/* Converts a time that was parsed as if it were in UTC, but is in local time. */
static uint64_t from_local(uint64_t ms)
{
    struct tm tm = {0};
    time_t when = (time_t)(ms / 1000);
    (void)gmtime_r(&when, &tm);
    tm.tm_isdst = -1;
    when = mktime(&tm);
    return when < 0 ? 0 : (uint64_t)when * 1000 + ms % 1000;
}

/* `date` begins with YYYY-MM-DD, and `clock` has the form H:MM[:SS[.FRACTION]][ZONE]. */
static const char *parse_clock(const char *date, const char *clock, uint64_t *ms)
{
    char iso[2 * TEXT_MAX];
    size_t hours = strspn(clock, DIGITS), len = strspn(clock, DIGITS ":.");
    const char *zone = clock + len + strspn(clock + len, " ");

    /* A time without seconds means the start of its minute. A time without a fraction means the end
     * of its second. */
    const char *rest = "";
    if (len == hours + 3)
        rest = ":00";
    else if (len == hours + 6)
        rest = ".999";
    if (!strcasecmp(zone, "UTC") || !strcasecmp(zone, "GMT"))
        zone = "Z";

    /*
     * Complete the text to the form of iso_time_parse(). An hour needs two digits, and a zone such
     * as "+01" needs minutes.
     */
    (void)snprintf(iso, sizeof iso, "%.*sT%s%.*s%s%s%s", DATE_LENGTH, date, hours == 1 ? "0" : "",
                   (int)len, clock, rest, zone, strlen(zone) == 3 ? ":00" : "");
    if (!iso_time_parse(iso, ms))
        return invalid;
    if (!*zone)
        *ms = from_local(*ms);
    return NULL;
}

static const char *parse_any(const char *text, uint64_t now_ms, uint64_t *ms)
{
    size_t digits = strspn(text, DIGITS);
    if (text[digits] == ':') {
        char today[TEXT_MAX];
        struct tm tm;
        time_t now = (time_t)(now_ms / 1000);
        if (!localtime_r(&now, &tm) || !strftime(today, sizeof today, "%F", &tm))
            return invalid;
        return parse_clock(today, text, ms);
    }

    if (digits != 4 || text[digits] != '-' || strlen(text) < DATE_LENGTH)
        return parse_ago(text, now_ms, ms);

    const char *clock = text + DATE_LENGTH;
    if (!*clock)
        return parse_clock(text, "0:00", ms);
    size_t gap = strspn(clock, "Tt ");
    return gap ? parse_clock(text, clock + gap, ms) : invalid;
}

const char *past_time_parse(const char *text, uint64_t now_ms, uint64_t *ms)
{
    char copy[TEXT_MAX];
    if (snprintf(copy, sizeof copy, "%s", text) >= TEXT_MAX)
        return invalid;

    const char *why = parse_any(text_trim(copy), now_ms, ms);
    if (why)
        return why;
    if (!*ms)
        return "is before 1970";
    return *ms > now_ms + SKEW_MS ? "is in the future" : NULL;
}
