/* What people type for sizes, rates, percentages and periods. */
#include <stdlib.h>
#include <string.h>

#include "common/base/quantity.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { DISK_BYTES = 1500000 };

/* `name` is the typed text. Durations are in milliseconds, sizes are in bytes, and a percentage
 * refers to DISK_BYTES. */
START_TEST(typed_text_gives_its_value_or_the_cause_of_the_refusal)
{
    static const struct row {
        const char *name;
        enum quantity kind;
        unsigned long long value;
        const char *cause; /* A part of the message, or NULL if the text is accepted. */
    } rows[] = {
        {"7", QUANTITY_DURATION, 7000, NULL},
        {"1y", QUANTITY_DURATION, 31536000000, NULL},
        {"2 wks", QUANTITY_DURATION, 1209600000, NULL},
        {"3 months", QUANTITY_DURATION, 0, "write days"},
        {"1PB", QUANTITY_SIZE, 1ULL << 50, NULL},
        {"5%", QUANTITY_SIZE, 0, "not a size"},
        {"5 Mo", QUANTITY_SIZE, 0, "not a size"},
        {"50M", QUANTITY_RATE, 50 << 20, NULL},
        {"50 MB/s", QUANTITY_RATE, 50 << 20, NULL},
        {"50Mbit/s", QUANTITY_RATE, 0, "50MiB/s"},
        {"10G", QUANTITY_SPACE, 10ULL << 30, NULL},
        {"5%", QUANTITY_SPACE, 75000, NULL},
        {"0,5 %", QUANTITY_SPACE, 7500, NULL},
        {"0%", QUANTITY_SPACE, 0, NULL},
        {"100%", QUANTITY_SPACE, 0, "below 100"},
        {"5G%", QUANTITY_SPACE, 0, "percentage"},
        {"%", QUANTITY_SPACE, 0, "percentage"},
        {"18446744073709551614", QUANTITY_SPACE, 0, "too large"},
        {"30", QUANTITY_DAYS, 30, NULL},
        {"30 Days", QUANTITY_DAYS, 30, NULL},
        {"1w3d", QUANTITY_DAYS, 10, NULL},
        {"720h", QUANTITY_DAYS, 30, NULL},
        {"36h", QUANTITY_DAYS, 0, "whole number of days"},
        {"6m", QUANTITY_DAYS, 0, "whole number of days"},
        {"6mo", QUANTITY_DAYS, 0, "write days"},
        {"15", QUANTITY_MINUTES, 15, NULL},
        {"1h", QUANTITY_MINUTES, 60, NULL},
        {"90s", QUANTITY_MINUTES, 0, "whole number of minutes"},
    };

    FOR_EACH (row, rows) {
        unsigned long long value = 0;
        const char *why = quantity_parse(row->kind, row->name, strlen(row->name), &value);
        if (row->cause)
            ck_row(why && strstr(why, row->cause));
        else
            ck_row(!why && quantity_space_of(value, DISK_BYTES) == row->value);
    }
}
END_TEST

START_TEST(a_printed_limit_can_be_typed)
{
    unsigned seed = 1;
    for (int round = 0; round < 1000; round++) {
        char text[QUANTITY_TEXT];
        unsigned long long ms = (unsigned long long)rand_r(&seed) >> round % 32, typed;
        (void)quantity_duration_text(ms, text);
        ck_assert(!quantity_parse(QUANTITY_DURATION, text, strlen(text), &typed));

        /* The text is rounded down to its largest unit, which loses at most half. */
        ck_assert_msg(typed <= ms && 2 * typed >= ms, "%llu ms became %s", ms, text);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {typed_text_gives_its_value_or_the_cause_of_the_refusal,
                                  a_printed_limit_can_be_typed, NULL};
    Suite *suite = suite_create("quantity");
    suite_case(suite, "quantity", tests);
    return suite_run(suite);
}
