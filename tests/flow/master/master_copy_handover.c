/* Tests the copies that the target volumes fetch directly from the source. */
#include "tests/flow/master/copy_fixture.h"

static const uint64_t LARGE = 1 << 20;

/* Starts a copy, and checks that both targets were asked to fetch it. */
static void start_handover(void)
{
    ck_assert_int_eq(copy_from_length(2, LARGE), ST_OK);
    loop_turns();
    ck_trace("PUT:v4:1 PUT:v5:1 ");
    ck_assert_str_eq(call_to("v5:1")->url, "http://v5:1/54/a9/L2s=");
    ck_assert_ptr_nonnull(
        strstr(call_to("v5:1")->fields, "Larder-Copy-From: " FAKE_MD5 " http://v1:1/54/a9/L2s=\n"));
    ck_assert_ptr_nonnull(strstr(call_to("v5:1")->fields, "Larder-Copy-Timeout: 3000\n"));
}

static void answers(const char *target, enum status st, int status, const char *md5)
{
    call_to(target)->md5 = md5;
    call_ends(call_to(target), st, status);
}

TEST(targets_fetch_a_large_value)
{
    start_handover();
    answers("v5:1", ST_OK, 201, FAKE_MD5);
    loop_turns();
    ck_assert_uint_eq(ends, 0);
    answers("v4:1", ST_OK, 204, FAKE_MD5);
    loop_turns();
    ck_assert_int_eq(ended, ST_OK);
    ck_assert(stored[0] && stored[1]);
    ck_assert_uint_eq(copied, LARGE);
    ck_trace("");
}

TEST(one_target_that_fetched_it_is_enough)
{
    start_handover();
    answers("v4:1", ST_UNAVAILABLE, 0, NULL);
    ck_assert_uint_eq(fake_volumes[3].failures, 1);
    answers("v5:1", ST_OK, 201, FAKE_MD5);
    loop_turns();
    ck_assert_int_eq(ended, ST_OK);
    ck_assert(!stored[0] && stored[1]);
    ck_trace("");
}

/* The master relays the bytes itself if the targets refuse this master, lack the feature, cannot
 * reach the source, or do not confirm the right MD5. */
LOOP_TEST(targets_that_cannot_fetch_it, 5)
{
    static const int refusals[] = {403, 411, 502, 201, 201};
    start_handover();
    answers("v4:1", ST_OK, refusals[_i], _i == 3 ? NULL : "ffffffffffffffffffffffffffffffff");
    answers("v5:1", ST_PEER, 0, NULL);
    loop_turns();
    ck_trace("GET:v1:1 ");
    call_ends(call_to("v1:1"), ST_OK, 404);
    ck_trace("GET:v2:1 ");
    second_source_is_good();
}

TEST(a_target_goes_down)
{
    start_handover();
    fake_volumes[3].lost = true;
    time_passes(1000);
    ck_trace("cancel:v4:1 ");
    answers("v5:1", ST_OK, 201, FAKE_MD5);
    loop_turns();
    ck_assert(!stored[0] && stored[1]);
}

LOOP_TEST(other_kinds_of_volumes_fetch_nothing, 2)
{
    static const size_t plain[] = {0, 4};
    fake_volumes[plain[_i]].kind = VOLUME_WEBDAV;
    ck_assert_int_eq(copy_from_length(1, LARGE), ST_OK);
    loop_turns();
    ck_trace("GET:v1:1 ");
    call_ends(call_to("v1:1"), ST_OK, 404);
    ck_assert_int_eq(ended, ST_NOT_FOUND);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
