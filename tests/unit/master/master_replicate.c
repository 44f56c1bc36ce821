/* Tests the upload of one object to several volumes that are slow, fail or do not respond. The test
 * moves the bytes, and uses a fake clock. */
#include "tests/unit/master/replicate_fixture.h"
#include "tests/unit/rows.h"

/* --- The usual case --- */

TEST(stores_on_all_volumes)
{
    spec.type = "image/png";
    start();

    /* The upload begins on the first three volumes. */
    ck_trace("PUT:v1:1 PUT:v2:1 PUT:v3:1 ");
    struct http_call *call = call_to("v2:1");
    ck_assert_str_eq(call->url, "http://v2:1/aa/bb/NAME");
    ck_assert(strstr(call->fields, "Content-Type: image/png\n") != NULL);

    /* A call pauses until there is data, and is then resumed. */
    ck_assert_uint_eq(call_reads(call, 100), HTTP_READ_PAUSE);
    ck_assert_uint_eq(replicate_data(rep, "value", 5), 5);
    ck_assert_uint_gt(call->resumed, 0); /* No wake-up is lost. */
    replicate_end(rep);

    /* The upload does not end before the last volume has responded. */
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(takes_all(locations[i]), 5);
        ck_assert_mem_eq(call_to(locations[i])->got, "value", 5);
        loop_turns();
        ck_assert_uint_eq(ends, 0);
        stores(locations[i], i ? VALUE_MD5 : NULL); /* A plain server reports no MD5. */
    }

    ck_ended(ST_OK);
    check_results("SSSUU");
    ck_assert_str_eq(replicate_md5(rep), VALUE_MD5);
    ck_assert_uint_eq(replicate_length(rep), 5);
    time_passes(600000);
    ck_ended(ST_OK); /* The callback has run only once. */
}

TEST(a_chunked_value_ends_with_its_last_byte)
{
    spec.length = -1;
    spec.digest = false;
    start();
    struct http_call *call = call_to("v1:1");

    ck_assert_uint_eq(replicate_data(rep, "value", 5), 5);
    ck_assert_uint_eq(call_reads(call, 100), 5);
    ck_assert_uint_eq(call_reads(call, 100), HTTP_READ_PAUSE); /* More bytes may follow. */

    replicate_end(rep);
    ck_assert_uint_eq(call_reads(call, 100), 0);

    for (int i = 0; i < 3; i++)
        takes_and_stores(locations[i]);
    ck_ended(ST_OK);
    ck_assert_str_eq(replicate_md5(rep), "");
}

/* --- The window --- */

TEST(the_slowest_sets_the_pace)
{
    start_big();
    ck_assert_uint_eq(replicate_data(rep, big, BIG), WINDOW);
    ck_assert_uint_eq(takes_all("v1:1"), WINDOW);
    ck_assert_uint_eq(takes_all("v2:1"), WINDOW);
    loop_turns();
    ck_assert_uint_eq(rooms, 0); /* v3 has not read anything yet. */
    ck_assert_uint_eq(replicate_data(rep, big + WINDOW, 1), 0);
    ck_assert_uint_eq(call_reads(call_to("v3:1"), 1000), 1000);
    loop_turns();
    ck_assert_uint_eq(rooms, 1);
    ck_assert_uint_eq(replicate_data(rep, big + WINDOW, BIG - WINDOW), 1000);
}

TEST(a_long_value_arrives_whole)
{
    start_big();

    /* The volumes read at different speeds. */
    size_t given = 0;
    for (unsigned turn = 0; given < BIG; turn++) {
        given += replicate_data(rep, big + given, BIG - given < 70001 ? BIG - given : 70001);
        for (int i = 0; i < 3; i++)
            if (turn % (unsigned)(i + 1) == 0)
                (void)call_reads(call_to(locations[i]), 50001);
    }
    replicate_end(rep);

    /* Each volume has received every byte. */
    for (int i = 0; i < 3; i++) {
        (void)takes_all(locations[i]);
        ck_assert_uint_eq(call_to(locations[i])->got_len, BIG);
        ck_assert_int_eq(memcmp(call_to(locations[i])->got, big, BIG), 0);
        stores(locations[i], OTHER_MD5);
    }
    ck_ended(ST_OK);
}

/* --- Replicas that fail --- */

static const struct failure_row {
    enum status why;
    bool counts_against_volume;
} failure_rows[] = {{ST_UNAVAILABLE, true}, {ST_PEER_TIMEOUT, true}, {ST_PEER, false}};

LOOP_TEST(another_takes_over_while_the_beginning_is_here, ROW_COUNT(failure_rows))
{
    const struct failure_row *row = &failure_rows[_i];
    start_big();
    ck_assert_uint_eq(replicate_data(rep, big, WINDOW), WINDOW);
    ck_assert_uint_eq(call_reads(call_to("v2:1"), 1000), 1000);

    /* The next candidate gets the object from its start. */
    call_ends(call_to("v2:1"), row->why, 0);
    ck_trace("PUT:v4:1 ");
    ck_assert_uint_eq(fake_volumes[1].failures, row->counts_against_volume);
    ck_assert_uint_eq(takes_all("v4:1"), WINDOW);
    ck_assert_int_eq(memcmp(call_to("v4:1")->got, big, WINDOW), 0);

    /* Candidates that fail are replaced in turn. */
    call_ends(call_to("v4:1"), row->why, 0);
    ck_trace("PUT:v5:1 ");
    call_ends(call_to("v5:1"), row->why, 0);
    ck_trace(""); /* No candidate is left. */
    loop_turns();
    ck_assert_uint_eq(ends, 0); /* Two replicas are enough. */
    check_results("FFFFF");     /* The calls in progress may leave a file too. */
}

TEST(nobody_takes_over_what_has_gone_by)
{
    start_big();
    (void)replicate_data(rep, big, WINDOW);
    for (int i = 0; i < 3; i++)
        (void)takes_all(locations[i]);
    ck_assert_uint_eq(replicate_data(rep, big + WINDOW, 1), 1);
    call_ends(call_to("v2:1"), ST_PEER, 0);
    ck_trace("");
    ck_assert_uint_eq(replicate_data(rep, big + WINDOW + 1, 1), 1);
    call_ends(call_to("v1:1"), ST_PEER, 0);
    ck_ended(ST_UNAVAILABLE); /* It fails at once, because one replica is not enough. */
}

LOOP_TEST(what_the_volume_says_counts, 11)
{
    static const struct { /* NOLINT(clang-analyzer-optin.performance.Padding): a table */
        int status;
        const char *md5;
        bool good;
    } answers[] = {
        {201, VALUE_MD5, true},  {204, NULL, true},        {200, "IGPBYI1uC6+AJJxC4r5YBA==", true},
        {201, OTHER_MD5, false}, {201, "nonsense", false}, {202, NULL, false},
        {302, NULL, false},      {403, NULL, false},       {422, NULL, false},
        {500, NULL, false},      {507, NULL, false}};

    start();
    give_value();
    (void)takes_all("v1:1");
    call_to("v1:1")->md5 = answers[_i].md5;
    call_ends(call_to("v1:1"), ST_OK, answers[_i].status);

    ck_assert_int_eq(replicate_result(rep, 0), answers[_i].good ? REPLICA_STORED : REPLICA_FAILED);
    ck_assert_int_eq(call_to("v4:1") == NULL, answers[_i].good);

    /* The volume has responded, so it is not down. */
    ck_assert_uint_eq(fake_volumes[0].failures, 0);
}

TEST(an_answer_before_the_end_is_no_success)
{
    start();
    ck_assert_uint_eq(replicate_data(rep, "val", 3), 3);
    (void)takes_all("v1:1");
    stores("v1:1", NULL);
    ck_assert_int_eq(replicate_result(rep, 0), REPLICA_FAILED);
    ck_assert_uint_eq(replicate_data(rep, "ue", 2), 2);
    replicate_end(rep);
    ck_assert_uint_eq(call_reads(call_to("v2:1"), 4), 4); /* One byte is still to come. */
    stores("v2:1", NULL);
    ck_assert_int_eq(replicate_result(rep, 1), REPLICA_FAILED);
}

LOOP_TEST(too_few_copies, 3)
{
    spec.candidate_count = 3;
    start();
    give_value();

    call_ends(call_to("v1:1"), ST_OK, 500);
    takes_and_stores("v2:1");
    loop_turns();
    ck_assert_uint_eq(ends, 0);

    /* The third volume decides the result. */
    if (_i == 0) {
        takes_and_stores("v3:1");
        ck_ended(ST_OK); /* Two of three replicas are enough. */
        check_results("FSS");
    } else {
        call_ends(call_to("v3:1"), ST_OK, _i == 1 ? 507 : 503);
        ck_ended(_i == 1 ? ST_NO_SPACE : ST_UNAVAILABLE);
        check_results("FSF");
    }
}

TEST(too_few_candidates)
{
    spec.candidate_count = 1;
    rep = replicate_start(&spec);
    ck_assert_ptr_nonnull(rep);
    ck_assert_uint_eq(ends, 0);
    ck_ended(ST_UNAVAILABLE);
    check_results("F");
}

TEST(calls_cannot_be_started)
{
    calls.fail_at = 2;
    start();
    ck_trace("PUT:v1:1 PUT:v3:1 PUT:v4:1 ");
    check_results("FFFFU");
    calls.fail_all = true;
    call_ends(call_to("v1:1"), ST_PEER, 0);
    call_ends(call_to("v3:1"), ST_PEER, 0);
    ck_ended(ST_UNAVAILABLE);
    check_results("FFFFF");
}

/* --- Stalled replicas --- */

TEST(a_replica_that_stands_still_is_dropped)
{
    start_big();
    (void)replicate_data(rep, big, WINDOW + 1); /* The last byte does not fit. */
    (void)takes_all("v1:1");
    (void)takes_all("v3:1");

    /* A stalled replica is replaced after five seconds. */
    time_passes(4900);
    ck_trace("");
    time_passes(600);
    ck_trace("cancel:v2:1 PUT:v4:1 "); /* The window still has the object's first bytes. */
    ck_assert_uint_eq(fake_volumes[1].failures, 1);

    (void)takes_all("v4:1");
    loop_turns();
    ck_assert_uint_eq(rooms, 1); /* The client may continue. */
    ck_assert_uint_eq(ends, 0);
}

/* The wait ends after a minute, or when the congestion does. */
LOOP_TEST(a_replica_on_a_congested_link_gets_longer, 2)
{
    start_big();
    call_to("v2:1")->congested = true;
    (void)replicate_data(rep, big, WINDOW + 1);
    (void)takes_all("v1:1");
    (void)takes_all("v3:1");
    time_passes(_i ? 59900 : 9900);
    ck_trace("");
    call_to("v2:1")->congested = _i;
    time_passes(600);
    ck_trace("cancel:v2:1 PUT:v4:1 ");
}

/* Two of three replicas stall. They either continue after a minute, or never. */
LOOP_TEST(replicas_that_are_needed_are_waited_for, 2)
{
    spec.candidate_count = 3;
    start_big();
    (void)replicate_data(rep, big, WINDOW + 1);
    (void)takes_all("v1:1");

    /* The upload needs these replicas, so it waits for up to two minutes. */
    time_passes(60000);
    ck_trace("");
    if (_i) {
        time_passes(61000);
        ck_ended(ST_UNAVAILABLE);
        return;
    }

    (void)takes_all("v2:1");
    time_passes(4000); /* Only from now on does the last replica hold the others up. */
    (void)takes_all("v3:1");
    time_passes(1000);
    ck_trace("");
    ck_assert_uint_eq(rooms, 1);
}

TEST(who_can_try_again_does_not_wait)
{
    spec.candidate_count = 3;
    spec.drop_stalled = true;
    start_big();
    (void)replicate_data(rep, big, WINDOW + 1);
    time_passes(5500);
    ck_ended(ST_UNAVAILABLE);
}

TEST(who_waits_for_the_client_is_not_to_blame)
{
    start_big();
    (void)replicate_data(rep, big, 1000);
    for (int i = 0; i < 3; i++)
        (void)takes_all(locations[i]);
    time_passes(60000);
    ck_assert_uint_eq(replicate_data(rep, big + 1000, 1000), 1000);
    time_passes(4000);
    ck_trace("");
    for (int i = 0; i < 3; i++)
        ck_assert_uint_eq(takes_all(locations[i]), 1000);
    ck_assert_uint_eq(ends, 0);
}

TEST(a_volume_that_went_down_is_dropped_at_once)
{
    start_big();
    fake_volumes[0].lost = true;
    time_passes(300);
    ck_trace("cancel:v1:1 PUT:v4:1 ");
}

TEST(the_replacement_of_a_dropped_volume_is_kept)
{
    start();
    give_value();
    trace[0] = 0;
    fake_volumes[0].lost = true;
    fake_tick_ms = 1;
    time_passes(300);
    fake_tick_ms = 0;
    ck_trace("cancel:v1:1 PUT:v4:1 ");
    ck_assert_uint_eq(fake_volumes[3].failures, 0);
}

TEST(a_volume_has_time_to_make_it_durable)
{
    start();
    give_value();
    takes_and_stores("v1:1");
    takes_and_stores("v2:1");
    (void)takes_all("v3:1");

    /* A volume that has all bytes gets two minutes to respond. */
    time_passes(119000);
    ck_assert_uint_eq(ends, 0);

    /* Then the next candidate replaces it. */
    trace[0] = 0;
    time_passes(2000);
    ck_trace("cancel:v3:1 PUT:v4:1 ");
    takes_and_stores("v4:1");
    ck_ended(ST_OK);
    check_results("SSFSU");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
