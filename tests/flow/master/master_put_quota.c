/*
 * Tests when a write to a bucket with a quota is admitted, is refused, or has to wait.
 *
 * The ledger tracks each bucket's usage, which is unknown until the bucket has been counted once.
 * The quota is 100 bytes unless a test changes it. A write is admitted (ST_OK), refused (ST_QUOTA),
 * or told to wait (ST_BUSY). It waits up to one second for the first count. It waits up to three
 * seconds for the bytes of multipart uploads or of other shards to fall, and each fall restarts
 * that wait.
 */
#include <string.h>

#include "common/http/http_source.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/ledger.h"
#include "master/objects/edit.h"
#include "master/objects/put/put.h"
#include "tests/flow/fakes/fake_loop.h"

#define MIB INT64_C(1048576)

enum { COUNT_WAIT_MS = 1000, FALL_WAIT_MS = 3000 };

static uint64_t limit;
static const struct bucket_settings settings = {.bucket = "b", .parsed[SETTING_QUOTA] = &limit};
static struct master the_master;
static struct worker worker = {.master = &the_master};
static struct http_source source;
static const struct put_operation put = {.source = &source};
static struct edit edit;  /* The current write. */
static uint64_t old_size; /* The size of the object that the write replaces. */

const struct bucket_settings *bucket_settings_of(const struct master *, const char *, size_t)
{
    return &settings;
}

enum status index_get_meta(struct index *, const struct key *, const struct record *, struct buf *,
                           struct meta *meta)
{
    meta->stored_size = old_size;
    return ST_OK;
}

static void begin_write(int64_t length)
{
    source.length = length;
    edit = (struct edit){.worker = &worker, .op.put = &put, .key = {.bytes = "/b/k", .len = 4}};
}

/* Asks whether the current write may proceed. */
static enum status admit(void)
{
    struct buf why = {};
    enum status st = quota_admit(&edit, &why);
    ck_assert_int_eq(why.len > 0, st == ST_QUOTA); /* Only a refusal has a reason. */
    buf_free(&why);
    return st;
}

/* Begins a write of `length` bytes that replaces an object of `replaced` bytes. */
static void begin_overwrite(int64_t length, uint64_t replaced)
{
    begin_write(length);
    edit.rec = (struct record){.state = KEY_LIVE, .location_count = 1};
    old_size = replaced;
}

static void assert_waits_for_other_writes(void)
{
    struct buf why = {};
    ck_assert_int_eq(quota_admit(&edit, &why), ST_BUSY);
    ck_assert(strstr(buf_text(&why), "uploads in progress"));
    buf_free(&why);
}

static uint64_t reserved_bytes(void)
{
    struct usage usage;
    ck_assert(ledger_get(the_master.ledger, "b", &usage));
    return usage.reserved;
}

/* Counts the bucket, and finds `bytes`. Their `parts` belong to multipart uploads in progress. */
static void complete_count(struct usage_bytes bytes)
{
    ledger_begin_count(the_master.ledger, "b");
    ledger_end_count(the_master.ledger, "b", &bytes);
}

static void track_bucket(void)
{
    const char *buckets[] = {"b"};
    ledger_set_buckets(the_master.ledger, buckets, 1);
}

static void setup(void)
{
    the_master.ledger = ledger_new();
    ck_assert_ptr_nonnull(the_master.ledger);
    track_bucket();
    limit = 100;
}

static void teardown(void)
{
    ledger_free(the_master.ledger);
}

TEST(a_new_quota_waits_for_a_quick_count)
{
    begin_write(10);
    ck_assert_int_eq(admit(), ST_BUSY);
    complete_count((struct usage_bytes){.all = 95});
    fake_now += 300;
    ck_assert_int_eq(admit(), ST_QUOTA);
}

TEST(writes_pass_during_a_long_count)
{
    begin_write(10);
    ck_assert_int_eq(admit(), ST_BUSY);
    fake_now += COUNT_WAIT_MS;
    ck_assert_int_eq(admit(), ST_OK);

    /* Later writes do not wait, however large they are. */
    begin_write(1000);
    ck_assert_int_eq(admit(), ST_OK);

    /* An admitted write stays admitted, because it may already be reading its body. */
    complete_count((struct usage_bytes){.all = 100});
    ck_assert_int_eq(admit(), ST_OK);
}

TEST(a_count_that_may_have_missed_a_change_is_discarded)
{
    begin_write(10);
    ledger_begin_count(the_master.ledger, "b");
    ledger_forget(the_master.ledger);
    ledger_end_count(the_master.ledger, "b", &(struct usage_bytes){.all = 100});

    /* The discarded count would have filled the quota. The bucket must be counted again. */
    fake_now += COUNT_WAIT_MS;
    ck_assert_int_eq(admit(), ST_OK);
    ck_assert(ledger_take_uncounted(the_master.ledger));
}

TEST(a_write_waits_while_parts_are_being_removed)
{
    begin_write(10);
    complete_count((struct usage_bytes){.all = 140, .parts = 70});
    ck_assert_int_eq(admit(), ST_BUSY);

    /* The write fits once the usage has fallen from 140 to 90 bytes. */
    const struct usage_bytes removed_part = {.all = -10, .parts = -10};
    for (int usage = 130; usage > 90; usage -= 10) {
        ledger_add(the_master.ledger, "b", removed_part);
        fake_now += FALL_WAIT_MS - 1000;
        ck_assert_int_eq(admit(), ST_BUSY);
    }
    ledger_add(the_master.ledger, "b", removed_part);
    fake_now += FALL_WAIT_MS - 1000;
    ck_assert_int_eq(admit(), ST_OK);
}

static void assert_refused_after_the_full_wait(void)
{
    ck_assert_int_eq(admit(), ST_BUSY);
    fake_now += FALL_WAIT_MS - 1;
    ck_assert_int_eq(admit(), ST_BUSY);
    fake_now += 1;
    ck_assert_int_eq(admit(), ST_QUOTA);
}

TEST(a_write_is_refused_if_neither_parts_nor_other_shards_shrink)
{
    complete_count((struct usage_bytes){.all = 50, .parts = 50});
    ledger_set_elsewhere(the_master.ledger, "b", 45); /* Other shards hold these bytes. */

    begin_write(10);
    assert_refused_after_the_full_wait();

    /* A write that is larger than the quota does not wait at all. */
    begin_write(101);
    ck_assert_int_eq(admit(), ST_QUOTA);
}

TEST(a_write_is_refused_if_other_shards_do_not_shrink)
{
    complete_count((struct usage_bytes){.all = 50});
    ledger_set_elsewhere(the_master.ledger, "b", 45); /* Other shards hold these bytes. */

    begin_write(10);
    assert_refused_after_the_full_wait();

    /* A write that is larger than the quota does not wait at all. */
    begin_write(101);
    ck_assert_int_eq(admit(), ST_QUOTA);
}

/* Begins two writes, of which only one fits. Returns the first, which is admitted. The second is
 * the current write, and waits for as long as the first is in progress. */
static struct edit begin_two_competing_writes(void)
{
    complete_count((struct usage_bytes){.all = 85});
    begin_write(10);
    ck_assert_int_eq(admit(), ST_OK);
    struct edit first = edit;

    begin_write(10);
    assert_waits_for_other_writes();
    fake_now += 60000;
    assert_waits_for_other_writes();
    return first;
}

TEST(a_waiting_write_is_admitted_if_the_other_stores_nothing)
{
    struct edit first = begin_two_competing_writes();

    ledger_add(the_master.ledger, "b", (struct usage_bytes){.all = 0});
    quota_release(&first);

    ck_assert_int_eq(admit(), ST_OK);
    quota_release(&edit);
    ck_assert_uint_eq(reserved_bytes(), 0);
}

TEST(a_waiting_write_is_refused_if_the_other_stores_its_bytes)
{
    struct edit first = begin_two_competing_writes();

    ledger_add(the_master.ledger, "b", (struct usage_bytes){.all = 10});
    quota_release(&first);

    ck_assert_int_eq(admit(), ST_QUOTA);
    quota_release(&edit);
    ck_assert_uint_eq(reserved_bytes(), 0);
}

TEST(an_overwrite_reserves_only_what_it_adds)
{
    limit = 10 * MIB;
    complete_count((struct usage_bytes){.all = 4 * MIB});
    begin_overwrite(5 * MIB, 4 * MIB);
    ck_assert_int_eq(admit(), ST_OK);
    ck_assert_uint_eq(reserved_bytes(), 1 * MIB);

    /* A second write reserves the rest of the quota. An overwrite then passes only if it adds
     * nothing. */
    begin_write(5 * MIB);
    ck_assert_int_eq(admit(), ST_OK);
    begin_overwrite(10, 10);
    ck_assert_int_eq(admit(), ST_OK);
    begin_overwrite(11, 10);
    assert_waits_for_other_writes();
}

TEST(a_write_that_resumes_reserves_again)
{
    begin_write(10);
    complete_count((struct usage_bytes){.all = 0});
    ck_assert_int_eq(admit(), ST_OK);
    quota_release(&edit);
    ck_assert_uint_eq(reserved_bytes(), 0);

    /* The write was admitted before, so it passes although the bucket is now full. It reserves its
     * bytes only once. */
    complete_count((struct usage_bytes){.all = 100});
    ck_assert_int_eq(admit(), ST_OK);
    ck_assert_int_eq(admit(), ST_OK);
    ck_assert_uint_eq(reserved_bytes(), 10);
}

TEST(a_reservation_ends_with_its_quota)
{
    begin_write(10);
    complete_count((struct usage_bytes){.all = 0});
    ck_assert_int_eq(admit(), ST_OK);
    struct edit first = edit;

    /* The quota is removed, and set again later. The ledger tells the two apart by their times. */
    ledger_set_buckets(the_master.ledger, NULL, 0);
    fake_now++;
    track_bucket();
    complete_count((struct usage_bytes){.all = 0});
    begin_write(30);
    ck_assert_int_eq(admit(), ST_OK);

    /* The end of the first write must not reduce the new reservations. */
    quota_release(&first);
    ck_assert_uint_eq(reserved_bytes(), 30);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
