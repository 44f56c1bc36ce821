/*
 * Tests small requests to several volumes at once, with a fake HTTP client.
 *
 * call_to() finds the request in progress to a volume, and call_ends() completes it with an error
 * code and an HTTP status.
 */
#include "master/replicas/fanout.h"
#include "tests/flow/fakes/fake_client.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"

#define MD5 "0123456789abcdef0123456789abcdef"

/* Each item has a location, a generation and a naming scheme. All items are files of the key "/k".
 * Their path has two directories from the MD5 of the key, the key in base64, and any generation. */
static const struct fanout_item items[] = {{"v1:1", 0, NAMING_LARDER, .header = NULL},
                                           {"v2:1/sv01", 7, NAMING_LARDER, .header = "X-Word: one"},
                                           {"v3:1", 0, NAMING_MKV, .header = NULL}};
static unsigned callbacks;
static struct fanout_response got[3];
static size_t got_count;

static void store_responses(void *arg, const struct fanout_response *answers, size_t count)
{
    ck_assert_ptr_eq(arg, &callbacks);
    callbacks++;
    got_count = count;
    if (count)
        memcpy(got, answers, count * sizeof *answers);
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
    ck_assert_int_eq(fanout_start(&fake_worker, "test", "DELETE", &fake_key, items, count, 4000,
                                  store_responses, &callbacks),
                     ST_OK);
    ck_assert_uint_eq(callbacks, 0); /* The callback never runs before the start has returned. */
}

START_TEST(all_are_asked_at_once)
{
    /* Each request has its own URL and headers, and names the volume that it is meant for. */
    send_deletes(3);
    ck_trace("DELETE:v1:1 DELETE:v2:1 DELETE:v3:1 ");
    ck_assert_str_eq(call_to("v1:1")->url, "http://v1:1/54/a9/L2s=");
    ck_assert_str_eq(call_to("v2:1")->url, "http://v2:1/sv01/54/a9/L2s=.7");
    ck_assert_str_eq(call_to("v1:1")->fields, "Larder-Internal: 1\nLarder-Identity: id-of-v1:1\n");
    ck_assert_str_eq(call_to("v2:1")->fields,
                     "Larder-Internal: 1\nX-Word: one\nLarder-Identity: id-of-v2:1\n");
    ck_assert_uint_eq(call_to("v3:1")->spec.timeout_ms, 4000);

    /* The callback runs only after the last response. */
    call_to("v3:1")->length = "500";
    call_to("v3:1")->md5 = "ABEiM0RVZneImaq7zN3u/w=="; /* This is 00112233... in base64. */
    call_ends(call_to("v3:1"), ST_OK, 200);
    call_ends(call_to("v1:1"), ST_OK, 404);
    ck_assert_uint_eq(callbacks, 0);
    call_to("v2:1")->md5 = "nonsense";
    call_ends(call_to("v2:1"), ST_OK, 204);
    ck_assert_uint_eq(callbacks, 1);

    /* The results have the order of the items, and a malformed MD5 is ignored. */
    ck_assert_int_eq(got[0].http, 404);
    ck_assert_int_eq(got[0].length, -1);
    ck_assert_int_eq(got[1].http, 204);
    ck_assert_str_eq(got[1].md5, "");
    ck_assert_int_eq(got[2].length, 500);
    ck_assert_str_eq(got[2].md5, "00112233445566778899aabbccddeeff");
}
END_TEST

START_TEST(a_failed_request_yields_its_error)
{
    static const enum status why[] = {ST_UNAVAILABLE, ST_PEER_TIMEOUT, ST_PEER};
    send_deletes(3);
    for (int i = 0; i < 3; i++)
        call_ends(calls.first, why[i], 0);
    ck_assert_uint_eq(callbacks, 1);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(got[i].st, why[i]);
        /* Only the first two errors count against their volumes. With ST_PEER, the volume broke off
         * its response, so it is reachable. */
        ck_assert_uint_eq(fake_volumes[i].failures, i < 2);
    }
}
END_TEST

START_TEST(a_delete_does_not_wait_for_an_unresponsive_volume)
{
    send_deletes(3);
    call_ends(call_to("v1:1"), ST_OK, 204);
    fake_volumes[1].lost = true; /* The master finds v2 unresponsive during the request. */
    time_passes(250);
    ck_assert_uint_eq(callbacks, 0);
    call_ends(call_to("v3:1"), ST_OK, 204);
    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(got[1].st, ST_UNAVAILABLE);
    ck_assert_int_eq(got[2].http, 204);
}
END_TEST

START_TEST(an_empty_fanout_still_calls_back)
{
    send_deletes(0);
    loop_turns();
    ck_assert_uint_eq(callbacks, 1);
    ck_assert_uint_eq(got_count, 0);
}
END_TEST

START_TEST(a_call_that_cannot_start_fails_only_its_item)
{
    /* A call that cannot be started fails only its own item. */
    calls.fail_at = 2;
    send_deletes(3);
    call_ends(call_to("v1:1"), ST_OK, 204);
    call_ends(call_to("v3:1"), ST_OK, 204);
    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(got[1].st, ST_NO_MEMORY);
    ck_assert_int_eq(got[2].http, 204);

    /* If no call can be started, the callback still runs once. */
    calls.fail_all = true;
    callbacks = 0;
    send_deletes(3);
    loop_turns();
    ck_assert_uint_eq(callbacks, 1);
    ck_assert_int_eq(got[2].st, ST_NO_MEMORY);
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    callbacks = 0;
    memory_arm(k);
    enum status st = fanout_start(&fake_worker, "test", "HEAD", &fake_key, items, 3, 4000,
                                  store_responses, &callbacks);
    loop_turns();
    while (calls.first) {
        calls.first->md5 = MD5;
        call_ends(calls.first, ST_OK, 200);
    }
    memory.left = 0;
    ck_assert_uint_eq(callbacks, st == ST_OK);
    for (int i = 0; i < 3 && !st; i++)
        ck_assert(got[i].st == ST_NO_MEMORY || strcmp(got[i].md5, MD5) == 0);
}

START_TEST(memory_may_run_out_anywhere)
{
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{all_are_asked_at_once, 1},
                                   {a_failed_request_yields_its_error, 1},
                                   {an_empty_fanout_still_calls_back, 1},
                                   {a_call_that_cannot_start_fails_only_its_item, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {a_delete_does_not_wait_for_an_unresponsive_volume, 1},
                                   {NULL, 0}};
    return play_all("master_fanout", tests, setup, teardown);
}
