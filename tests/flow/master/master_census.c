/*
 * Tests the census: its pages, its pauses, volumes that come and go, and an unreadable index.
 *
 * The census is a background job that counts the keys, their sizes, and the available replicas of
 * each key. Its report is `complete` if it covers all keys and is current, and `exact` if it has
 * the size of every key.
 *
 * The fake index has KEYS objects of 7 bytes, each with replicas on three volumes. Every 1000th key
 * has the record `fake_cursor.other` instead, which by default is unlinked (soft-deleted).
 * `fake_cursor.read` is the number of keys read so far, and so shows whether the census has counted
 * again.
 */
#include "master/repair/census/census.h"

#include "common/base/buf.h"
#include "common/base/pool.h"
#include "common/format/objects/record.h"
#include "master/index/index.h"
#include "master/index/index_version.h"
#include "master/repair/census/folder_totals.h"
#include "master/repair/erasure/conversion_need.h"
#include "tests/flow/fakes/fake_cursor.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"

enum { KEYS = 12000, MANY_KEYS = 120000, OBJECT_BYTES = 7 };
enum { OTHER_EVERY = 1000, UNLINKED_KEYS = KEYS / OTHER_EVERY, LIVE_KEYS = KEYS - UNLINKED_KEYS };

enum {
    COUNT_MS = 5000,  /* This is ample time for a count of KEYS keys. */
    UPDATE_MS = 1100, /* Within this time, the report follows a change in a volume's state. */
    STEP_MS = 10,
    LONG_MS = 600000,
};

/* These are records for `fake_cursor.other`. */
#define UNLINKED     "DELETEDv1:1,v2:1,v3:1"
#define TWO_REPLICAS "v2:1,v3:1"

static uint64_t index_changes; /* A test raises this to tell the census that the index changed. */

/* The census calls this so that the index notes a corrupt record. */
enum status index_get_all(struct index *, const struct key *key, struct record *)
{
    note("get%s", key->bytes);
    return ST_CORRUPT;
}

uint64_t index_version(const struct index *)
{
    return index_changes;
}

bool index_warming(struct index *)
{
    return false;
}

static uint64_t ms_per_10000_keys; /* How long the fake index takes to read them. */
static char *metadata_of_each_key; /* NULL means that the index has no sizes. */

bool index_cursor_seek(struct index_cursor *cursor, const struct buf *key)
{
    if (key->len > 4 && strcmp(key->data + key->len - 4, "0001") == 0)
        fake_now += ms_per_10000_keys / 2; /* Both cursors get here once in 10,000 keys. */
    cursor->key = key->data;
    cursor->key_len = key->len;
    cursor->value = metadata_of_each_key;
    return metadata_of_each_key &&
           strcmp(buf_text(&cursor->prefix), INDEX_META) == 0; /* No key has work. */
}

bool conversion_wants_view(const struct config *, const char *, size_t, const struct record_view *,
                           const struct meta *)
{
    return false;
}

/* A sweep is the check of the index after a disk was replaced. */
static uint64_t sweeps_ended;

uint64_t redundancy_sweep_fingerprint(struct volumes *)
{
    return sweeps_ended;
}

struct location_condition redundancy_condition(struct volumes *, const char *location)
{
    /* The fingerprint differs between the volumes, and changes with a volume's state. */
    uint64_t volume_digit = (uint64_t)location[1];
    uint64_t fingerprint = volume_digit << 8 | volume_at(location)->state;
    return (struct location_condition){.volume = volume_at(location), .fingerprint = fingerprint};
}

/* The census can have a page and an update waiting at once. */
static struct pool_job *jobs[2];

bool pool_submit(struct pool *, struct pool_job *job)
{
    ck_assert_ptr_null(jobs[1]);
    if (jobs[0])
        jobs[1] = job;
    else
        jobs[0] = job;
    return true;
}

static void run_oldest_job(void)
{
    struct pool_job *job = jobs[0];
    jobs[0] = jobs[1];
    jobs[1] = NULL;
    job->run(job->arg);
    job->done(job->arg);
}

/* --- The tests --- */

static struct census *census;

void index_recheck_suspects(struct index *)
{
}

static void setup(void)
{
    metadata_of_each_key = "I1 0 7 1 \n"; /* The generation is 0, and the size is 7. */
    ms_per_10000_keys = 0;
    memset(jobs, 0, sizeof jobs);
    master_is_new();
    volumes_are(3);
    keys_are(KEYS, "v1:1,v2:1,v3:1");
    fake_cursor.work = "";
    fake_cursor.every = OTHER_EVERY;
    fake_cursor.other = UNLINKED;
    census = census_new(&fake_worker);
    ck_assert_ptr_nonnull(census);
}

static void teardown(void)
{
    census_free(census);
    census_free(NULL); /* This must be harmless. */
    fake_master.cluster = NULL;
    ck_assert_uint_eq(fake_cursor.open, 0);
}

static struct census_report report(void)
{
    struct census_report result;
    census_get_report(census, &result);
    return result;
}

/* Advances the clock, and runs the pool's jobs meanwhile. */
static void run_for(uint64_t ms)
{
    for (uint64_t until = fake_now + ms; fake_now < until;) {
        time_passes(STEP_MS);
        if (jobs[0])
            run_oldest_job();
    }
}

TEST(a_count_reads_each_key_once)
{
    ck_assert(!report().complete);
    run_for(COUNT_MS);
    struct census_report result = report();
    ck_assert(result.complete);
    ck_assert_uint_eq(result.keys, LIVE_KEYS);
    ck_assert_uint_eq(result.count.unlinked, UNLINKED_KEYS);
    ck_assert_uint_eq(result.count.replicas[3], result.keys);
    ck_assert_uint_eq(census_below(&result.count, 3), 0);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}

static void assert_no_size_is_counted(void)
{
    ck_assert(report().complete);
    ck_assert(!report().exact);
    ck_assert_uint_eq(report().sized, 0);
    ck_assert_uint_eq(report().bytes, 0);
}

TEST(keys_without_metadata_have_no_size)
{
    metadata_of_each_key = NULL;

    run_for(COUNT_MS);

    assert_no_size_is_counted();
}

TEST(a_size_from_another_generation_is_not_counted)
{
    /* The keys have generation 0, so metadata for generation 5 does not describe them. */
    metadata_of_each_key = "I1 5 7 1 \n";

    run_for(COUNT_MS);

    assert_no_size_is_counted();
}

TEST(the_index_is_read_again_only_after_it_has_changed)
{
    run_for(LONG_MS);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
    ck_assert_uint_eq(report().age_ms, 0); /* The count is still current. */

    /* A new key makes the count old, and the census reads all keys again. */
    index_changes++;
    fake_cursor.count++;
    ck_assert_uint_ge(report().age_ms, LONG_MS / 2);
    run_for(COUNT_MS);
    ck_assert_uint_eq(fake_cursor.read, KEYS + KEYS + 1);
    ck_assert_uint_eq(report().keys, LIVE_KEYS); /* The new key is unlinked. */
}

static void assert_replicas_per_key(unsigned replicas)
{
    struct census_report result = report();
    ck_assert(result.complete);
    ck_assert(result.exact);
    ck_assert_uint_eq(result.keys, fake_cursor.count - fake_cursor.count / OTHER_EVERY);
    ck_assert_uint_eq(result.bytes, OBJECT_BYTES * result.keys);
    ck_assert_uint_eq(result.count.replicas[replicas], result.keys);
}

TEST(volumes_fail_and_return_without_a_new_count)
{
    run_for(COUNT_MS);

    /* The counts follow each volume that fails or returns. */
    fake_volumes[0].state = VOLUME_DOWN;
    ck_assert(!report().complete); /* The old count is outdated at once. */
    run_for(UPDATE_MS);
    assert_replicas_per_key(2);
    fake_volumes[1].state = VOLUME_FOREIGN;
    run_for(UPDATE_MS);
    assert_replicas_per_key(1);
    volumes_are(3);
    run_for(UPDATE_MS);
    assert_replicas_per_key(3);

    /* The index was read only once. */
    run_for(LONG_MS);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}

TEST(the_first_count_continues_after_a_volume_fails)
{
    while (!report().count.keys)
        run_for(STEP_MS);
    ck_assert(!report().complete);
    fake_volumes[0].state = VOLUME_DOWN;
    run_for(COUNT_MS);
    assert_replicas_per_key(2);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}

TEST(a_small_index_that_has_changed_is_counted_again)
{
    run_for(1500);
    index_changes++;
    fake_cursor.count += 1000;
    fake_volumes[0].state = VOLUME_DOWN;
    while (!report().complete)
        run_for(STEP_MS);
    assert_replicas_per_key(2);
}

static bool never_leads(struct cluster *)
{
    return false;
}

/* A follower sees the leader's repairs only as changes to its index. */
TEST(a_follower_does_not_vouch_for_a_count_from_before_a_repair)
{
    fake_worker.master->cluster = (struct cluster *)&census; /* Any pointer will do. */
    fake_worker.master->may_write = never_leads;

    /* The replicas on a replaced disk count as doubtful until they are repaired. */
    fake_volumes[0].replaced = true;
    run_for(1500);
    ck_assert(report().complete);
    ck_assert(report().count.doubtful);

    /* The repair changes the index, so the report is incomplete until the next count. */
    fake_volumes[0].replaced = false;
    index_changes++;
    ck_assert(!report().complete);
    run_for(1000);
    assert_replicas_per_key(3);

    /* That count has found no doubtful replica, so a further change leaves it complete. */
    index_changes++;
    ck_assert(report().complete);

    /* Nothing can repair a key that has lost all its replicas, so such a count stays complete. */
    for (size_t i = 0; i < 3; i++)
        fake_volumes[i].replaced = true;
    run_for(COUNT_MS);
    index_changes++;
    ck_assert(report().complete);
    ck_assert(report().count.doubtful);
}

/* Completes one count, changes the index, and returns when the second count has read some keys. */
static void begin_second_count(const char *other_record)
{
    fake_config.replicas = 3;
    ms_per_10000_keys = 100;
    run_for(3000);

    index_changes++;
    fake_cursor.other = other_record;
    while (fake_cursor.read == KEYS)
        run_for(STEP_MS);
    assert_replicas_per_key(3); /* The report is still that of the first count. */
}

/* `larder repair --wait` must not succeed just before `larder status` begins to fail. */
TEST(a_repair_waits_for_a_count_that_has_found_under_replicated_keys)
{
    begin_second_count(TWO_REPLICAS);

    census_hurry(census);
    ck_assert(!report().complete);

    run_for(20000); /* The second count ends. */
    ck_assert(report().complete);
    ck_assert_uint_eq(report().count.replicas[2], KEYS / OTHER_EVERY);
}

TEST(a_repair_does_not_wait_for_a_count_that_has_found_nothing_wrong)
{
    begin_second_count(UNLINKED);

    census_hurry(census);
    ck_assert(report().complete);

    run_for(20000); /* The second count ends. */
    ck_assert(report().complete);
    ck_assert_uint_eq(report().count.replicas[2], 0);
}

TEST(only_the_first_count_runs_at_full_speed)
{
    fake_cursor.count = MANY_KEYS;
    ms_per_10000_keys = 100;

    /* The first count ends within three seconds. */
    run_for(3000);
    assert_replicas_per_key(3);

    /* The second count is less than half done after 20 seconds. */
    index_changes++;
    run_for(20000);
    ck_assert_uint_gt(fake_cursor.read, MANY_KEYS);
    ck_assert_uint_lt(fake_cursor.read, MANY_KEYS + MANY_KEYS / 2);

    /* A failure shows at once, although the second count is far from its end. */
    fake_volumes[0].state = VOLUME_DOWN;
    run_for(UPDATE_MS);
    assert_replicas_per_key(2);
    ck_assert_uint_gt(report().age_ms, 20000);

    /* The second count ends without having to start again. */
    run_for(20000);
    assert_replicas_per_key(2);
    ck_assert_uint_eq(report().age_ms, 0);
    ck_assert_uint_eq(fake_cursor.read, MANY_KEYS + MANY_KEYS);
}

/* Counts MANY_KEYS keys, takes one volume down, and changes the index during that outage. */
static void change_the_index_during_an_outage(void)
{
    fake_config.replicas = 3;
    fake_cursor.count = MANY_KEYS;
    ms_per_10000_keys = 100;
    run_for(3000);

    fake_volumes[0].state = VOLUME_DOWN;
    run_for(UPDATE_MS);
    assert_replicas_per_key(2);
    index_changes++;
}

static void end_the_outage_and_await_a_complete_report(void)
{
    volumes_are(3);
    while (!report().complete)
        run_for(STEP_MS);
}

/* While a volume is down, new objects get only two replicas. An entry "few N" in the repair queue
 * stands for a key that has N replicas. */
TEST(under_replicated_keys_from_an_outage_need_a_new_count)
{
    change_the_index_during_an_outage();
    fake_cursor.work = "W1\nfew 2\n";
    fake_cursor.other = TWO_REPLICAS;

    end_the_outage_and_await_a_complete_report();

    ck_assert_uint_eq(report().count.replicas[2], MANY_KEYS / OTHER_EVERY);
    ck_assert_uint_ge(fake_cursor.read, MANY_KEYS + MANY_KEYS);
}

TEST(a_queued_key_with_all_its_replicas_needs_no_new_count)
{
    change_the_index_during_an_outage();
    fake_cursor.work = "W1\nfew 3\n"; /* A drain queues such keys. */

    end_the_outage_and_await_a_complete_report();

    ck_assert_uint_eq(report().count.replicas[2], 0);
    ck_assert_uint_lt(fake_cursor.read, MANY_KEYS + MANY_KEYS);
}

TEST(an_outage_that_leaves_the_repair_queue_empty_needs_no_new_count)
{
    change_the_index_during_an_outage();
    fake_cursor.work = "";

    end_the_outage_and_await_a_complete_report();

    ck_assert_uint_eq(report().count.replicas[2], 0);
    ck_assert_uint_lt(fake_cursor.read, MANY_KEYS + MANY_KEYS);
}

/* The counts so far are reported, and the totals are those of the last complete count. */
TEST(the_index_is_counted_again_if_the_counts_cannot_be_updated)
{
    /* After a sweep, the failure of a volume starts a new count. */
    run_for(COUNT_MS);
    sweeps_ended++;
    fake_volumes[0].state = VOLUME_DOWN;
    while (!report().count.replicas[2])
        run_for(STEP_MS);
    struct census_report result = report();
    ck_assert(!result.complete);
    ck_assert(result.exact);
    ck_assert_uint_eq(result.keys, LIVE_KEYS);
    ck_assert_uint_eq(result.bytes, OBJECT_BYTES * result.keys);
    ck_assert_uint_lt(result.count.keys, result.keys);
    ck_assert_uint_eq(result.count.replicas[2], result.count.keys);

    /* Another failure during that count still leads to the right result. */
    sweeps_ended++;
    fake_volumes[1].state = VOLUME_FOREIGN;
    run_for(COUNT_MS);
    assert_replicas_per_key(1);
    result = report();
    ck_assert_uint_eq(census_below(&result.count, 3), result.count.keys);
}

static struct totals_page totals(void)
{
    struct totals_page page = {.prefix = "/", .start = ""};
    census_get_totals(census, &page);
    return page;
}

TEST(totals_are_current_until_the_index_changes)
{
    ck_assert(!totals().complete);

    run_for(COUNT_MS);
    ck_assert(totals().current);
    ck_assert(!totals().age_ms);
    ck_assert_uint_eq(totals().total[TOTAL_BYTES], report().bytes);

    index_changes++;
    ck_assert(totals().complete);
    ck_assert(!totals().current);
    ck_assert_uint_ge(totals().age_ms, 3000);
}

TEST(a_corrupt_record_is_skipped_and_reported_to_the_index)
{
    fake_cursor.every = KEYS;
    fake_cursor.other = "L1 ?"; /* Only the first key has this record, which cannot be parsed. */
    run_for(COUNT_MS);
    ck_assert(report().complete);
    ck_assert_uint_eq(report().keys, KEYS - 1);
    ck_trace("get/k000000 ");
}

TEST(an_unreadable_index_leaves_the_last_count)
{
    run_for(COUNT_MS);
    index_changes++;
    fake_cursor.fails = ST_IO;
    run_for(LONG_MS);
    ck_assert(report().complete); /* The last complete count stays, and reports its age. */
    ck_assert_uint_ge(report().age_ms, LONG_MS);

    /* The census tries at most once per second. Each attempt uses three cursors. */
    unsigned attempts = fake_cursor.begun / 3;
    ck_assert_uint_le(attempts, LONG_MS / 1000);

    /* Once the index can be read, the count becomes current again. */
    fake_cursor.fails = ST_OK;
    run_for(COUNT_MS);
    ck_assert_uint_eq(report().age_ms, 0);
}

TEST(a_stop_waits_for_the_page_in_progress)
{
    while (!jobs[0])
        time_passes(100);

    census_stop(census);
    ck_assert(!census_idle(census));
    run_oldest_job();
    ck_assert(census_idle(census));

    /* The census submits no further page. */
    time_passes(LONG_MS);
    ck_assert_ptr_null(jobs[0]);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
