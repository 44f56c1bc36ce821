/* Which web pages are foreign to a store. */
#include "common/format/network/origin.h"
#include "tests/unit/rows.h"

/* A page is foreign unless it comes from the browser's own machine, or from the host in the Host
 * header. NULL stands for a missing header. */
TEST(pages_of_other_hosts_are_foreign)
{
    static const struct {
        const char *name, *origin, *host;
        bool is_foreign;
    } rows[] = {
        {"another host", "https://other.test", .host = "localhost:3000", .is_foreign = true},
        {"no Host header", "https://other.test", .host = NULL, .is_foreign = true},
        {"an opaque origin", "null", .host = "null", .is_foreign = true},
        {"an origin without a host", "http://", .host = "localhost", .is_foreign = true},
        {"a name that starts with localhost", "http://localhost.other.test", .host = "localhost",
         .is_foreign = true},
        {"a name that starts with 127.0.0.1", "http://127.0.0.1.other.test", .host = "127.0.0.1",
         .is_foreign = true},
        {"a name that ends with localhost", "http://notlocalhost", .host = "localhost",
         .is_foreign = true},
        {"localhost", "http://localhost:5173", .host = "store:3000", .is_foreign = false},
        {"a subdomain of localhost", "http://app.localhost", .host = NULL, .is_foreign = false},
        {"an IPv4 loopback address", "http://127.0.0.2", .host = NULL, .is_foreign = false},
        {"the IPv6 loopback address", "http://[::1]:8080", .host = NULL, .is_foreign = false},
        {"the same name", "https://store.test", .host = "Store.Test.:3000", .is_foreign = false},
        {"the same IPv6 address", "http://[2001:db8::1]", .host = "[2001:DB8::1]:3000",
         .is_foreign = false},
        {"a browser extension is no page", "moz-extension://1234", .host = "localhost",
         .is_foreign = false},
        {"no Origin header", NULL, .host = "localhost", .is_foreign = false},
    };

    FOR_EACH (row, rows)
        ck_row(origin_is_foreign(row->origin, row->host) == row->is_foreign);
}

/* DNS rebinding needs a name in the Host header that a stranger could own in the public DNS, and a
 * page that comes from that same name. */
TEST(only_public_names_can_be_rebound)
{
    static const struct {
        const char *name, *host, *origin;
        bool may_be_rebound;
    } rows[] = {
        {"a public name", "a.example:3000", .may_be_rebound = true},
        {"a page from that name", "A.Example.:3000", .origin = "http://a.example",
         .may_be_rebound = true},
        {"an opaque origin", "a.example", .origin = "null", .may_be_rebound = true},
        {"an unusual character", "a$b.example", .origin = "http://a$b.example",
         .may_be_rebound = true},
        {"a name that starts with 127.0.0.1", "127.0.0.1.example", .may_be_rebound = true},
        {"a name that starts with localhost", "localhost.example", .may_be_rebound = true},
        {"a domain that only ends in 'lan'", "a.milan", .may_be_rebound = true},
        {"a page from another name", "a.example", .origin = "http://localhost:5173",
         .may_be_rebound = false},
        {"a name without a dot", "store1:3000", .origin = "http://store1:3000",
         .may_be_rebound = false},
        {"a subdomain of localhost", "photos.localhost", .may_be_rebound = false},
        {"a private domain", "host.docker.internal", .may_be_rebound = false},
        {"an IPv4 address", "192.0.2.1:3000", .may_be_rebound = false},
        {"an IPv6 address", "[2001:db8::1]:3000", .may_be_rebound = false},
    };

    FOR_EACH (row, rows)
        ck_row(origin_may_be_rebound(row->origin, row->host) == row->may_be_rebound);
}

TEST(a_known_host_covers_its_subdomains)
{
    static const struct {
        const char *name, *host, *known;
        bool is_within;
    } rows[] = {
        {"the host of a URL", "S3.example:9000", .known = "https://s3.example/", .is_within = true},
        {"a subdomain", "photos.s3.example", .known = "s3.example", .is_within = true},
        {"the host of an address with a path", "a.example", .known = "a.example:3001/disk",
         .is_within = true},
        {"a name with the same ending", "not-s3.example", .known = "s3.example",
         .is_within = false},
        {"a known name without a dot", "a.example", .known = "example:3000", .is_within = false},
        {"no known host", "a.example", .known = NULL, .is_within = false},
    };

    FOR_EACH (row, rows)
        ck_row(origin_is_within(row->host, row->known) == row->is_within);
}

int main(void)
{
    return run_tests();
}
