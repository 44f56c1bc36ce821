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
                              "2030-01-31T14:30:00Z or 2h";

#define CENTURY_MS (100ULL * 365 * 86400 * 1000)

/* What a text leaves unsaid. */
struct context {
    uint64_t now_ms;
    bool is_future;
    enum default_zone zone;
};

/* A number without a unit is refused, because it is more likely a year or a date than seconds. */
static const char *parse_distance(const struct context *context, const char *text, uint64_t *ms)
{
    if (*text == (context->is_future ? '+' : '-'))
        text++;
    else if (context->is_future && !strncasecmp(text, "in ", 3))
        text += 3;
    size_t len = strlen(text);
    if (!context->is_future && len > 3 && !strcasecmp(text + len - 3, "ago"))
        len -= 3;

    unsigned long long distance;
    const char *why = quantity_parse(QUANTITY_DURATION, text, len, &distance);
    if (why == quantity_months)
        return why;
    if (why)
        return invalid;
    if (!quantity_has_unit(text, len))
        return "is not a time, because it has no unit. Write it like 7d, 2h or 2030-01-31";

    if (!context->is_future)
        *ms = distance < context->now_ms ? context->now_ms - distance : 0;
    else if (distance <= CENTURY_MS)
        *ms = context->now_ms + distance;
    else
        return "is more than 100 years";
    return NULL;
}

/* Converts a time that was parsed as if it were in UTC, but is in local time. */
static uint64_t from_local(uint64_t ms)
{
    struct tm tm = {};
    time_t when = (time_t)(ms / 1000);
    (void)gmtime_r(&when, &tm);
    tm.tm_isdst = -1;
    when = mktime(&tm);
    return when < 0 ? 0 : (uint64_t)when * 1000 + ms % 1000;
}

/* `date` begins with YYYY-MM-DD, and `clock` has the form H:MM[:SS[.FRACTION]][ZONE]. */
static const char *parse_clock(const struct context *context, const char *date, const char *clock,
                               uint64_t *ms)
{
    char iso[2 * TEXT_MAX];
    size_t hours = strspn(clock, DIGITS), len = strspn(clock, DIGITS ":.");
    const char *zone = clock + len + strspn(clock + len, " ");

    /* A time without seconds means the start of its minute. A past time without a fraction means
     * the end of its second. */
    const char *rest = "";
    if (len == hours + 3)
        rest = ":00";
    else if (len == hours + 6 && !context->is_future)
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
    if (!*zone && context->zone == IN_LOCAL_TIME)
        *ms = from_local(*ms);
    return NULL;
}

/* Writes the date that is `days` after today. */
static bool write_date(const struct context *context, int days, char date[TEXT_MAX])
{
    struct tm tm;
    time_t now = (time_t)(context->now_ms / 1000);
    if (!(context->zone == IN_UTC ? gmtime_r(&now, &tm) : localtime_r(&now, &tm)))
        return false;

    tm.tm_mday += days;
    (void)timegm(&tm); /* This carries the day over into the month. */
    return strftime(date, TEXT_MAX, "%F", &tm) > 0;
}

/* `date` begins with the ten characters of a date. */
static bool is_real_day(const char *date)
{
    char noon[TEXT_MAX];
    uint64_t ms;
    (void)snprintf(noon, sizeof noon, "%.*sT12:00:00", DATE_LENGTH, date);
    return iso_time_parse(noon, &ms);
}

/* `rest` is what follows the date in the text. */
static const char *parse_day(const struct context *context, const char *date, const char *rest,
                             uint64_t *ms)
{
    if (!is_real_day(date))
        return "is not a time, because there is no such day since 1970. Write it as YYYY-MM-DD";

    if (!*rest)
        return parse_clock(context, date, "0:00", ms);
    size_t gap = strspn(rest, "Tt ");
    return gap ? parse_clock(context, date, rest + gap, ms) : invalid;
}

static const char *parse_any(const struct context *context, const char *typed, uint64_t *ms)
{
    char copy[TEXT_MAX], date[TEXT_MAX];
    if (snprintf(copy, sizeof copy, "%s", typed) >= TEXT_MAX)
        return invalid;

    const char *text = text_trim(copy);
    size_t digits = strspn(text, DIGITS), word = strcspn(text, " ");
    int day = text_choice("yesterday|today|tomorrow", text, word);
    if (day >= 0)
        return write_date(context, day - 1, date) ? parse_day(context, date, text + word, ms)
                                                  : invalid;
    if (text[digits] == ':')
        return write_date(context, 0, date) ? parse_clock(context, date, text, ms) : invalid;
    if (digits == 4 && text[digits] == '-' && strlen(text) >= DATE_LENGTH)
        return parse_day(context, text, text + DATE_LENGTH, ms);
    if (!text_is_one_of("now", text))
        return parse_distance(context, text, ms);

    *ms = context->now_ms;
    return NULL;
}

const char *future_time_parse(const char *text, uint64_t now_ms, enum default_zone zone,
                              uint64_t *ms)
{
    const char *why = parse_any(&(struct context){now_ms, true, zone}, text, ms);
    if (why)
        return why;
    return *ms <= now_ms ? "is in the past" : NULL;
}

const char *past_time_parse(const char *text, uint64_t now_ms, uint64_t *ms)
{
    const char *why = parse_any(&(struct context){now_ms, false, IN_LOCAL_TIME}, text, ms);
    if (why)
        return why;
    if (!*ms)
        return "is before 1970";
    return *ms > now_ms + SKEW_MS ? "is in the future" : NULL;
}
