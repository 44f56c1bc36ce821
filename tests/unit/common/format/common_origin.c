/* Which web pages are foreign to a store. */
#include "common/format/network/origin.h"
#include "tests/unit/rows.h"

/* `name` is the Origin header. A page is foreign unless it comes from the browser's own machine, or
 * from the host in the Host header. A browser extension is no web page. */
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

/* `name` is the Host header. DNS rebinding needs a name that a stranger could own in the public
 * DNS, and a page that comes from that same name. */
START_TEST(only_public_names_can_be_rebound)
{
    static const struct {
        const char *name, *origin;
        bool expected;
    } rows[] = {
        {"a.example:3000", NULL, true},
        {"A.Example.:3000", "http://a.example", true},
        {"a.example", "null", true},
        {"a$b.example", "http://a$b.example", true},
        {"127.0.0.1.example", NULL, true},
        {"localhost.example", NULL, true},
        {"a.milan", NULL, true},
        {"a.example", "http://localhost:5173", false},
        {"store1:3000", "http://store1:3000", false},
        {"photos.localhost", NULL, false},
        {"host.docker.internal", NULL, false},
        {"192.0.2.1:3000", NULL, false},
        {"[2001:db8::1]:3000", NULL, false},
    };

    FOR_EACH (row, rows)
        ck_row(origin_may_be_rebound(row->origin, row->name) == row->expected);
}
END_TEST

/* `name` is the Host header, and `url` has the known host. */
START_TEST(a_known_host_covers_its_subdomains)
{
    static const struct {
        const char *name, *url;
        bool expected;
    } rows[] = {
        {"S3.example:9000", "https://s3.example/", true},
        {"photos.s3.example", "s3.example", true},
        {"a.example", "a.example:3001/disk", true},
        {"not-s3.example", "s3.example", false},
        {"a.example", "example:3000", false},
        {"a.example", NULL, false},
    };

    FOR_EACH (row, rows)
        ck_row(origin_is_within(row->name, row->url) == row->expected);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {pages_of_other_hosts_are_foreign,
                                  only_public_names_can_be_rebound,
                                  a_known_host_covers_its_subdomains, NULL};
    Suite *suite = suite_create("origin");
    suite_case(suite, "origin", tests);
    return suite_run(suite);
}
