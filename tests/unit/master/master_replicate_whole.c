/* Tests small objects, which are sent once they are complete, and MD5s that are checked before the
 * last byte. */
#include "tests/unit/master/replicate_fixture.h"

/* --- Small objects are sent as soon as they are complete --- */

static void start_short(void)
{
    spec.length = 5;
    start();
    ck_trace("");
    ck_assert_uint_eq(replicate_data(rep, "val", 3), 3);
    time_passes(60000); /* The client is slow. */
    ck_trace("");
    ck_assert_uint_eq(ends, 0);
    ck_assert_uint_eq(replicate_data(rep, "ue", 2), 2);
}

LOOP_TEST(a_short_value_leaves_when_it_is_complete, 2)
{
    char md5[] = VALUE_MD5;
    spec.expected_md5 = _i ? md5 : NULL;
    start_short();
    replicate_end(rep);

    /* Each request has the complete body in memory. */
    ck_trace("PUT:v1:1 PUT:v2:1 PUT:v3:1 ");
    for (int i = 0; i < 3; i++) {
        const struct http_call_spec *call = &call_to(locations[i])->spec;
        ck_assert(call->has_body && !call->read);
        ck_assert_int_eq(call->body_length, 5);
        ck_assert_mem_eq(call->body, "value", 5);
        stores(locations[i], VALUE_MD5);
    }

    ck_ended(ST_OK);
    check_results("SSSUU");
    ck_assert_uint_eq(replicate_length(rep), 5);
}

TEST(another_volume_takes_a_short_value)
{
    start_short();
    replicate_end(rep);
    trace[0] = 0;

    /* The next candidate replaces an unavailable volume. */
    call_ends(call_to("v2:1"), ST_UNAVAILABLE, 0);
    ck_trace("PUT:v4:1 ");
    ck_assert_uint_eq(fake_volumes[1].failures, 1);
    ck_assert_mem_eq(call_to("v4:1")->spec.body, "value", 5);

    /* It is replaced in turn when its volume is lost. */
    fake_volumes[3].lost = true;
    time_passes(300);
    ck_trace("cancel:v4:1 PUT:v5:1 ");

    stores("v1:1", NULL);
    stores("v3:1", OTHER_MD5);
    stores("v5:1", VALUE_MD5);
    ck_ended(ST_OK);
    check_results("SFFFS");
}

TEST(a_wrong_short_value_reaches_nobody)
{
    spec.expected_md5 = OTHER_MD5;
    start_short();
    replicate_end(rep);
    ck_ended(ST_DIGEST);
    ck_trace("");
    check_results("UUUUU");
}

TEST(a_short_value_that_breaks_off_reaches_nobody)
{
    spec.length = 6;
    start();
    give_value();
    ck_ended(ST_PEER);
    ck_trace("");
}

/* The upload has failed, but one volume has all bytes. The master must wait for that volume's
 * response, or its file could appear after the key was deleted. */
LOOP_TEST(a_failure_waits_for_who_has_it_all, 2)
{
    spec.length = _i ? -1 : 5;
    spec.candidate_count = 2;
    start();
    give_value();

    call_ends(call_to("v2:1"), ST_OK, 507);
    loop_turns();
    ck_assert_uint_eq(ends, 0);

    /* The failure is reported only after that response. */
    if (_i)
        (void)takes_all("v1:1");
    stores("v1:1", NULL);
    ck_ended(ST_NO_SPACE);
    check_results("SF");
}

TEST(a_short_value_needs_volumes_in_the_end)
{
    spec.length = 5;
    spec.candidate_count = 1;
    start();
    ck_assert_uint_eq(ends, 0);
    give_value();
    loop_turns();
    ck_assert_uint_eq(ends, 0);
    stores("v1:1", NULL);
    ck_ended(ST_UNAVAILABLE);
}

/* --- The client's MD5 --- */

LOOP_TEST(the_last_byte_waits_for_the_digest, 2)
{
    spec.expected_md5 = VALUE_MD5;
    spec.digest = _i == 0; /* The MD5 is computed in either case. */
    start();

    /* The last byte is withheld until the MD5 has been checked. */
    ck_assert_uint_eq(replicate_data(rep, "value", 5), 5);
    for (int i = 0; i < 3; i++)
        ck_assert_uint_eq(takes_all(locations[i]), 4);
    time_passes(60000); /* This wait does not count against the volumes. */

    replicate_end(rep);
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(takes_all(locations[i]), 1);
        ck_assert_mem_eq(call_to(locations[i])->got, "value", 5);
        stores(locations[i], NULL);
    }
    ck_ended(ST_OK);
}

TEST(a_wrong_value_is_never_complete)
{
    spec.expected_md5 = OTHER_MD5;
    start();
    give_value();
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(takes_all(locations[i]), 4);
        ck_assert_uint_eq(call_reads(call_to(locations[i]), 100), HTTP_READ_PAUSE);
    }
    ck_ended(ST_DIGEST);
    check_results("FFFUU");
}

/* Volumes that verify the MD5 themselves get it in advance, and get all bytes at once. */
LOOP_TEST(the_volumes_compare_the_digest, 3)
{
    spec.expected_md5 = VALUE_MD5;
    spec.digest = false;
    spec.volumes_verify = true;
    start();

    for (int i = 0; i < 3; i++) {
        const struct http_call *call = call_to(locations[i]);
        ck_assert_ptr_nonnull(call);
        ck_assert_ptr_nonnull(strstr(call->fields, "Content-MD5: " VALUE_MD5 "\n"));
    }

    ck_assert_uint_eq(replicate_data(rep, "value", 5), 5);
    for (int i = 0; i < 3; i++)
        ck_assert_uint_eq(takes_all(locations[i]), 5);
    replicate_end(rep);

    if (_i == 0) {
        for (int i = 0; i < 3; i++)
            stores(locations[i], VALUE_MD5);
        ck_ended(ST_OK);
        check_results("SSSUU");
    } else if (_i == 1) { /* One volume still reports another MD5. */
        stores(locations[0], OTHER_MD5);
        stores(locations[1], VALUE_MD5);
        stores(locations[2], VALUE_MD5);
        takes_and_stores(locations[3]);
        ck_ended(ST_OK);
        check_results("FSSSU");
    } else { /* The source is corrupt. */
        call_ends(call_to(locations[1]), ST_OK, 422);
        ck_ended(ST_DIGEST);
    }
}

TEST(breaking_off_cancels_all)
{
    start_big();
    (void)replicate_data(rep, big, WINDOW);
    replicate_free(rep);
    rep = NULL;
    ck_trace("cancel:v1:1 cancel:v2:1 cancel:v3:1 ");
    time_passes(10000);
    ck_assert_uint_eq(ends, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
