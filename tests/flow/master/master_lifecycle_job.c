/*
 * Tests the order in which the lifecycle job visits the buckets "a", "b" and "c".
 *
 * The job visits each bucket that has rules once an hour, and when its settings change. A visit
 * lists the bucket in pages, and the trace has "a0" for page 0 of the bucket "a". That bucket has
 * five pages, and the others have two. No bucket has rules until the test sets them. ck_trace()
 * compares the calls that the fakes have noted since the previous comparison.
 */
#include "master/buckets/table.h"
#include "master/s3/lifecycle/lifecycle_job.h"
#include "master/s3/lifecycle/lifecycle_page.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"

enum { BUCKET_A, BUCKET_B, BUCKET_C, BUCKETS };
enum { TICK_MS = 500, HOUR_MS = 3600 * 1000 };
enum { TICKS_FOR_ALL_PAGES = 20 }; /* The job starts at most one page per tick. */

static struct bucket_settings settings[BUCKETS];
static const unsigned page_counts[BUCKETS] = {[BUCKET_A] = 5, [BUCKET_B] = 2, [BUCKET_C] = 2};
static struct buckets table;
static struct lifecycle *rules;
static struct lifecycle_job *job;
static struct lifecycle_page *started_page;
static bool is_follower;

bool lifecycle_page_may_work(const struct lifecycle_page *)
{
    return !is_follower;
}

const struct lifecycle *lifecycle_page_rules(const struct lifecycle_page *page)
{
    return settings[page->bucket[0] - 'a'].parsed[SETTING_LIFECYCLE];
}

const char *lifecycle_common_prefix(const struct lifecycle *, bool uploads, size_t *len)
{
    *len = 0;
    return uploads ? NULL : "";
}

void catalog_free(struct catalog *page)
{
    buf_free(&page->prefix);
    buf_free(&page->start);
    buf_free(&page->next);
}

/* A page's start is its number. Each page must get the state with which the previous page ended,
 * for which the length of a key stands in here. */
void lifecycle_page_start(struct lifecycle_page *page)
{
    unsigned long number = strtoul(buf_text(&page->catalog.start), NULL, 10);
    note("%s%lu", page->bucket, number);
    ck_assert_uint_eq(page->before.key.len, number);
    page->after.key.len = number + 1;
    buf_clear(&page->catalog.next);
    if (number + 1 < page_counts[page->bucket[0] - 'a'])
        buf_addf(&page->catalog.next, "%lu", number + 1);
    started_page = page;
}

/* Runs the job for `count` ticks, and after each tick completes the page that it has started, if
 * any. */
static void run_ticks(unsigned count)
{
    while (count--) {
        time_passes(TICK_MS);
        struct lifecycle_page *page = started_page;
        started_page = NULL;
        if (page)
            page->done(page->arg);
    }
}

/* This counts as a change of the bucket's settings, even if the rules stay the same. */
static void set_rules(size_t bucket, struct lifecycle *to)
{
    settings[bucket].parsed[SETTING_LIFECYCLE] = to;
    settings[bucket].number++;
    table.changes++;
}

static void setup(void)
{
    master_is_new();
    fake_config.lifecycle_day_ms = 24 * HOUR_MS;
    fake_master.buckets = &table;
    rules = calloc(1, sizeof *rules);
    table.list = calloc(1, sizeof(struct bucket_list) + BUCKETS * sizeof(void *));
    for (size_t i = 0; i < BUCKETS; i++) {
        settings[i] = (struct bucket_settings){.bucket = {(char)('a' + i)}};
        table.list->entries[table.list->count++] = &settings[i];
    }
    job = lifecycle_job_new(&fake_worker);
}

/* Leaves the job in the middle of a visit. */
static void visit_two_pages_of_bucket_a(void)
{
    set_rules(BUCKET_A, rules);
    run_ticks(2);
    ck_trace("a0 a1 ");
}

static void teardown(void)
{
    lifecycle_job_free(job);
    free(table.list);
    free(rules);
}

TEST(buckets_take_turns)
{
    visit_two_pages_of_bucket_a();

    set_rules(BUCKET_B, rules);
    set_rules(BUCKET_C, rules);
    run_ticks(TICKS_FOR_ALL_PAGES);
    ck_trace("b0 c0 a2 b1 c1 a3 a4 ");

    /* A change causes another visit to that bucket only. */
    set_rules(BUCKET_C, rules);
    run_ticks(TICKS_FOR_ALL_PAGES);
    ck_trace("c0 c1 ");

    /* After an hour, all buckets are visited again. */
    time_passes(HOUR_MS);
    run_ticks(TICKS_FOR_ALL_PAGES);
    ck_trace("a0 b0 c0 a1 b1 c1 a2 a3 a4 ");
}

TEST(rules_that_change_during_a_visit_cause_a_second_visit)
{
    visit_two_pages_of_bucket_a();

    set_rules(BUCKET_A, rules);
    run_ticks(TICKS_FOR_ALL_PAGES);
    ck_trace("a2 a3 a4 a0 a1 a2 a3 a4 ");
}

TEST(a_visit_ends_when_its_rules_are_removed)
{
    visit_two_pages_of_bucket_a();

    set_rules(BUCKET_A, NULL);
    run_ticks(TICKS_FOR_ALL_PAGES);
    ck_trace("");
}

TEST(a_master_that_leads_again_starts_over)
{
    visit_two_pages_of_bucket_a();

    is_follower = true;
    run_ticks(2);
    ck_trace("");

    is_follower = false;
    run_ticks(TICKS_FOR_ALL_PAGES);
    ck_trace("a0 a1 a2 a3 a4 ");

    /* No further visit begins until an hour has passed. */
    const unsigned ticks_so_far_at_most = 30;
    time_passes(HOUR_MS - ticks_so_far_at_most * TICK_MS);
    ck_trace("");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
