/* Which releases larder's programs work with, and how they recognize them. */
#include "common/base/release.h"

#include "common/base/version.h"
#include "tests/unit/rows.h"

TEST(a_server_header_shows_the_release)
{
    static const struct {
        const char *name, *header;
        enum release release;
    } rows[] = {
        {"the first release", "larder-master/0.1.0", RELEASE_REFUSED},
        {"two releases ago", "larder-volume/1.6.0", RELEASE_REFUSED},
        {"the previous release", "larder-master/" RELEASE_PREVIOUS, RELEASE_BEHIND},
        {"this release", "larder-volume/" LARDER_VERSION, RELEASE_CURRENT},
        {"a number with two digits", "larder-master/1.20.0", RELEASE_CURRENT},
        {"another program", "nginx/1.2.3", RELEASE_UNKNOWN},
        {"no version", "larder-master/", RELEASE_UNKNOWN},
        {"no slash", "larder-master", RELEASE_UNKNOWN},
        {"no header", NULL, RELEASE_UNKNOWN},
    };

    FOR_EACH (row, rows)
        ck_row(release_of_server(row->header) == row->release);
}

TEST(a_known_old_release_is_worse_than_an_unknown_one)
{
    static const enum release worst_first[] = {RELEASE_REFUSED, RELEASE_BEHIND, RELEASE_UNKNOWN,
                                               RELEASE_CURRENT};

    for (int a = 0; a < ROW_COUNT(worst_first); a++)
        for (int b = 0; b < ROW_COUNT(worst_first); b++)
            ck_assert_int_eq(release_is_worse(worst_first[a], worst_first[b]), a < b);
}

int main(void)
{
    return run_tests();
}
