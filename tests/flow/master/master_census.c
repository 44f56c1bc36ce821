/*
 * Tests the census: its pages, its pauses, volumes that come and go, and an unreadable index.
 *
 * The census is a background job that counts the keys, their sizes, and the available replicas of
 * each key. Its report is `complete` if it covers all keys and is current, and `exact` if it has
 * the size of every key.
 *
 * The fake index has KEYS keys of 7 bytes, each with replicas on three volumes. Every 1000th key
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

enum { KEYS = 12000, MANY_KEYS = 120000, LONG_MS = 600000 };

static uint64_t changes_made; /* A test raises this to tell the census that the index changed. */

/* The census calls this so that the index notes a corrupt record. */
enum status index_get_all(struct index *index UNUSED, const struct key *key,
                          struct record *rec UNUSED)
{
    note("get%s", key->bytes);
    return ST_CORRUPT;
}

uint64_t index_version(const struct index *index UNUSED)
{
    return changes_made;
}

bool index_warming(struct index *index UNUSED)
{
    return false;
}

static uint64_t job_ms;   /* How long it takes to read 10,000 keys. */
static char *meta_of_all; /* NULL means that the index has no sizes. */

bool index_cursor_seek(struct index_cursor *cursor, const struct buf *key)
{
    if (key->len > 4 && strcmp(key->data + key->len - 4, "0001") == 0)
        fake_now += job_ms / 2; /* Both cursors get here once in 10,000 keys. */
    cursor->key = key->data;
    cursor->key_len = key->len;
    cursor->value = meta_of_all;
    return meta_of_all && strcmp(buf_text(&cursor->prefix), INDEX_META) == 0; /* No key has work. */
}

bool conversion_wants_view(const struct config *config UNUSED, const char *key UNUSED,
                           size_t key_len UNUSED, const struct record_view *view UNUSED,
                           const struct meta *meta UNUSED)
{
    return false;
}

/* A sweep is the check of the index after a disk was replaced. */
static uint64_t sweeps_ended;

uint64_t redundancy_sweep_fingerprint(struct volumes *volumes UNUSED)
{
    return sweeps_ended;
}

struct location_condition redundancy_condition(struct volumes *volumes UNUSED, const char *location)
{
    return (struct location_condition){.volume = volume_at(location),
                                       .fingerprint =
                                           (uint64_t)location[1] << 8 | volume_at(location)->state};
}

/* The census can have a page and an update waiting at once. */
static struct pool_job *jobs[2];

bool pool_submit(struct pool *pool UNUSED, struct pool_job *job)
{
    ck_assert_ptr_null(jobs[1]);
    jobs[jobs[0] != NULL] = job;
    return true;
}

static void pool_runs(void)
{
    struct pool_job *job = jobs[0];
    jobs[0] = jobs[1];
    jobs[1] = NULL;
    job->run(job->arg);
    job->done(job->arg);
}

/* --- The tests --- */

static struct census *census;

void index_recheck_suspects(struct index *index UNUSED)
{
}

static void setup(void)
{
    meta_of_all = "I1 0 7 1 \n"; /* The generation is 0, and the size is 7. */
    job_ms = 0;
    jobs[0] = jobs[1] = NULL;
    master_is_new();
    volumes_are(3);
    keys_are(KEYS, "v1:1,v2:1,v3:1");
    fake_cursor.work = "";
    fake_cursor.every = 1000;
    fake_cursor.other = "DELETEDv1:1,v2:1,v3:1";
    census = census_new(&fake_worker);
    ck_assert_ptr_nonnull(census);
}

static void teardown(void)
{
    census_free(census);
    census_free(NULL);
    fake_master.cluster = NULL;
    ck_assert_uint_eq(fake_cursor.open, 0);
}

static struct census_report report(void)
{
    struct census_report is;
    census_get_report(census, &is);
    return is;
}

/* Advances the clock, and runs the pool's jobs meanwhile. */
static void run_for(uint64_t ms)
{
    for (uint64_t until = fake_now + ms; fake_now < until;) {
        time_passes(10);
        if (jobs[0])
            pool_runs();
    }
}

START_TEST(a_count_reads_each_key_once)
{
    ck_assert(!report().complete);
    run_for(5000);
    struct census_report is = report();
    ck_assert(is.complete);
    ck_assert_uint_eq(is.keys, KEYS - KEYS / 1000);
    ck_assert_uint_eq(is.count.unlinked, KEYS / 1000);
    ck_assert_uint_eq(is.count.replicas[3], is.keys);
    ck_assert_uint_eq(census_below(&is.count, 3), 0);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}
END_TEST

START_TEST(missing_or_outdated_sizes_are_not_counted)
{
    /* The keys have generation 0, so metadata for generation 5 does not describe them. */
    meta_of_all = _i ? "I1 5 7 1 \n" : NULL;
    run_for(5000);
    ck_assert(report().complete && !report().exact);
    ck_assert_uint_eq(report().sized, 0);
    ck_assert_uint_eq(report().bytes, 0);
}
END_TEST

START_TEST(not_read_again_without_changes)
{
    run_for(LONG_MS);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
    ck_assert_uint_eq(report().age_ms, 0); /* The count is still current. */
    changes_made++;
    fake_cursor.count++;
    ck_assert_uint_ge(report().age_ms, LONG_MS / 2);
    run_for(5000);
    ck_assert_uint_eq(fake_cursor.read, KEYS + KEYS + 1);
    ck_assert_uint_eq(report().keys, KEYS + 1 - KEYS / 1000 - 1); /* The new key is unlinked. */
}
END_TEST

static void assert_all_have(unsigned replicas)
{
    struct census_report is = report();
    ck_assert(is.complete && is.exact);
    ck_assert_uint_eq(is.keys, fake_cursor.count - fake_cursor.count / 1000);
    ck_assert_uint_eq(is.bytes, 7 * is.keys);
    ck_assert_uint_eq(is.count.replicas[replicas], is.keys);
}

START_TEST(volumes_fail_and_return_without_a_new_count)
{
    run_for(5000);

    /* The counts follow each volume that fails or returns. */
    fake_volumes[0].state = VOLUME_DOWN;
    ck_assert(!report().complete); /* The old count is outdated at once. */
    run_for(1100);
    assert_all_have(2);
    fake_volumes[1].state = VOLUME_FOREIGN;
    run_for(1100);
    assert_all_have(1);
    volumes_are(3);
    run_for(1100);
    assert_all_have(3);

    /* The index was read only once. */
    run_for(LONG_MS);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}
END_TEST

START_TEST(the_first_count_continues_after_a_failure)
{
    while (!report().count.keys)
        run_for(10);
    ck_assert(!report().complete);
    fake_volumes[0].state = VOLUME_DOWN;
    run_for(5000);
    assert_all_have(2);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}
END_TEST

START_TEST(a_small_index_that_has_changed_is_counted_again)
{
    run_for(1500);
    changes_made++;
    fake_cursor.count += 1000;
    fake_volumes[0].state = VOLUME_DOWN;
    while (!report().complete)
        run_for(10);
    assert_all_have(2);
}
END_TEST

static bool never_leads(struct cluster *cluster UNUSED)
{
    return false;
}

/* A follower sees the leader's repairs only as changes to its index. */
START_TEST(a_follower_does_not_vouch_for_a_count_from_before_a_repair)
{
    fake_worker.master->cluster = (struct cluster *)&census;
    fake_worker.master->may_write = never_leads;

    /* The replicas on a replaced disk count as doubtful until they are repaired. */
    fake_volumes[0].replaced = true;
    run_for(1500);
    ck_assert(report().complete && report().count.doubtful);
    fake_volumes[0].replaced = false;
    changes_made++;
    ck_assert(!report().complete);
    run_for(1000);
    assert_all_have(3);
    changes_made++;
    ck_assert(report().complete);

    /* Nothing can repair a key that has lost all its replicas. */
    fake_volumes[0].replaced = fake_volumes[1].replaced = fake_volumes[2].replaced = true;
    run_for(5000);
    changes_made++;
    ck_assert(report().complete && report().count.doubtful);
}
END_TEST

/* `larder repair --wait` must not succeed just before `larder status` begins to fail. */
START_TEST(a_repair_waits_for_a_count_that_has_found_a_shortage)
{
    bool is_short = _i;
    fake_config.replicas = 3;
    job_ms = 100;
    run_for(3000);

    /* The index changes, and a second count begins. */
    changes_made++;
    if (is_short)
        fake_cursor.other = "v2:1,v3:1";
    while (fake_cursor.read == KEYS)
        run_for(10);
    assert_all_have(3);

    /* If that count has found a shortage, the old result no longer counts as complete. */
    census_hurry(census);
    ck_assert_int_eq(report().complete, !is_short);

    /* The second count ends, and reports any shortage. */
    run_for(20000);
    ck_assert(report().complete);
    ck_assert_uint_eq(report().count.replicas[2], is_short ? KEYS / 1000 : 0);
}
END_TEST

START_TEST(only_the_first_count_runs_at_full_speed)
{
    fake_cursor.count = MANY_KEYS;
    job_ms = 100;

    /* The first count ends within three seconds. */
    run_for(3000);
    assert_all_have(3);

    /* The second count is less than half done after 20 seconds. */
    changes_made++;
    run_for(20000);
    ck_assert_uint_gt(fake_cursor.read, MANY_KEYS);
    ck_assert_uint_lt(fake_cursor.read, MANY_KEYS + MANY_KEYS / 2);

    /* A failure shows at once, although the second count is far from its end. */
    fake_volumes[0].state = VOLUME_DOWN;
    run_for(1100);
    assert_all_have(2);
    ck_assert_uint_gt(report().age_ms, 20000);

    /* The second count ends without having to start again. */
    run_for(20000);
    assert_all_have(2);
    ck_assert_uint_eq(report().age_ms, 0);
    ck_assert_uint_eq(fake_cursor.read, MANY_KEYS + MANY_KEYS);
}
END_TEST

/* While a volume is down, keys are stored with two replicas. In the other cases, the key in the
 * repair queue has three, as during a drain, or there is none. */
START_TEST(keys_written_during_an_outage_are_not_overlooked)
{
    /* An entry "few N" in the repair queue stands for a key that has N replicas left. */
    static const char *const work[] = {"W1\nfew 2\n", "W1\nfew 3\n", ""};
    fake_config.replicas = 3;
    fake_cursor.count = MANY_KEYS;
    job_ms = 100;
    run_for(3000);

    fake_volumes[0].state = VOLUME_DOWN;
    run_for(1100);
    assert_all_have(2);

    /* A new count is needed only if the repair queue has an under-replicated key. */
    changes_made++;
    fake_cursor.work = work[_i];
    if (_i == 0)
        fake_cursor.other = "v2:1,v3:1";
    volumes_are(3);
    while (!report().complete)
        run_for(10);
    ck_assert_uint_eq(report().count.replicas[2], _i == 0 ? MANY_KEYS / 1000 : 0);
    ck_assert_int_eq(fake_cursor.read >= MANY_KEYS + MANY_KEYS, _i == 0);
}
END_TEST

/* The counts so far are reported, and the totals are those of the last complete count. */
START_TEST(counted_again_if_the_counts_cannot_be_updated)
{
    /* After a sweep, the failure of a volume starts a new count. */
    run_for(5000);
    sweeps_ended++;
    fake_volumes[0].state = VOLUME_DOWN;
    while (!report().count.replicas[2])
        run_for(10);
    struct census_report is = report();
    ck_assert(!is.complete && is.exact);
    ck_assert_uint_eq(is.keys, KEYS - KEYS / 1000);
    ck_assert_uint_eq(is.bytes, 7 * is.keys);
    ck_assert_uint_lt(is.count.keys, is.keys);
    ck_assert_uint_eq(is.count.replicas[2], is.count.keys);

    /* Another failure during that count still leads to the right result. */
    sweeps_ended++;
    fake_volumes[1].state = VOLUME_FOREIGN;
    run_for(5000);
    assert_all_have(1);
    is = report();
    ck_assert_uint_eq(census_below(&is.count, 3), is.count.keys);
}
END_TEST

static struct totals_page totals(void)
{
    struct totals_page page = {.prefix = "/", .start = ""};
    census_get_totals(census, &page);
    return page;
}

START_TEST(totals_are_current_until_the_index_changes)
{
    ck_assert(!totals().complete);
    run_for(5000);
    ck_assert(totals().current && !totals().age_ms);
    ck_assert_uint_eq(totals().total[TOTAL_BYTES], report().bytes);
    changes_made++;
    ck_assert(totals().complete && !totals().current);
    ck_assert_uint_ge(totals().age_ms, 3000);
}
END_TEST

START_TEST(a_corrupt_record_is_skipped_and_reported_to_the_index)
{
    fake_cursor.every = KEYS;
    fake_cursor.other = "L1 ?"; /* Only the first key has this record, which cannot be parsed. */
    run_for(5000);
    ck_assert(report().complete);
    ck_assert_uint_eq(report().keys, KEYS - 1);
    ck_trace("get/k000000 ");
}
END_TEST

START_TEST(an_unreadable_index_leaves_the_last_count)
{
    run_for(5000);
    changes_made++;
    fake_cursor.fails = ST_IO;
    run_for(LONG_MS);
    ck_assert(report().complete); /* The last complete count stays, and reports its age. */
    ck_assert_uint_ge(report().age_ms, LONG_MS);
    ck_assert_uint_le(fake_cursor.begun / 3, LONG_MS / 1000); /* Each count uses three cursors. */
    fake_cursor.fails = ST_OK;
    run_for(5000);
    ck_assert_uint_eq(report().age_ms, 0);
}
END_TEST

START_TEST(a_stop_waits_for_the_page_in_progress)
{
    while (!jobs[0])
        time_passes(100);
    census_stop(census);
    ck_assert(!census_idle(census));
    pool_runs();
    ck_assert(census_idle(census));
    time_passes(LONG_MS);
    ck_assert_ptr_null(jobs[0]);
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    memory_arm(k);
    census = census_new(&fake_worker);
    if (census)
        run_for(5000);
    memory.left = 0;
    census_free(census);
    census = NULL;
    jobs[0] = jobs[1] = NULL;
}

START_TEST(memory_may_run_out_anywhere)
{
    census_free(census);
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_count_reads_each_key_once, 1},
                                   {missing_or_outdated_sizes_are_not_counted, 2},
                                   {not_read_again_without_changes, 1},
                                   {volumes_fail_and_return_without_a_new_count, 1},
                                   {the_first_count_continues_after_a_failure, 1},
                                   {a_small_index_that_has_changed_is_counted_again, 1},
                                   {a_follower_does_not_vouch_for_a_count_from_before_a_repair, 1},
                                   {a_repair_waits_for_a_count_that_has_found_a_shortage, 2},
                                   {only_the_first_count_runs_at_full_speed, 1},
                                   {keys_written_during_an_outage_are_not_overlooked, 3},
                                   {counted_again_if_the_counts_cannot_be_updated, 1},
                                   {totals_are_current_until_the_index_changes, 1},
                                   {a_corrupt_record_is_skipped_and_reported_to_the_index, 1},
                                   {an_unreadable_index_leaves_the_last_count, 1},
                                   {a_stop_waits_for_the_page_in_progress, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_census", tests, setup, teardown);
}
