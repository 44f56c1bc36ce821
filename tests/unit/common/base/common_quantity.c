/* What people type for sizes, rates, percentages and periods. */
#include <stdlib.h>
#include <string.h>

#include "common/base/quantity.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { DISK_BYTES = 1500000 };

#define DAY_MS (24ULL * 60 * 60 * 1000)

/* Durations are in milliseconds, sizes are in bytes, and a percentage refers to DISK_BYTES. */
TEST(typed_text_gives_its_value)
{
    static const struct {
        const char *typed;
        enum quantity kind;
        unsigned long long value;
    } rows[] = {
        {"7", QUANTITY_DURATION, 7000},
        {"1y", QUANTITY_DURATION, 365 * DAY_MS},
        {"2 wks", QUANTITY_DURATION, 14 * DAY_MS},
        {"1PB", QUANTITY_SIZE, 1ULL << 50},
        {"50M", QUANTITY_RATE, 50 << 20},
        {"50 MB/s", QUANTITY_RATE, 50 << 20},
        {"10G", QUANTITY_SPACE, 10ULL << 30},
        {"5%", QUANTITY_SPACE, DISK_BYTES / 20},
        {"0,5 %", QUANTITY_SPACE, DISK_BYTES / 200},
        {"0%", QUANTITY_SPACE, 0},
        {"30", QUANTITY_DAYS, 30},
        {"30 Days", QUANTITY_DAYS, 30},
        {"1w3d", QUANTITY_DAYS, 10},
        {"720h", QUANTITY_DAYS, 30},
        {"15", QUANTITY_MINUTES, 15},
        {"1h", QUANTITY_MINUTES, 60},
    };

    FOR_EACH (row, rows) {
        unsigned long long value = 0;
        const char *why = quantity_parse(row->kind, row->typed, strlen(row->typed), &value);

        ck_assert_msg(why == NULL, "'%s': %s", row->typed, why);
        /* quantity_space_of() resolves a percentage, and leaves other values unchanged. */
        ck_assert_uint_eq(quantity_space_of(value, DISK_BYTES), row->value);
    }
}

TEST(a_refusal_names_its_cause)
{
    static const struct {
        const char *typed;
        enum quantity kind;
        const char *cause; /* A part of the message. */
    } rows[] = {
        {"3 months", QUANTITY_DURATION, "write days"},
        {"1y6m", QUANTITY_DURATION, "months"},
        {"2 years 6 m", QUANTITY_DURATION, "months"},
        {"5%", QUANTITY_SIZE, "not a size"},
        {"5 Mo", QUANTITY_SIZE, "not a size"},
        {"50Mbit/s", QUANTITY_RATE, "50MiB/s"},
        {"100%", QUANTITY_SPACE, "below 100"},
        {"5G%", QUANTITY_SPACE, "percentage"},
        {"%", QUANTITY_SPACE, "percentage"},
        {"18446744073709551614", QUANTITY_SPACE, "too large"},
        {"36h", QUANTITY_DAYS, "whole number of days"},
        {"6m", QUANTITY_DAYS, "whole number of days"},
        {"6mo", QUANTITY_DAYS, "write days"},
        {"90s", QUANTITY_MINUTES, "whole number of minutes"},
    };

    FOR_EACH (row, rows) {
        unsigned long long value = 0;
        const char *why = quantity_parse(row->kind, row->typed, strlen(row->typed), &value);

        ck_assert_msg(why != NULL, "accepted '%s'", row->typed);
        ck_assert_msg(strstr(why, row->cause), "'%s': %s", row->typed, why);
    }
}

TEST(a_printed_limit_can_be_typed)
{
    unsigned seed = 1;
    for (int round = 0; round < 1000; round++) {
        /* The shift gives durations of every magnitude. */
        unsigned long long ms = (unsigned long long)rand_r(&seed) >> round % 32;
        char text[QUANTITY_TEXT];
        (void)quantity_duration_text(ms, text);

        unsigned long long typed;
        ck_assert_ptr_null(quantity_parse(QUANTITY_DURATION, text, strlen(text), &typed));

        /* The text is rounded down to its largest unit, which loses at most half. */
        ck_assert_msg(typed <= ms, "%llu ms became %s", ms, text);
        ck_assert_msg(2 * typed >= ms, "%llu ms became %s", ms, text);
    }
}

int main(void)
{
    return run_tests();
}
