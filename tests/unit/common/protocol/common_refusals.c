/* Tests how a client recognizes why the master has refused a request. */
#include "common/protocol/refusals.h"
#include "tests/unit/suite.h"

TEST(the_codes_are_those_of_earlier_releases)
{
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_DENIED)), "NoPermission");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_EXISTS)), "KeyExists");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_PROTECTED)), "Protected");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_QUOTA)), "QuotaExceeded");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_LAST_ADMIN)), "LastAdmin");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_WRONG_SHARD)), "ShardUnavailable");
    ck_assert_str_eq(refusal_code(refusal_for_status(ST_BAD_REQUEST)), "Other");
}

TEST(a_refusal_matches_only_its_own_code)
{
    ck_assert(refusal_matches(REFUSAL_QUOTA, "QuotaExceeded"));
    ck_assert(!refusal_matches(REFUSAL_QUOTA, "Other"));
    ck_assert(!refusal_matches(REFUSAL_QUOTA, NULL));
}

int main(void)
{
    return run_tests();
}
