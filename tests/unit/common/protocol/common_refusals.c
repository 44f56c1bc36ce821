/*
 * Tests how a client recognizes why the master has refused a request.
 *
 * refusal_matches() takes the refusal to look for, the response's error code, and its body. An
 * older release sends no code, so the words of the body count instead.
 */
#include "common/protocol/refusals.h"
#include "tests/unit/suite.h"

static const char *const no_code = NULL;

START_TEST(the_codes_are_those_of_earlier_releases)
{
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_DENIED)), "NoPermission");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_EXISTS)), "KeyExists");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_PROTECTED)), "Protected");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_QUOTA)), "QuotaExceeded");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_LAST_ADMIN)), "LastAdmin");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_WRONG_SHARD)), "ShardUnavailable");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_BAD_REQUEST)), "Other");
    ck_assert_str_eq(refusal_code(REFUSAL_UNKNOWN_MEMBER), "Other");
}
END_TEST

START_TEST(the_body_counts_only_without_a_code)
{
    const char *body = "the write would exceed the quota\n";
    ck_assert(refusal_matches(REFUSAL_QUOTA, "QuotaExceeded", ""));
    ck_assert(refusal_matches(REFUSAL_QUOTA, no_code, body));
    ck_assert(!refusal_matches(REFUSAL_QUOTA, "Other", body));
    ck_assert(!refusal_matches(REFUSAL_PROTECTED, no_code, body));
    ck_assert(!refusal_matches(REFUSAL_DENIED_BY_BUCKET, no_code, body));
}
END_TEST

START_TEST(an_unknown_member_is_recognized_with_and_without_a_code)
{
    const char *body = "the request has an unknown member; see larder-api(7)\n";
    ck_assert(refusal_matches(REFUSAL_UNKNOWN_MEMBER, no_code, body));
    ck_assert(refusal_matches(REFUSAL_UNKNOWN_MEMBER, "Other", body));
    ck_assert(!refusal_matches(REFUSAL_UNKNOWN_MEMBER, "Other", "bad request\n"));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_codes_are_those_of_earlier_releases,
                                  the_body_counts_only_without_a_code,
                                  an_unknown_member_is_recognized_with_and_without_a_code, NULL};
    Suite *suite = suite_create("common_refusals");
    suite_case(suite, "refusals", tests);
    return suite_run(suite);
}
