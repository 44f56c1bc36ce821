/* Compares md5_lanes() with OpenSSL. */
#include "common/base/md5_lanes.h"

#include <string.h>

#include "tests/unit/suite.h"

/* The lengths put the end of the prefix, of the suffix and of the padding at every position in a
 * block, and make the lanes end in different blocks. */
START_TEST(every_lane_has_the_digest_of_its_own_text)
{
    char bytes[600];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (char)(i * 131 + i / 7);
    for (size_t len = 0; len <= 200; len++) {
        for (size_t shortest = 0; shortest <= 70; shortest++) {
            struct md5_lane lanes[MD5_LANES];
            size_t count = (len + shortest) % (MD5_LANES + 1);
            for (size_t i = 0; i < count; i++)
                lanes[i] = (struct md5_lane){.suffix = bytes + 200 + i, .len = shortest + 27 * i};
            md5_lanes(bytes, len, lanes, count);
            for (size_t i = 0; i < count; i++) {
                unsigned char expected[MD5_SIZE];
                if (md5_pair(bytes, len, lanes[i].suffix, lanes[i].len, expected) ||
                    memcmp(expected, lanes[i].digest, MD5_SIZE) != 0)
                    ck_abort_msg("lane %zu is wrong for %zu and %zu bytes", i, len, lanes[i].len);
            }
        }
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {every_lane_has_the_digest_of_its_own_text, NULL};
    Suite *suite = suite_create("common_md5_lanes");
    (void)suite_case(suite, "lanes", tests);
    return suite_run(suite);
}
