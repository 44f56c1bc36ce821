/*
 * This file parses durations and sizes. A quantity is either a bare number, or one or more numbers
 * with units in descending order, such as "1h30m".
 */
#include "common/base/quantity.h"

#include <ctype.h>
#include <limits.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"

enum { MINUTE_MS = 60000, DAY_MS = 86400000, MILLION = 1000000 };

/* A percentage is stored as its millionths plus this number, which is larger than any disk. */
#define SHARE_BASE (ULLONG_MAX - MILLION)

struct unit {
    const char *names; /* The spellings of the unit, separated by '|'. */
    unsigned long long scale;
};

static const struct unit durations[] = {{"y|yr|yrs|year|years", 365ULL * DAY_MS},
                                        {"w|wk|wks|week|weeks", 604800000},
                                        {"d|day|days", DAY_MS},
                                        {"h|hr|hrs|hour|hours", 3600000},
                                        {"m|min|mins|minute|minutes", MINUTE_MS},
                                        {"s|sec|secs|second|seconds", 1000},
                                        {"ms|msec|msecs|millisecond|milliseconds", 1},
                                        {NULL, 0}};
static const struct unit sizes[] = {{"p|pb|pi|pib", 1ULL << 50},
                                    {"t|tb|ti|tib", 1ULL << 40},
                                    {"g|gb|gi|gib", 1ULL << 30},
                                    {"m|mb|mi|mib", 1ULL << 20},
                                    {"k|kb|ki|kib", 1ULL << 10},
                                    {"b|byte|bytes", 1},
                                    {NULL, 0}};

static const struct {
    const struct unit *units;
    unsigned long long default_scale; /* The scale of a number that has no unit. */
    const char *malformed;
} kinds[] = {
    [QUANTITY_DURATION] = {durations, 1000,
                           "is not a duration such as 500ms, 90s, 1m30s, 1.5h or 2 days"},
    [QUANTITY_SIZE] = {sizes, 1, "is not a size such as 4096, 64k, 512 MiB or 1.5G"},
    [QUANTITY_RATE] = {sizes, 1, "is not a size per second, such as 50M or 50MiB/s"},
    [QUANTITY_SPACE] = {sizes, 1,
                        "is not a size such as 10G, or a percentage below 100 such as 5%"},
    [QUANTITY_DAYS] = {durations, DAY_MS,
                       "is not a period with a whole number of days, such as 30, 30d, 2w or 1y"},
    [QUANTITY_MINUTES] = {durations, MINUTE_MS,
                          "is not a whole number of minutes, such as 15, 15m or 1h"},
};

const char quantity_ambiguous[] =
    "is ambiguous: '.' or ',' could be a thousands separator; write 1500 or 1.5";
const char quantity_too_large[] = "is too large";
const char quantity_months[] =
    "may mean months, whose length varies; write days or a smaller unit, in a duration such as 30d";

/* Returns the unit that `word` names, searching from `next` onward, or NULL if there is none. */
static const struct unit *find_unit(const struct unit *next, const char *word, size_t len)
{
    for (; next->names; next++)
        if (text_choice(next->names, word, len) >= 0)
            return next;
    return NULL;
}

/* A capital "M" counts too, because rclone and others use it for months, and not for minutes. */
static bool may_mean_months(const char *word, size_t len)
{
    return text_equals(word, len, "M") || text_choice("mo|mon|month|months", word, len) >= 0;
}

/* Returns whether the word is the "m" of "1y6m". `next` is the first unit that may still follow. */
static bool follows_years(const struct unit *next, const char *word, size_t len)
{
    return next == &durations[1] && text_equals(word, len, "m");
}

/* A decimal number, whose value is whole + numerator / denominator. */
struct number {
    uint64_t whole, numerator, denominator;
};

/* Parses a number and advances *at past it. Both '.' and ',' are accepted as the decimal separator.
 * Returns NULL, or a description of the problem. */
static const char *parse_number(const char **at, const char *end, const char *malformed,
                                struct number *number)
{
    const char *begin = *at;
    const char *text = begin;
    *number = (struct number){0, 0, 1};

    while (text < end && isdigit((unsigned char)*text))
        text++;
    if (!decimal_parse_bytes(begin, (size_t)(text - begin), &number->whole))
        return text == begin ? malformed : quantity_too_large;

    if (text < end && (*text == '.' || *text == ',')) {
        const char *fraction = ++text;
        for (; text < end && isdigit((unsigned char)*text); text++) {
            if (number->denominator == 1000000)
                continue; /* Ignore any digits after the sixth decimal place. */
            number->numerator = number->numerator * 10 + (unsigned)(*text - '0');
            number->denominator *= 10;
        }

        if (text == fraction)
            return malformed;
        bool may_be_thousands = text - fraction == 3 && number->whole;
        bool has_second_separator = text < end && (*text == '.' || *text == ',');
        if (may_be_thousands || has_second_separator)
            return quantity_ambiguous;
    }

    *at = text;
    return NULL;
}

static const char *skip_spaces(const char *at, const char *end)
{
    size_t space;
    while (at < end && (space = text_space(at)) > 0)
        at += space;
    return at;
}

/* Adds number * scale, rounded up, to *sum. Returns false on overflow. */
static bool add_scaled(unsigned long long *sum, const struct number *number,
                       unsigned long long scale)
{
    unsigned long long product;
    unsigned long long rest;
    return !ckd_mul(&product, number->whole, scale) && !ckd_mul(&rest, number->numerator, scale) &&
           !ckd_add(&product, product, (rest + number->denominator - 1) / number->denominator) &&
           !ckd_add(sum, *sum, product);
}

static const char *parse_sum(enum quantity kind, const char *text, size_t len,
                             unsigned long long *to)
{
    const struct unit *next = kinds[kind].units;
    const char *malformed = kinds[kind].malformed;
    const char *end = text + len;
    unsigned long long sum = 0;
    const char *at = skip_spaces(text, end);

    do {
        struct number number;
        const char *problem = parse_number(&at, end, malformed, &number);
        if (problem)
            return problem;

        at = skip_spaces(at, end);
        const char *word = at;
        while (at < end && isalpha((unsigned char)*at))
            at++;
        unsigned long long scale = kinds[kind].default_scale;
        if (at > word) {
            if (kinds[kind].units == durations && may_mean_months(word, (size_t)(at - word)))
                return quantity_months;
            if (follows_years(next, word, (size_t)(at - word)))
                return quantity_months;

            next = find_unit(next, word, (size_t)(at - word));
            if (!next)
                return malformed;
            scale = next->scale;
            next++;
        } else if (next != kinds[kind].units) {
            /* A number without a unit may not follow one with a unit, as in "1h30". */
            return malformed;
        }

        if (!add_scaled(&sum, &number, scale))
            return quantity_too_large;

        /* Nothing may follow a number without a unit. */
        at = skip_spaces(at, end);
        if (at == word && at < end)
            return malformed;
    } while (at < end);

    *to = sum;
    return NULL;
}

/* Parses the number before the percent sign at `sign`. */
static const char *parse_share(const char *text, const char *sign, unsigned long long *to)
{
    const char *malformed = kinds[QUANTITY_SPACE].malformed, *at = skip_spaces(text, sign);
    struct number number;
    const char *problem = parse_number(&at, sign, malformed, &number);
    if (problem)
        return problem;

    unsigned long long share = 0;
    if (skip_spaces(at, sign) != sign || !add_scaled(&share, &number, MILLION / 100) ||
        share >= MILLION)
        return malformed;
    *to = SHARE_BASE + share;
    return NULL;
}

const char *quantity_parse(enum quantity kind, const char *text, size_t len, unsigned long long *to)
{
    if (kind == QUANTITY_SPACE && len && text[len - 1] == '%')
        return parse_share(text, text + len - 1, to);
    if (kind == QUANTITY_RATE && len > 2 && text_equals(text + len - 2, 2, "/s"))
        len -= 2;

    unsigned long long sum = 0;
    const char *problem = parse_sum(kind, text, len, &sum);
    if (problem)
        return problem;
    if (kind == QUANTITY_SPACE && sum >= SHARE_BASE)
        return quantity_too_large;

    bool is_counted = kind == QUANTITY_DAYS || kind == QUANTITY_MINUTES;
    unsigned long long unit = is_counted ? kinds[kind].default_scale : 1;
    if (sum % unit)
        return kinds[kind].malformed;
    *to = sum / unit;
    return NULL;
}

unsigned long long quantity_space_of(unsigned long long space, unsigned long long total)
{
    if (space < SHARE_BASE)
        return space;

    unsigned long long share = space - SHARE_BASE;
    return total / MILLION * share + total % MILLION * share / MILLION;
}

bool quantity_has_unit(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (isalpha((unsigned char)text[i]))
            return true;
    return false;
}

bool quantity_lacks_unit(const char *text, const char *standard)
{
    unsigned long long number;
    size_t len = strlen(text);
    if (quantity_has_unit(text, len) || quantity_parse(QUANTITY_SIZE, text, len, &number) ||
        !number)
        return false;

    const char *unit = standard + strspn(standard, "0123456789");
    size_t unit_len = strcspn(unit, ",;) ");
    if (text_choice("%|KiB|MiB|GiB", unit, unit_len) >= 0)
        return number <= 1024;
    return text_choice("m|h|d", unit, unit_len) >= 0;
}

const char *quantity_duration_text(unsigned long long ms, char text[QUANTITY_TEXT])
{
    const struct unit *unit = durations;
    while (unit->scale > DAY_MS || (unit->scale > ms && unit->scale > 1))
        unit++;
    (void)snprintf(text, QUANTITY_TEXT, "%llu%.*s", ms / unit->scale,
                   (int)strcspn(unit->names, "|"), unit->names);
    return text;
}
