/*
 * When a write waits for a bucket's usage, and when it stops waiting, on the fake clock.
 *
 * The ledger tracks each bucket's usage, which is unknown until the bucket has been counted once.
 * Unless a test changes them, the quota is 100 bytes, and a write of 10 bytes has begun. The write
 * is admitted (ST_OK), refused (ST_QUOTA), or told to wait (ST_BUSY). It waits up to one second for
 * the first count. It waits up to three seconds for the bytes of multipart uploads or of other
 * shards to fall, and each fall restarts that wait.
 */
#include <string.h>

#include "common/http/http_source.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/ledger.h"
#include "master/objects/edit.h"
#include "master/objects/put/put.h"
#include "tests/flow/fakes/fake_loop.h"

static uint64_t limit = 100;
static const struct bucket_settings settings = {.bucket = "b", .parsed[SETTING_QUOTA] = &limit};
static struct master the_master;
static struct worker worker = {.master = &the_master};
static struct http_source source;
static const struct put_operation put = {.source = &source};
static struct edit edit;
static uint64_t old_size; /* The size of the object that the write replaces. */

const struct bucket_settings *bucket_settings_of(const struct master *master UNUSED,
                                                 const char *path UNUSED, size_t len UNUSED)
{
    return &settings;
}

enum status index_get_meta(struct index *index UNUSED, const struct key *key UNUSED,
                           const struct record *rec UNUSED, struct buf *text UNUSED,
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

/* Advances the clock, and asks whether the current write may proceed. */
static enum status admit_after(uint64_t ms)
{
    struct buf why = BUF_INIT;
    fake_now += ms;
    enum status st = quota_admit(&edit, &why);
    ck_assert_int_eq(why.len > 0, st == ST_QUOTA);
    buf_free(&why);
    return st;
}

static void begin_overwrite(int64_t length, uint64_t replaced)
{
    begin_write(length);
    edit.rec = (struct record){.state = KEY_LIVE, .location_count = 1};
    old_size = replaced;
}

static void assert_waits_for_others(void)
{
    struct buf why = BUF_INIT;
    ck_assert_int_eq(quota_admit(&edit, &why), ST_BUSY);
    ck_assert(strstr(buf_text(&why), "uploads in progress"));
    buf_free(&why);
}

static uint64_t reserved(void)
{
    struct usage usage;
    ck_assert(ledger_get(the_master.ledger, "b", &usage));
    return usage.reserved;
}

/* Completes a count that finds `all` bytes, of which `parts` belong to multipart uploads. */
static void complete_count(int64_t all, int64_t parts)
{
    ledger_begin_count(the_master.ledger, "b");
    ledger_end_count(the_master.ledger, "b", &(struct usage_bytes){all, parts});
}

static void setup(void)
{
    the_master.ledger = ledger_new();
    ck_assert(the_master.ledger && ledger_set_buckets(the_master.ledger, (const char *[]){"b"}, 1));
    limit = 100;
    begin_write(10);
}

static void teardown(void)
{
    ledger_free(the_master.ledger);
}

START_TEST(a_new_quota_waits_for_a_quick_count)
{
    ck_assert_int_eq(admit_after(0), ST_BUSY);
    complete_count(95, 0);
    ck_assert_int_eq(admit_after(300), ST_QUOTA);
}
END_TEST

START_TEST(writes_pass_during_a_long_count)
{
    ck_assert_int_eq(admit_after(0), ST_BUSY);
    ck_assert_int_eq(admit_after(1000), ST_OK);
    begin_write(1000);
    ck_assert_int_eq(admit_after(0), ST_OK);
    complete_count(100, 0);
    ck_assert_int_eq(admit_after(0),
                     ST_OK); /* It has been admitted, and may be reading its body. */
}
END_TEST

START_TEST(a_count_that_may_have_missed_a_change_is_discarded)
{
    ledger_begin_count(the_master.ledger, "b");
    ledger_forget(the_master.ledger);
    ledger_end_count(the_master.ledger, "b", &(struct usage_bytes){.all = 100});

    /* The discarded count would have filled the quota. The bucket must be counted again. */
    ck_assert_int_eq(admit_after(1000), ST_OK);
    ck_assert(ledger_take_uncounted(the_master.ledger));
}
END_TEST

START_TEST(a_write_waits_while_parts_are_being_removed)
{
    complete_count(140, 70);
    ck_assert_int_eq(admit_after(0), ST_BUSY);

    /* The write fits once the usage has fallen from 140 to 90 bytes. */
    for (int i = 0; i < 5; i++) {
        ledger_add(the_master.ledger, "b", (struct usage_bytes){-10, -10});
        ck_assert_int_eq(admit_after(2000), i < 4 ? ST_BUSY : ST_OK);
    }
}
END_TEST

START_TEST(a_write_gives_up_if_the_usage_stays)
{
    /* The bucket holds 95 bytes, 45 of them on other shards. In run 0, the other 50 are parts. */
    complete_count(50, _i ? 0 : 50);
    ledger_set_elsewhere(the_master.ledger, "b", 45);
    ck_assert_int_eq(admit_after(0), ST_BUSY);
    ck_assert_int_eq(admit_after(2999), ST_BUSY);
    ck_assert_int_eq(admit_after(1), ST_QUOTA);
    begin_write(101); /* It would not fit anyway. */
    ck_assert_int_eq(admit_after(0), ST_QUOTA);
}
END_TEST

START_TEST(a_write_waits_for_the_outcome_of_another)
{
    complete_count(85, 0);
    ck_assert_int_eq(admit_after(0), ST_OK);
    struct edit first = edit;

    /* The second write waits for as long as the first is in progress. */
    begin_write(10);
    assert_waits_for_others();
    fake_now += 60000;
    assert_waits_for_others();

    /* It exceeds the quota only if the first write has stored its bytes (1). */
    ledger_add(the_master.ledger, "b", (struct usage_bytes){.all = _i ? 10 : 0});
    quota_release(&first);
    ck_assert_int_eq(admit_after(0), _i ? ST_QUOTA : ST_OK);

    /* No reservation is left. */
    quota_release(&edit);
    ck_assert_uint_eq(reserved(), 0);
}
END_TEST

START_TEST(an_overwrite_reserves_only_what_it_adds)
{
    limit = 10 << 20;
    complete_count(4 << 20, 0);
    begin_overwrite(5 << 20, 4 << 20);
    ck_assert_int_eq(admit_after(0), ST_OK);
    ck_assert_uint_eq(reserved(), 1 << 20);

    /* A second write reserves the rest of the quota. An overwrite then passes only if it adds
     * nothing. */
    begin_write(5 << 20);
    ck_assert_int_eq(admit_after(0), ST_OK);
    begin_overwrite(10, 10);
    ck_assert_int_eq(admit_after(0), ST_OK);
    begin_overwrite(11, 10);
    assert_waits_for_others();
}
END_TEST

START_TEST(a_write_that_resumes_reserves_again)
{
    complete_count(0, 0);
    ck_assert_int_eq(admit_after(0), ST_OK);
    quota_release(&edit);
    ck_assert_uint_eq(reserved(), 0);

    /* The write was admitted before, so it passes although the bucket is now full. It reserves its
     * bytes only once. */
    complete_count(100, 0);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(admit_after(0), ST_OK);
    ck_assert_uint_eq(reserved(), 10);
}
END_TEST

START_TEST(a_reservation_ends_with_its_quota)
{
    complete_count(0, 0);
    ck_assert_int_eq(admit_after(0), ST_OK);
    struct edit first = edit;

    /* The quota is removed, and set again later. The ledger tells the two apart by their times. */
    ck_assert(ledger_set_buckets(the_master.ledger, NULL, 0));
    fake_now++;
    ck_assert(ledger_set_buckets(the_master.ledger, (const char *[]){"b"}, 1));
    complete_count(0, 0);
    begin_write(30);
    ck_assert_int_eq(admit_after(0), ST_OK);

    /* The end of the first write must not reduce the new reservations. */
    quota_release(&first);
    ck_assert_uint_eq(reserved(), 30);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_new_quota_waits_for_a_quick_count, 1},
                                   {writes_pass_during_a_long_count, 1},
                                   {a_count_that_may_have_missed_a_change_is_discarded, 1},
                                   {a_write_waits_while_parts_are_being_removed, 1},
                                   {a_write_gives_up_if_the_usage_stays, 2},
                                   {a_write_waits_for_the_outcome_of_another, 2},
                                   {an_overwrite_reserves_only_what_it_adds, 1},
                                   {a_write_that_resumes_reserves_again, 1},
                                   {a_reservation_ends_with_its_quota, 1},
                                   {NULL, 0}};
    return play_all("master_put_quota", tests, setup, teardown);
}
