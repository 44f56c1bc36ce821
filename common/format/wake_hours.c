/* Parses and applies --wake-hours; see wake_hours.h. */
#include "common/format/wake_hours.h"

#include <stddef.h>
#include <string.h>
#include <strings.h>
#include <time.h>

/* These include the spaces and dashes of text that was copied from a document. */
static const char *const spaces[] = {" ", "\t", "\u00a0", "\u2009", "\u202f", NULL};
static const char *const dashes[] = {"--",     "-",      "\u2010", "\u2011", "\u2013",
                                     "\u2014", "\u2212", "to",     "..",     NULL};

/* Moves `*text` past one of the words, and returns whether it began with one. */
static bool skip(const char **text, const char *const *words)
{
    while (*words && strncasecmp(*text, *words, strlen(*words)) != 0)
        words++;
    if (!*words)
        return false;

    *text += strlen(*words);
    return true;
}

static void skip_spaces(const char **text)
{
    while (skip(text, spaces))
        continue;
}

static size_t count_digits(const char *text)
{
    return strspn(text, "0123456789");
}

static unsigned take_number(const char **text, size_t digits)
{
    unsigned number = 0;
    while (digits--)
        number = 10 * number + (unsigned)(*(*text)++ - '0');
    return number;
}

/* Reads a time such as 2, 2h, 02:30, 2h30 or 0230, and the spaces around it. A dot is not accepted,
 * because 2.50 could be a decimal fraction. */
static const char *take_time(const char **text, unsigned *minute_of_day)
{
    skip_spaces(text);
    size_t digits = count_digits(*text);
    if (!digits)
        return "it needs a start and an end, each as HH or HH:MM";

    /* Three digits, as in 230, leave one for the hour, and are refused below. */
    unsigned hour = take_number(text, digits == 4 || digits == 2 ? 2 : 1), minute = 0;
    bool has_colon = **text == ':';
    (void)skip(text, (const char *const[]){":", "h", NULL});
    if (digits != 3 && count_digits(*text) == 2)
        minute = take_number(text, 2);
    else if (has_colon || count_digits(*text))
        return "a time must have the form HH or HH:MM";
    if (**text == ':' || (**text == '.' && count_digits(*text + 1)))
        return "a time must have the form HH or HH:MM";

    skip_spaces(text);
    if (skip(text, (const char *const[]){"am", "pm", "a.m", "p.m", NULL}))
        return "it must use the 24-hour clock, without am or pm";

    *minute_of_day = 60 * hour + minute;
    if (minute > 59 || *minute_of_day > WAKE_DAY_MINUTES)
        return "a time must be from 00:00 to 24:00, with at most 59 minutes";
    return NULL;
}

const char *wake_hours_parse(const char *text, struct wake_hours *hours)
{
    unsigned start, end;
    *hours = (struct wake_hours){};
    if (!text)
        return NULL;

    /* An empty text, or a word such as "off", sets no hours. */
    skip_spaces(&text);
    const char *rest = text;
    (void)skip(&rest, (const char *const[]){"off", "none", "no", NULL});
    skip_spaces(&rest);
    if (!*rest)
        return NULL;

    const char *why = take_time(&text, &start);
    if (!why && !skip(&text, dashes))
        why = "it needs a start and an end, with '-' between them; on a command line, leave out "
              "spaces";
    if (!why)
        why = take_time(&text, &end);
    if (why)
        return why;
    if (*text)
        return "nothing may follow the end, such as a second range or a time zone";

    start %= WAKE_DAY_MINUTES;
    unsigned minutes = end >= start ? end - start : end + WAKE_DAY_MINUTES - start;
    if (!minutes)
        return "the start and the end are equal; the whole day is 0-24";
    *hours = (struct wake_hours){.start = (uint16_t)start, .minutes = (uint16_t)minutes};
    return NULL;
}

struct wake_hours wake_hours_to_utc(struct wake_hours local, uint64_t unix_ms)
{
    const time_t now = (time_t)(unix_ms / 1000);
    struct tm fields;
    if (local.minutes && localtime_r(&now, &fields))
        local.start = (uint16_t)((local.start + 2L * WAKE_DAY_MINUTES - fields.tm_gmtoff / 60) %
                                 WAKE_DAY_MINUTES);
    return local;
}

bool wake_hours_allow(struct wake_hours utc, uint64_t unix_ms)
{
    uint64_t since_start = (unix_ms / 60000 + WAKE_DAY_MINUTES - utc.start) % WAKE_DAY_MINUTES;
    return since_start < wake_hours_per_day(utc);
}
