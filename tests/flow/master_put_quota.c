/* When a write waits for a bucket's usage, and when it stops waiting, on the fake clock. */
#include "common/http/http_source.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/index/ledger.h"
#include "master/objects/edit.h"
#include "master/objects/put.h"
#include "tests/flow/fake_loop.h"

static uint64_t limit = 100;
static const struct bucket_settings settings = {.bucket = "b", .parsed[SETTING_QUOTA] = &limit};
static struct master the_master;
static struct worker worker = {.master = &the_master};
static struct http_source source;
static const struct put_operation put = {.source = &source};
static struct edit edit;

const struct bucket_settings *bucket_settings_of(const struct master *master UNUSED,
                                                 const char *path UNUSED, size_t len UNUSED)
{
    return &settings;
}

enum status index_get_meta(struct index *index UNUSED, const struct key *key UNUSED,
                           const struct record *rec UNUSED, struct buf *text UNUSED,
                           struct meta *meta UNUSED)
{
    return ST_NOT_FOUND;
}

static void begin_write(int64_t length)
{
    source.length = length;
    edit = (struct edit){.worker = &worker, .op.put = &put, .key = {.bytes = "/b/k", .len = 4}};
}

static enum status after(uint64_t ms)
{
    struct buf why = BUF_INIT;
    fake_now += ms;
    enum status st = quota_admit(&edit, &why);
    ck_assert_int_eq(why.len > 0, st == ST_QUOTA);
    buf_free(&why);
    return st;
}

static void count(int64_t all, int64_t parts)
{
    ledger_begin_count(the_master.ledger, "b");
    ledger_end_count(the_master.ledger, "b", &(struct usage_bytes){all, parts});
}

static void setup(void)
{
    the_master.ledger = ledger_new();
    ck_assert(the_master.ledger && ledger_set_buckets(the_master.ledger, (const char *[]){"b"}, 1));
    begin_write(10);
}

static void teardown(void)
{
    ledger_free(the_master.ledger);
}

START_TEST(a_new_quota_waits_for_a_quick_count)
{
    ck_assert_int_eq(after(0), ST_BUSY);
    count(95, 0);
    ck_assert_int_eq(after(300), ST_QUOTA);
}
END_TEST

START_TEST(writes_pass_during_a_long_count)
{
    ck_assert_int_eq(after(0), ST_BUSY);
    ck_assert_int_eq(after(1000), ST_OK);
    begin_write(1000);
    ck_assert_int_eq(after(0), ST_OK);
    count(100, 0);
    ck_assert_int_eq(after(0), ST_OK); /* It has been admitted, and may be reading its body. */
}
END_TEST

START_TEST(a_count_that_may_have_missed_a_change_is_discarded)
{
    ledger_begin_count(the_master.ledger, "b");
    ledger_forget(the_master.ledger);
    ledger_end_count(the_master.ledger, "b", &(struct usage_bytes){.all = 100});
    ck_assert_int_eq(after(1000), ST_OK);
    ck_assert(ledger_take_uncounted(the_master.ledger));
}
END_TEST

START_TEST(a_write_waits_while_parts_are_being_removed)
{
    count(140, 70);
    ck_assert_int_eq(after(0), ST_BUSY);
    for (int i = 0; i < 5; i++) {
        ledger_add(the_master.ledger, "b", (struct usage_bytes){-10, -10});
        ck_assert_int_eq(after(2000), i < 4 ? ST_BUSY : ST_OK);
    }
}
END_TEST

START_TEST(a_write_gives_up_if_the_usage_stays)
{
    count(50, _i ? 0 : 50);
    ledger_set_elsewhere(the_master.ledger, "b", 45);
    ck_assert_int_eq(after(0), ST_BUSY);
    ck_assert_int_eq(after(2999), ST_BUSY);
    ck_assert_int_eq(after(1), ST_QUOTA);
    begin_write(101); /* It would not fit anyway. */
    ck_assert_int_eq(after(0), ST_QUOTA);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_new_quota_waits_for_a_quick_count, 1},
                                   {writes_pass_during_a_long_count, 1},
                                   {a_count_that_may_have_missed_a_change_is_discarded, 1},
                                   {a_write_waits_while_parts_are_being_removed, 1},
                                   {a_write_gives_up_if_the_usage_stays, 2},
                                   {NULL, 0}};
    return play_all("master_put_quota", tests, setup, teardown);
}
