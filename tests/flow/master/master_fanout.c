/*
 * Tests a fanout, which sends one small request to several volumes at once.
 *
 * The HTTP client is a fake. call_to() finds the request in progress to a volume, and call_ends()
 * completes it with an error code and an HTTP status. The fixture provides the key "/k", and the
 * volumes "v1:1" to "v6:1", whose states are in fake_volumes[0] to fake_volumes[5].
 */
#include "master/replicas/fanout.h"
#include "tests/flow/fakes/fake_client.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

#define MD5 "0123456789abcdef0123456789abcdef"

enum { TIMEOUT_MS = 4000, NO_RESPONSE = 0 /* in place of an HTTP status */ };

/* The files to which the requests go. A file's path consists of two directories from the MD5 of the
 * key, the key in base64, and any generation (the number of the object's version). */
static const struct fanout_item items[] = {
    {.location = "v1:1", .generation = 0, .naming = NAMING_LARDER},
    {.location = "v2:1/sv01", .generation = 7, .naming = NAMING_LARDER, .header = "X-Word: one"},
    {.location = "v3:1", .generation = 0, .naming = NAMING_MKV},
};

static unsigned callbacks;
static struct fanout_response results[3];
static size_t result_count;

static void store_responses(void *arg, const struct fanout_response *responses, size_t count)
{
    ck_assert_ptr_eq(arg, &callbacks);
    callbacks++;
    result_count = count;
    if (count)
        memcpy(results, responses, count * sizeof *responses);
}

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    callbacks = 0;
}

static void teardown(void)
{
    calls_forget();
    ck_assert_ptr_null(fake_timers);
}

static void send_deletes(size_t count)
{
    fanout_start(&fake_worker, "test", "DELETE", &fake_key, items, count, TIMEOUT_MS,
                 store_responses, &callbacks);
    ck_assert_uint_eq(callbacks, 0); /* The callback never runs before the start has returned. */
}

TEST(all_requests_start_at_once_with_their_own_url_and_headers)
{
    send_deletes(3);

    ck_trace("DELETE:v1:1 DELETE:v2:1 DELETE:v3:1 ");
    ck_assert_str_eq(call_to("v1:1")->url, "http://v1:1/54/a9/L2s=");
    ck_assert_str_eq(call_to("v2:1")->url, "http://v2:1/sv01/54/a9/L2s=.7");
    ck_assert_str_eq(call_to("v1:1")->fields, "Larder-Internal: 1\nLarder-Identity: id-of-v1:1\n");
    ck_assert_str_eq(call_to("v2:1")->fields,
                     "Larder-Internal: 1\nX-Word: one\nLarder-Identity: id-of-v2:1\n");
    ck_assert_uint_eq(call_to("v3:1")->spec.timeout_ms, TIMEOUT_MS);

    /* Let the fanout end, so that it frees its memory. */
    while (calls.first)
        call_ends(calls.first, ST_OK, 204);
}

TEST(the_results_arrive_together_in_the_order_of_the_items)
{
    send_deletes(3);
    call_to("v2:1")->md5 = "nonsense";
    call_to("v3:1")->length = "500";
    call_to("v3:1")->md5 = "ABEiM0RVZneImaq7zN3u/w=="; /* This is 00112233... in base64. */

    call_ends(call_to("v3:1"), ST_OK, 200);
    call_ends(call_to("v1:1"), ST_OK, 404);
    ck_assert_uint_eq(callbacks, 0);
    call_ends(call_to("v2:1"), ST_OK, 204);

    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(results[0].http, 404);
    ck_assert_int_eq(results[0].length, -1); /* The response had no length. */
    ck_assert_int_eq(results[1].http, 204);
    ck_assert_str_eq(results[1].md5, ""); /* A malformed MD5 is ignored. */
    ck_assert_int_eq(results[2].length, 500);
    ck_assert_str_eq(results[2].md5, "00112233445566778899aabbccddeeff");
}

TEST(a_failed_request_yields_its_error)
{
    send_deletes(3);

    call_ends(call_to("v1:1"), ST_UNAVAILABLE, NO_RESPONSE);
    call_ends(call_to("v2:1"), ST_PEER_TIMEOUT, NO_RESPONSE);
    call_ends(call_to("v3:1"), ST_PEER, NO_RESPONSE);

    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(results[0].st, ST_UNAVAILABLE);
    ck_assert_int_eq(results[1].st, ST_PEER_TIMEOUT);
    ck_assert_int_eq(results[2].st, ST_PEER);

    /* Only the first two errors count against their volumes. With ST_PEER, the volume broke off its
     * response, so it is reachable. */
    ck_assert_uint_eq(fake_volumes[0].failures, 1);
    ck_assert_uint_eq(fake_volumes[1].failures, 1);
    ck_assert_uint_eq(fake_volumes[2].failures, 0);
}

TEST(a_delete_does_not_wait_for_an_unresponsive_volume)
{
    send_deletes(3);
    call_ends(call_to("v1:1"), ST_OK, 204);
    fake_volumes[1].lost = true; /* The master finds v2 unresponsive during the request. */
    time_passes(250);
    ck_assert_uint_eq(callbacks, 0);
    call_ends(call_to("v3:1"), ST_OK, 204);

    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(results[1].st, ST_UNAVAILABLE);
    ck_assert_int_eq(results[2].http, 204);
}

TEST(an_empty_fanout_still_calls_back)
{
    send_deletes(0);
    loop_turns();

    ck_assert_uint_eq(callbacks, 1);
    ck_assert_uint_eq(result_count, 0);
}

TEST(a_call_that_cannot_start_fails_only_its_item)
{
    calls.fail_at = 2; /* The second call, which is for v2, cannot start. */

    send_deletes(3);
    call_ends(call_to("v1:1"), ST_OK, 204);
    call_ends(call_to("v3:1"), ST_OK, 204);

    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(results[1].st, ST_NOT_LEADER);
    ck_assert_int_eq(results[2].http, 204);
}

TEST(the_callback_runs_once_even_if_no_call_can_start)
{
    calls.fail_all = true;

    send_deletes(3);
    loop_turns();

    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(results[2].st, ST_NOT_LEADER);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
