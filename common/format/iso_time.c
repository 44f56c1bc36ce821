/* This file parses and formats ISO 8601 times (iso_time.h). */
#include "common/format/iso_time.h"

#include <stdcountof.h>
#include <string.h>
#include <time.h>

#include "common/base/text.h"

#define END_OF_YEAR_9999_MS 253402300799999

/* Reads a number with exactly this many digits, and then one of the characters in `separators`,
 * unless there are none. */
static bool read_field(const char **at, size_t digits, const char *separators, int max, int *to)
{
    uint64_t number;
    if (!decimal_parse_bytes(*at, digits, &number) || number > (uint64_t)max ||
        (*separators && !strspn(*at + digits, separators)))
        return false;

    *at += digits + (*separators != 0);
    *to = (int)number;
    return true;
}

static bool read_zone(const char *at, int64_t *seconds)
{
    int hours, minutes;
    char sign = *at++;
    if (!sign)
        return true;
    if (sign == 'Z' || sign == 'z')
        return !*at;

    if ((sign != '+' && sign != '-') || !read_field(&at, 2, "", 23, &hours))
        return false;
    if (*at == ':')
        at++;
    if (!read_field(&at, 2, "", 59, &minutes))
        return false;

    *seconds = (int64_t)(hours * 60 + minutes) * (sign == '-' ? -60 : 60);
    return !*at;
}

bool iso_time_parse(const char *text, uint64_t *ms)
{
    struct tm tm = {};
    int64_t fraction = 0, offset = 0;

    if (!read_field(&text, 4, "-", 9999, &tm.tm_year) ||
        !read_field(&text, 2, "-", 12, &tm.tm_mon) ||
        !read_field(&text, 2, "Tt", 31, &tm.tm_mday) ||
        !read_field(&text, 2, ":", 23, &tm.tm_hour) || !read_field(&text, 2, ":", 59, &tm.tm_min) ||
        !read_field(&text, 2, "", 59, &tm.tm_sec))
        return false;

    /* Only the first three digits of a fraction count, which give the milliseconds. */
    if (*text == '.') {
        text++;
        size_t digits = strspn(text, "0123456789");
        if (!digits)
            return false;
        for (size_t i = 0; i < 3; i++)
            fraction = fraction * 10 + (i < digits ? text[i] - '0' : 0);
        text += digits;
    }

    if (!tm.tm_mon || !read_zone(text, &offset))
        return false;

    int day = tm.tm_mday;
    tm.tm_year -= 1900;
    tm.tm_mon--;
    int64_t when = ((int64_t)timegm(&tm) - offset) * 1000 + fraction;
    /* timegm() changes the day if the month does not have it. */
    if (tm.tm_mday != day || when < 0 || when > END_OF_YEAR_9999_MS)
        return false;

    *ms = (uint64_t)when;
    return true;
}

/* The digits are written by hand, because strftime() is slow, and a listing has a thousand
 * times. */
const char *iso_time_text(uint64_t ms, char text[ISO_TIME_TEXT])
{
    struct tm tm = {};
    time_t when = (time_t)((ms < END_OF_YEAR_9999_MS ? ms : END_OF_YEAR_9999_MS) / 1000);
    (void)gmtime_r(&when, &tm);

    const struct {
        int value, end;
    } parts[] = {{tm.tm_year + 1900, 4}, {tm.tm_mon + 1, 7}, {tm.tm_mday, 10},
                 {tm.tm_hour, 13},       {tm.tm_min, 16},    {tm.tm_sec, 19},
                 {(int)(ms % 1000), 23}};
    (void)stpcpy(text, "0000-00-00T00:00:00.000Z");
    for (size_t i = 0; i < countof(parts); i++) {
        char *end = text + parts[i].end;
        for (int rest = parts[i].value; rest; rest /= 10)
            *--end = (char)('0' + rest % 10);
    }
    return text;
}
