/* Tests the copying of a replica to other volumes, with sources that fail, send wrong bytes or
 * stall. */
#include "tests/flow/master/copy_fixture.h"

TEST(copies_to_all_targets)
{
    /* The source's first bytes start an upload to both targets, with the object's metadata. */
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, "val"));
    ck_assert_uint_gt(call->resumed, 0);
    ck_trace("upload:2 ");
    ck_assert_str_eq(uploads.rep->expected, FAKE_MD5); /* Wrong bytes never become a replica. */
    ck_assert(uploads.rep->spec.volumes_verify && !uploads.rep->spec.digest);
    ck_assert_ptr_nonnull(strstr(call->fields, "Larder-Check: none\n"));
    ck_assert_str_eq(uploads.rep->path, "/54/a9/L2s=");
    ck_assert_str_eq(uploads.rep->type, "image/png");
    ck_assert_int_eq(uploads.rep->spec.length, 5);

    /* The upload ends when the source does. */
    ck_assert(call_brings(call, "ue"));
    call_ends(call, ST_OK, 200);
    ck_trace("upload-end ");
    ck_assert_mem_eq(uploads.rep->got, "value", 5);

    /* The result names the targets that have stored the replica. */
    upload_ends(ST_OK, "SS");
    ck_assert_int_eq(ended, ST_OK);
    ck_assert(stored[0] && stored[1]);
    ck_assert_uint_eq(copied, 5);
}

/* A plain volume cannot verify an MD5, so the master must verify it before it sends the last
 * byte. */
TEST(another_kind_of_volume_has_it_checked_here)
{
    fake_volumes[4].kind = VOLUME_WEBDAV;
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, "value"));
    ck_assert(!uploads.rep->spec.volumes_verify && uploads.rep->spec.digest);
    call_ends(call, ST_OK, 200);
    upload_ends(ST_OK, "SS");
    ck_assert_int_eq(ended, ST_OK);
}

TEST(without_an_md5_the_source_verifies)
{
    record_md5 = "";
    struct http_call *call = start_copy();
    ck_assert_ptr_null(strstr(call->fields, "Larder-Check"));
    ck_assert(call_brings(call, "value"));
    call_ends(call, ST_OK, 200);
    upload_ends(ST_OK, "SS");
    ck_assert_int_eq(ended, ST_OK);
}

LOOP_TEST(a_long_voltimeout_gives_the_source_more_time, 2)
{
    fake_config.voltimeout_ms = _i ? 60000 : 1000;
    struct http_call *call = start_copy();
    ck_assert_uint_eq(call->spec.stall_ms, _i ? 60000 : 3000);
    ck_assert(call_brings(call, "value"));
    call_ends(call, ST_OK, 200);
    upload_ends(ST_OK, "SS");
}

TEST(one_target_is_enough)
{
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, "value"));
    call_ends(call, ST_OK, 200);
    upload_ends(ST_OK, "FS");
    ck_assert_int_eq(ended, ST_OK);
    ck_assert(!stored[0] && stored[1]);
}

TEST(targets_that_fail_end_it)
{
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, "val"));
    upload_ends(ST_UNAVAILABLE, "FF");
    ck_assert_int_eq(ended, ST_UNAVAILABLE);
    ck_trace("upload:2 cancel:v1:1 ");
}

/* --- A slow target makes the source wait --- */

TEST(a_full_window_pauses_the_source)
{
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, ""));

    /* The source stays paused until the upload has accepted all of its bytes. */
    uploads.room = 2;
    ck_assert(call_brings(call, "value"));
    ck_assert_uint_eq(call->resumed, 0);
    upload_has_room(1);
    ck_assert_uint_eq(call->resumed, 0); /* Some bytes are still waiting. */
    time_passes(60000);                  /* This wait does not count against the source. */
    ck_assert_uint_eq(ends, 0);

    /* It then resumes, and no byte is lost. */
    upload_has_room(10);
    ck_assert_uint_gt(call->resumed, 0);
    ck_assert_mem_eq(uploads.rep->got, "value", 5);

    call_ends(call, ST_OK, 200);
    ck_trace("upload:2 upload-end ");
    upload_ends(ST_OK, "SS");
}

TEST(the_source_ends_while_the_window_is_full)
{
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, ""));
    uploads.room = 2;
    ck_assert(call_brings(call, "value"));
    call_ends(call, ST_OK, 200);
    ck_trace("upload:2 "); /* The upload has not ended, because some bytes are waiting. */
    upload_has_room(10);
    ck_trace("upload-end ");
    upload_ends(ST_OK, "SS");
    ck_assert_uint_eq(copied, 5);
}

/* --- If a source fails, the copy starts again from the next source --- */

LOOP_TEST(the_source_cannot_be_reached, 3)
{
    static const enum status why[] = {ST_UNAVAILABLE, ST_PEER_TIMEOUT, ST_PEER};
    call_ends(start_copy(), why[_i], 0);
    ck_trace("GET:v2:1 ");
    ck_assert_uint_eq(fake_volumes[0].failures, _i < 2);
    second_source_is_good();
}

TEST(the_source_breaks_off)
{
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, "val"));
    call_ends(call, ST_PEER, 200);
    ck_trace("upload:2 GET:v2:1 ");
    second_source_is_good();
}

LOOP_TEST(the_source_has_no_copy, 2)
{
    struct http_call *call = start_copy();
    call->status = 404;
    if (_i) { /* The error's body must not become part of the object. */
        ck_assert(!call_brings(call, "not here"));
        call_ends(call, ST_CLOSED, 404);
    } else {
        call_ends(call, ST_OK, 404);
    }
    ck_trace("GET:v2:1 ");
    second_source_is_good();
}

/* Lets the targets report a wrong MD5, and the first source send `bytes` again. The upload that
 * the master verifies is still in progress afterwards. */
static void first_source_sends_twice(const char *bytes)
{
    struct http_call *call = start_copy();
    ck_assert(call_brings(call, bytes));
    call_ends(call, ST_OK, 200);
    upload_ends(ST_DIGEST, "FF");
    ck_trace("upload:2 upload-end GET:v1:1 ");

    call = call_to("v1:1");
    call->status = 200;
    ck_assert(call_brings(call, bytes));
    call_ends(call, ST_OK, 200);
    ck_trace("upload:2 upload-end ");
    ck_assert(uploads.rep->spec.digest && !uploads.rep->spec.volumes_verify);
    ck_assert(uploads.rep->spec.volumes_verify_too);
    ck_assert_str_eq(uploads.rep->spec.expected_md5, FAKE_MD5);
}

TEST(the_source_is_damaged)
{
    first_source_sends_twice("vague");

    upload_ends(ST_DIGEST, "FF");

    ck_trace("GET:v2:1 ");
    second_source_is_good();
}

TEST(corruption_on_the_way_to_the_targets_is_not_blamed_on_the_source)
{
    first_source_sends_twice("value");

    /* The master finds the right MD5, but the targets reject the bytes again. */
    upload_ends(ST_UNAVAILABLE, "FF");

    ck_assert_int_eq(ended, ST_UNAVAILABLE);
}

TEST(every_source_is_damaged)
{
    first_source_sends_twice("vague");
    upload_ends(ST_DIGEST, "FF");

    struct http_call *call = call_to("v2:1");
    call->status = 200;
    ck_assert(call_brings(call, "vague"));
    call_ends(call, ST_OK, 200);
    upload_ends(ST_DIGEST, "FF");

    ck_assert_int_eq(ended, ST_CORRUPT);
    ck_assert_uint_eq(copied, 0);
}

LOOP_TEST(no_source_is_good, 3)
{
    static const enum status results[] = {ST_UNAVAILABLE, ST_NOT_FOUND, ST_NOT_FOUND};

    /* Both sources are unreachable (0), or lack the file (1, 2). */
    (void)start_copy();
    for (int i = 0; i < 2; i++) {
        struct http_call *call = call_to(sources[i]);
        call->status = 404;
        if (_i == 2)
            (void)call_brings(call, "text");
        call_ends(call, _i == 0 ? ST_UNAVAILABLE : _i == 2 ? ST_CLOSED : ST_OK, call->status);
    }

    ck_assert_int_eq(ended, results[_i]); /* No result blames the client. */
    ck_assert_uint_eq(copied, 0);
}

TEST(the_upload_cannot_be_started)
{
    struct http_call *call = start_copy();
    uploads.cannot_start = true;
    ck_assert(!call_brings(call, "value"));
    call_ends(call, ST_CLOSED, 200);
    uploads.cannot_start = false;
    ck_trace("GET:v2:1 ");
    second_source_is_good();
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
