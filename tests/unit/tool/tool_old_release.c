/* Which Server headers show that a server runs a release that is too early. */
#include <string.h>

#include "common/base/release.h"
#include "common/base/version.h"
#include "common/http/client/http_fetch.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/old_release.h"

static const char *server_header;

FAKE(const char *, http_fetch_header, const struct http_fetcher *, const char *name)
{
    ck_assert_str_eq(name, "Server");
    return server_header;
}

TEST(only_an_early_release_of_larder_is_old)
{
    static const struct {
        const char *name, *header;
        bool is_old;
    } rows[] = {
        {"the first master", "larder-master/0.1.0", .is_old = true},
        {"an early volume server", "larder-volume/1.6.0", .is_old = true},
        {"the previous release", "larder-master/" RELEASE_PREVIOUS, .is_old = false},
        {"this release", "larder-volume/" LARDER_VERSION, .is_old = false},
        {"a much later release", "larder-master/10.0.0", .is_old = false},
        {"a WebDAV volume", "nginx/1.2.0", .is_old = false},
        {"no response", NULL, .is_old = false},
    };

    FOR_EACH (row, rows) {
        char why[OLD_RELEASE_WHY];
        server_header = row->header;
        ck_row(old_release_responded(NULL, why) == row->is_old);
    }
}

TEST(the_reason_ends_with_the_upgrade_step_even_after_a_long_version)
{
    char why[OLD_RELEASE_WHY];
    server_header = "larder-master/1.5.0-with-a-very-long-suffix-from-its-packager";

    ck_assert(old_release_responded(NULL, why));
    ck_assert_ptr_nonnull(strstr(why, "larder 1.5.0"));
    ck_assert_ptr_nonnull(strstr(why, RELEASE_UPGRADE_STEP));
}

int main(void)
{
    return run_tests();
}
