/* Tests the fence that keeps an old leader from writing once there is a new leader. */
#include "volume/fence.h"

#include "tests/unit/suite.h"

START_TEST(test_fields)
{
    ck_assert_uint_eq(fence_parse(NULL), 0);
    ck_assert_uint_eq(fence_parse(""), 0);
    ck_assert_uint_eq(fence_parse("12"), 12);
    ck_assert_uint_eq(fence_parse("12x"), 0);
    ck_assert_uint_eq(fence_parse("-1"), 0);
    ck_assert_uint_eq(fence_parse(" 1"), 0);
}
END_TEST

START_TEST(test_older_terms_are_over)
{
    struct fence fence = {0};
    ck_assert(fence_note_term(&fence, 5, 1000));
    ck_assert(fence_note_term(&fence, 5, 1001));
    ck_assert(fence_allows(&fence, 5, 1002));
    ck_assert(fence_note_term(&fence, 9, 1003));
    ck_assert(!fence_allows(&fence, 5, 1004)); /* A request that began earlier is refused. */
    ck_assert(!fence_note_term(&fence, 8, 1005));
    ck_assert(fence_allows(&fence, 9, 1006));    /* Term 8 has changed nothing. */
    ck_assert(fence_note_term(&fence, 0, 1007)); /* A single master has the term 0. */
    ck_assert(fence_allows(&fence, 0, 1008));
}
END_TEST

/* A new etcd begins its terms at a low number again. */
START_TEST(test_a_term_that_is_silent_is_forgotten)
{
    struct fence fence = {0};
    ck_assert(fence_note_term(&fence, 1000, 1));
    ck_assert(!fence_note_term(&fence, 3, 1 + FENCE_EXPIRY_MS));
    ck_assert(fence_note_term(&fence, 3, 2 + FENCE_EXPIRY_MS));
    ck_assert(fence_allows(&fence, 3, 3 + FENCE_EXPIRY_MS));
    ck_assert(!fence_note_term(&fence, 2, 3 + FENCE_EXPIRY_MS));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {test_fields, test_older_terms_are_over,
                                  test_a_term_that_is_silent_is_forgotten, NULL};
    Suite *suite = suite_create("volume fence");
    (void)suite_case(suite, "fence", tests);
    return suite_run(suite);
}
