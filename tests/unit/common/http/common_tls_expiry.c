/*
 * The warning about a certificate begins 14 days before its end, or in its last quarter.
 *
 * The later of those two times applies. Each row has a certificate, and the end of its CA.
 */
#include <time.h>

#include "common/http/tls_expiry.h"
#include "tests/unit/suite.h"

#define HOUR INT64_C(3600)
#define DAY  (24 * HOUR)

START_TEST(warnings_begin_in_time)
{
    /* The times are relative to now. `announced` is 0 if there is no warning. */
    static const struct {
        int64_t start, end, ca_end, announced;
    } cases[] = {
        {-75 * DAY, 15 * DAY, 999 * DAY, 0},            /* 15 of 90 days are left. */
        {-77 * DAY, 13 * DAY, 999 * DAY, 13 * DAY},     /* 13 of 90 days are left. */
        {-107 * HOUR, 37 * HOUR, 999 * DAY, 0},         /* Over a quarter is left. */
        {-109 * HOUR, 35 * HOUR, 999 * DAY, 35 * HOUR}, /* Under a quarter is left. */
        {-DAY, 5 * DAY, 10 * DAY, 10 * DAY},            /* Only the CA's warning is due. */
        {-91 * DAY, -DAY, 999 * DAY, -DAY},             /* It has expired. */
    };

    int64_t now = time(NULL);
    ck_assert_uint_eq(tls_expiry_announced(), 0);

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct tls_expiry chain = {0};
        tls_expiry_add(&chain, now + cases[i].start, now + cases[i].end);
        tls_expiry_add(&chain, 0, now + cases[i].ca_end);
        tls_expiry_set(chain);
        ck_assert_int_eq((int64_t)tls_expiry_announced(),
                         cases[i].announced ? now + cases[i].announced : 0);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {warnings_begin_in_time, NULL};
    Suite *suite = suite_create("tls_expiry");
    suite_case(suite, "tls_expiry", tests);
    return suite_run(suite);
}
