/* What the tests of replicate.c share: an upload to several volumes, whose bytes the test moves. */
#pragma once

#include "common/base/hashes/md5.h"
#include "master/replicas/replicate.h"
#include "tests/flow/fakes/fake_client.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"

enum { WINDOW = 512 * 1024, BIG = 3 * 1024 * 1024, AT_ONCE = 64 * 1024 };

#define VALUE_MD5 "2063c1608d6e0baf80249c42e2be5804" /* The MD5 of "value". */
#define OTHER_MD5 "00000000000000000000000000000001"

static const char *const locations[] = {"v1:1", "v2:1", "v3:1", "v4:1", "v5:1"};
static char big[BIG];
static struct replicate *rep;
static struct replicate_spec spec;
static unsigned rooms, ends;
static enum status ended;

static inline void has_room(void *arg)
{
    ck_assert_ptr_eq(arg, &spec);
    rooms++;
}

static inline void has_ended(void *arg, enum status st)
{
    ck_assert_ptr_eq(arg, &spec);
    ends++;
    ended = st;
}

static inline void setup(void)
{
    master_is_new();
    volumes_are(6);
    rooms = ends = 0;
    rep = NULL;
    for (size_t i = 0; i < BIG; i++)
        big[i] = (char)(i % 251);
    spec = (struct replicate_spec){.worker = &fake_worker,
                                   .request = "test",
                                   .path = "/aa/bb/NAME",
                                   .candidates = locations,
                                   .candidate_count = 5,
                                   .wanted = 3,
                                   .minimum = 2,
                                   .length = -1, /* A small known length takes another path. */
                                   .digest = true,
                                   .resume = has_room,
                                   .done = has_ended,
                                   .arg = &spec};
}

static inline void teardown(void)
{
    replicate_free(rep);
    calls_forget();
    ck_assert_ptr_null(fake_timers);
}

static inline void start(void)
{
    rep = replicate_start(&spec);
    ck_assert_ptr_nonnull(rep);
    ck_assert_uint_eq(ends, 0);
    loop_turns();
}

static inline void start_big(void)
{
    spec.length = BIG;
    start();
    trace[0] = 0;
}

static inline void give_value(void)
{
    ck_assert_uint_eq(replicate_data(rep, "value", 5), 5);
    replicate_end(rep);
}

/* Lets the volume read all the bytes that are ready for it, and returns their number. */
static inline size_t takes_all(const char *location)
{
    struct http_call *call = call_to(location);
    size_t all = 0;
    size_t n;
    ck_assert_ptr_nonnull(call);
    while ((n = call_reads(call, AT_ONCE)) != HTTP_READ_PAUSE && n)
        all += n;
    return all;
}

static inline void stores(const char *location, const char *md5)
{
    struct http_call *call = call_to(location);
    ck_assert_ptr_nonnull(call);
    call->md5 = md5;
    call_ends(call, ST_OK, 201);
}

/* Lets the volume read everything, and respond with success. */
static inline void takes_and_stores(const char *location)
{
    (void)takes_all(location);
    stores(location, NULL);
}

/* Checks the results, with one letter per candidate: Unused, Stored or Failed. */
static inline void check_results(const char *expected)
{
    char results[8] = "";
    for (size_t i = 0; i < spec.candidate_count; i++)
        results[i] = "USF"[replicate_result(rep, i)];
    ck_assert_str_eq(results, expected);
}

#define ck_ended(st)                                                                               \
    do {                                                                                           \
        loop_turns();                                                                              \
        ck_assert_uint_eq(ends, 1);                                                                \
        ck_assert_int_eq(ended, st);                                                               \
    } while (0)
