/*
 * Tests when a server warns that its certificate, or that of its CA, is about to expire.
 *
 * The warning begins 14 days before the end, but only in the last quarter of the certificate's
 * life. tls_expiry_announced() returns that end during the warning, and otherwise 0.
 */
#include <time.h>

#include "common/http/tls_expiry.h"
#include "tests/unit/rows.h"

#define HOUR INT64_C(3600)
#define DAY  (24 * HOUR)

TEST(there_is_no_warning_without_a_certificate)
{
    ck_assert_uint_eq(tls_expiry_announced(), 0);
}

TEST(the_warning_begins_in_time)
{
    /* The times are relative to now. */
    static const struct {
        const char *name;
        int64_t start, end, ca_end;
        bool warns;
        int64_t announced_end;
    } rows[] = {
        {.name = "15 of 90 days are left",
         .start = -75 * DAY,
         .end = 15 * DAY,
         .ca_end = 999 * DAY,
         .warns = false},
        {.name = "13 of 90 days are left",
         .start = -77 * DAY,
         .end = 13 * DAY,
         .ca_end = 999 * DAY,
         .warns = true,
         .announced_end = 13 * DAY},
        {.name = "just over a quarter of 6 days is left",
         .start = -107 * HOUR,
         .end = 37 * HOUR,
         .ca_end = 999 * DAY,
         .warns = false},
        {.name = "just under a quarter of 6 days is left",
         .start = -109 * HOUR,
         .end = 35 * HOUR,
         .ca_end = 999 * DAY,
         .warns = true,
         .announced_end = 35 * HOUR},
        {.name = "only the CA's warning is due",
         .start = -DAY,
         .end = 5 * DAY,
         .ca_end = 10 * DAY,
         .warns = true,
         .announced_end = 10 * DAY},
        {.name = "the certificate has expired",
         .start = -91 * DAY,
         .end = -DAY,
         .ca_end = 999 * DAY,
         .warns = true,
         .announced_end = -DAY},
    };
    const int64_t now = time(NULL);
    const int64_t ca_start = 0; /* The CA dates from 1970. */

    FOR_EACH (row, rows) {
        struct tls_expiry chain = {};
        tls_expiry_add(&chain, now + row->start, now + row->end);
        tls_expiry_add(&chain, ca_start, now + row->ca_end);
        tls_expiry_set(chain);

        int64_t announced = (int64_t)tls_expiry_announced();
        if (row->warns)
            ck_row(announced == now + row->announced_end);
        else
            ck_row(announced == 0);
    }
}

int main(void)
{
    return run_tests();
}
