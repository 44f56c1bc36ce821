/* Tests that adding an object's size to the ETag in a request's condition never drops that ETag. */
#include "common/format/objects/size_tag.h"
#include "tests/unit/suite.h"

START_TEST(a_lost_etag_does_not_leave_only_the_size)
{
    struct buf match = BUF_INIT;
    /* The buffer is empty because the allocation for its ETag has failed. */
    match.failed = true;

    const uint64_t object_size = 5;
    ck_assert(!size_tag_add(&match, object_size));

    ck_assert(!buf_ok(&match));
    buf_free(&match);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_lost_etag_does_not_leave_only_the_size, NULL};
    Suite *suite = suite_create("common_size_tag");
    (void)suite_case(suite, "size_tag", tests);
    return suite_run(suite);
}
