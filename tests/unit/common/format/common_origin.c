/* Which web pages are foreign to a store. */
#include "common/format/network/origin.h"
#include "tests/unit/rows.h"

START_TEST(pages_of_other_hosts_are_foreign)
{
    static const struct {
        const char *name, *host;
        bool is_foreign;
    } rows[] = {
        {"https://other.test", "localhost:3000", true},
        {"https://other.test", NULL, true},
        {"null", "null", true},
        {"http://", "localhost", true},
        {"http://localhost.other.test", "localhost", true},
        {"http://127.0.0.1.other.test", "127.0.0.1", true},
        {"http://notlocalhost", "localhost", true},
        {"http://localhost:5173", "store:3000", false},
        {"http://app.localhost", NULL, false},
        {"http://127.0.0.2", NULL, false},
        {"http://[::1]:8080", NULL, false},
        {"https://store.test", "Store.Test.:3000", false},
        {"http://[2001:db8::1]", "[2001:DB8::1]:3000", false},
        {"moz-extension://1234", "localhost", false},
    };
    FOR_EACH (row, rows)
        ck_row(origin_is_foreign(row->name, row->host) == row->is_foreign);
    ck_assert(!origin_is_foreign(NULL, "localhost"));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {pages_of_other_hosts_are_foreign, NULL};
    Suite *suite = suite_create("origin");
    suite_case(suite, "origin", tests);
    return suite_run(suite);
}
