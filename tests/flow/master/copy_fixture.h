/* What the tests of copy.c share: they copy a replica from one volume to others, with fakes. */
#pragma once

#include "common/base/hashes/md5.h"
#include "master/replicas/copy.h"
#include "tests/flow/fakes/fake_client.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_replicate.h"
#include "tests/flow/fakes/fake_volumes.h"

static const char *const sources[] = {"v1:1", "v2:1"};
static const char *const targets[] = {"v4:1", "v5:1"};

static const char *record_md5;
static unsigned ends;
static enum status ended;
static bool stored[2];
static uint64_t copied;

static inline void has_copied(void *arg, enum status st, const bool *which, uint64_t bytes)
{
    ck_assert_ptr_eq(arg, &ends);
    ends++;
    ended = st;
    memcpy(stored, which, sizeof stored);
    copied = bytes;
}

static inline void setup(void)
{
    master_is_new();
    volumes_are(6);
    record_md5 = FAKE_MD5;
    memset(&uploads, 0, sizeof uploads);
    memset(stored, 0, sizeof stored);
    ends = 0;
}

static inline void teardown(void)
{
    ck_assert_uint_eq(ends, 1);
    ck_assert_ptr_null(uploads.rep);
    ck_assert_ptr_null(fake_timers);
    calls_forget();
}

static inline enum status copy_from_length(size_t source_count, uint64_t length)
{
    const struct copy_spec spec = {.worker = &fake_worker,
                                   .request = "test",
                                   .key = &fake_key,
                                   .naming = NAMING_LARDER,
                                   .md5 = record_md5,
                                   .sources = sources,
                                   .source_count = source_count,
                                   .targets = targets,
                                   .target_count = 2,
                                   .length = length,
                                   .done = has_copied,
                                   .arg = &ends};
    ends = 0;
    enum status st = copy_start(&spec);
    ck_assert_uint_eq(ends, 0);
    return st;
}

/* Starts a copy from a plain WebDAV server, which must go through the master. */
static inline enum status copy_from(size_t source_count)
{
    fake_volumes[0].kind = VOLUME_WEBDAV;
    return copy_from_length(source_count, 5);
}

/* Runs a copy until the source is about to send its first bytes, and returns the call to it. */
static inline struct http_call *start_copy(void)
{
    ck_assert_int_eq(copy_from(2), ST_OK);
    loop_turns();
    ck_trace("GET:v1:1 ");
    struct http_call *call = call_to("v1:1");
    ck_assert_str_eq(call->url, "http://v1:1/54/a9/L2s=");
    ck_assert_uint_gt(call->spec.stall_ms, 0); /* A source that stalls is given up. */
    call->status = 200;
    call->length = "5";
    call->type = "image/png";
    return call;
}

static inline void second_source_is_good(void)
{
    struct http_call *call = call_to("v2:1");
    ck_assert_ptr_null(uploads.rep); /* The upload from the first source has ended. */
    call->status = 200;
    ck_assert(call_brings(call, "value"));
    call_ends(call, ST_OK, 200);
    ck_assert_int_eq(uploads.rep->spec.length, -1);
    ck_assert_uint_eq(uploads.rep->len, 5);
    upload_ends(ST_OK, "SS");
    ck_assert_int_eq(ended, ST_OK);
}
