/* For a large object, the master relies on the MD5 that the volume servers report. These tests
 * cover that, and the cases in which the master computes the MD5 itself. */
#include "tests/unit/master/replicate_fixture.h"

static char big_md5[MD5_HEX + 1];

static void set_up(void)
{
    unsigned char digest[MD5_SIZE];
    setup();
    ck_assert_int_eq(md5_pair(big, BIG, NULL, 0, digest), ST_OK);
    md5_hex(digest, big_md5);
    fake_worker.master->own_md5_until_ms = 0;
}

/* Passes the rest of the object through the window, to every call in progress. */
static void give_big_from(size_t given)
{
    while (given < BIG) {
        given += replicate_data(rep, big + given, BIG - given);
        for (size_t i = 0; i < spec.candidate_count; i++)
            if (call_to(locations[i]))
                (void)takes_all(locations[i]);
    }
    replicate_end(rep);
    for (size_t i = 0; i < spec.candidate_count; i++)
        if (call_to(locations[i]))
            (void)takes_all(locations[i]);
}

TEST(what_the_volumes_agree_on_is_the_md5)
{
    start_big();
    give_big_from(0);
    for (int i = 0; i < 3; i++) {
        loop_turns();
        ck_assert_uint_eq(ends, 0);
        stores(locations[i], OTHER_MD5); /* The master has no MD5 to compare. */
    }
    ck_ended(ST_OK);
    check_results("SSSUU");
    ck_assert_str_eq(replicate_md5(rep), OTHER_MD5);
}

LOOP_TEST(nothing_is_stored_where_they_differ, 3)
{
    start_big();
    give_big_from(0);
    for (int i = 0; i < 3; i++) {
        loop_turns();
        ck_assert_uint_eq(ends, 0); /* It waits for the other volumes' MD5s. */
        stores(locations[i], i == _i ? OTHER_MD5 : big_md5);
    }
    ck_ended(ST_PEER);
    for (int i = 0; i < 3; i++) /* Each volume may have a file now. */
        ck_assert_int_ne(replicate_result(rep, (size_t)i), REPLICA_UNUSED);
}

LOOP_TEST(after_that_it_is_computed_here, 2)
{
    /* The upload fails if the volumes report different MD5s. */
    start_big();
    give_big_from(0);
    for (int i = 0; i < 3; i++)
        stores(locations[i], i == 2 ? OTHER_MD5 : big_md5);
    ck_ended(ST_PEER);
    replicate_free(rep);
    ends = 0;

    /* For the next minute, the master computes the MD5 itself. */
    time_passes(_i ? 61000 : 59000);
    start_big();
    give_big_from(0);
    for (int i = 0; i < 3; i++)
        stores(locations[i], i == 2 ? OTHER_MD5 : big_md5);
    ck_ended(_i ? ST_PEER : ST_OK);
    if (!_i)
        check_results("SSFUU"); /* The master knows which volume was wrong. */
}

/* Each wrong replica extends the time for which the master computes MD5s itself. Otherwise, a
 * volume that stays wrong would fail one PUT every minute. */
TEST(it_goes_on_while_a_volume_is_wrong)
{
    for (int round = 0; round < 3; round++) {
        if (round)
            replicate_free(rep);
        ends = 0;
        start_big();
        give_big_from(0);
        for (int i = 0; i < 3; i++)
            stores(locations[i], i == 2 ? OTHER_MD5 : big_md5);
        ck_ended(round ? ST_OK : ST_PEER);
        time_passes(40000);
    }
}

LOOP_TEST(who_tells_no_md5_does_not_count, 2)
{
    static const char *const said[] = {NULL, "nonsense"};
    start_big();
    give_big_from(0);
    stores("v1:1", said[_i]);
    stores("v2:1", big_md5);
    stores("v3:1", big_md5);
    ck_ended(ST_OK);
    check_results("FSSUU");
    ck_assert_str_eq(replicate_md5(rep), big_md5);
}

/* One replica is too few if two are needed, so a single volume's MD5 never counts on its own. */
TEST(one_alone_is_too_few)
{
    start_big();
    give_big_from(0);
    stores("v1:1", big_md5);
    call_ends(call_to("v2:1"), ST_PEER, 0);
    call_ends(call_to("v3:1"), ST_OK, 507);
    ck_ended(ST_NO_SPACE);
}

/* The master computes the MD5 if a replica could count without being compared with another. */
LOOP_TEST(it_is_computed_here_where_they_cannot_tell, 3)
{
    if (_i == 0)
        spec.minimum = 1;
    else if (_i == 1)
        fake_volumes[2].kind = VOLUME_WEBDAV; /* nginx */
    else
        spec.expected_md5 = big_md5;

    start_big();
    give_big_from(0);

    /* The replica with the wrong MD5 fails, and one without an MD5 counts. */
    stores("v1:1", OTHER_MD5);
    stores("v2:1", big_md5);
    stores("v3:1", NULL);
    ck_ended(ST_OK);
    check_results("FSSUU");
    ck_assert_str_eq(replicate_md5(rep), big_md5);
}

/* A plain server replaces a volume that has failed. The master's MD5 must include the earlier
 * bytes. */
TEST(a_plain_volume_takes_over)
{
    fake_volumes[3].kind = VOLUME_WEBDAV;
    start_big();
    ck_assert_uint_eq(replicate_data(rep, big, WINDOW), WINDOW);

    call_ends(call_to("v2:1"), ST_PEER, 0);
    ck_trace("PUT:v4:1 ");
    for (int i = 0; i < 4; i++)
        if (i != 1)
            (void)takes_all(locations[i]);
    give_big_from(WINDOW);

    stores("v1:1", big_md5);
    stores("v3:1", OTHER_MD5);
    stores("v4:1", NULL);
    ck_ended(ST_OK);
    check_results("SFFSU");
    ck_assert_str_eq(replicate_md5(rep), big_md5);
}

int main(void)
{
    return run_tests_with_fixture(set_up, teardown);
}
