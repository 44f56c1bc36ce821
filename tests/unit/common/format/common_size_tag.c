/* Tests that adding an object's size to the ETag in a request's condition never drops that ETag. */
#include "common/format/objects/size_tag.h"
#include "tests/unit/suite.h"

TEST(the_etag_is_kept)
{
    SCOPED_BUF match = {};
    buf_adds(&match, "\"abc\"");

    const uint64_t object_size = 5;
    ck_assert(size_tag_add(&match, object_size));

    ck_assert_str_eq(match.data, "\"size=5;abc\"");
}

int main(void)
{
    return run_tests();
}
