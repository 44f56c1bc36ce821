/* Tests that adding an object's size to the ETag in a request's condition never drops that ETag. */
#include "common/format/objects/size_tag.h"
#include "tests/unit/suite.h"

TEST(a_lost_etag_does_not_leave_only_the_size)
{
    struct buf match = {};
    /* The buffer is empty because the allocation for its ETag has failed. */
    match.failed = true;

    const uint64_t object_size = 5;
    ck_assert(!size_tag_add(&match, object_size));

    ck_assert(!buf_ok(&match));
    buf_free(&match);
}

int main(void)
{
    return run_tests();
}
