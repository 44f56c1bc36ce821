/* Tests how the master's JSON report of the number of keys on a volume is read and written. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/volume_keys.h"
#include "tests/unit/suite.h"

/* Returns what the text says, after checking that it is written back unchanged. */
static struct volume_keys round_trip(const char *text)
{
    SCOPED_JSON *json = json_parse(text, strlen(text), NULL);
    SCOPED_BUF out = {};
    struct volume_keys count = volume_keys_read(json);
    volume_keys_write(&out, count);
    ck_assert_str_eq(buf_text(&out), text);
    return count;
}

TEST(a_count_survives_a_round_trip)
{
    struct volume_keys count = round_trip("{\"keys\":5,\"remnants\":1,\"work\":2,\"draining\":true,"
                                          "\"last_readable\":3,\"last_unreadable\":4}\n");

    ck_assert_uint_eq(count.keys, 5);
    ck_assert_uint_eq(count.remnants, 1);
    ck_assert_uint_eq(count.work, 2);
    ck_assert(count.draining);
    ck_assert(count.has_last);
    ck_assert_uint_eq(count.last_readable, 3);
    ck_assert_uint_eq(count.last_unreadable, 4);
}

TEST(a_count_of_zero_is_known_but_missing_members_are_not)
{
    struct volume_keys count = round_trip("{\"keys\":0}\n");

    ck_assert(count.is_known);
    ck_assert(!count.has_work);
    ck_assert(!count.has_last);
}

TEST(the_count_is_unknown_without_a_response)
{
    ck_assert(!volume_keys_read(NULL).is_known);
}

int main(void)
{
    return run_tests();
}
