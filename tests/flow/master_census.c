/* The census: pages, rests, volumes that come and go, an index that cannot be read. */
#include "master/repair/census.h"

#include "common/base/buf.h"
#include "common/format/record.h"
#include "master/index/index.h"
#include "tests/flow/fake_cursor.h"
#include "tests/flow/fake_loop.h"
#include "tests/flow/fake_master.h"
#include "tests/flow/fake_pool.h"
#include "tests/flow/fake_volumes.h"

enum { KEYS = 12000, LONG_MS = 600000 };

static uint64_t changes_made;

/* Is to note the damage. */
enum status index_get_all(struct index *index UNUSED, const struct key *key,
                          struct record *rec UNUSED)
{
    note("get%s", key->bytes);
    return ST_CORRUPT;
}

void index_counters(struct index *index UNUSED, uint64_t *changes, uint64_t *writes)
{
    *changes = *writes = changes_made;
}

uint64_t index_sequence(struct index *index UNUSED)
{
    return changes_made;
}

bool index_warming(struct index *index UNUSED)
{
    return false;
}

static char *meta_of_all; /* NULL: the index has no sizes */

bool index_cursor_seek(struct index_cursor *cursor, const struct buf *key)
{
    cursor->key = key->data;
    cursor->key_len = key->len;
    cursor->value = meta_of_all;
    return meta_of_all && strcmp(buf_text(&cursor->prefix), INDEX_META) == 0; /* No key has work. */
}

/* --- the tests --- */

static struct census *census;

void index_recheck_suspects(struct index *index UNUSED)
{
}

static void setup(void)
{
    meta_of_all = "I1 0 7 1 \n";
    master_is_new();
    volumes_are(3);
    keys_are(KEYS, "v1:1,v2:1,v3:1");
    fake_cursor.every = 1000;
    fake_cursor.other = "DELETEDv1:1,v2:1,v3:1";
    census = census_new(&fake_worker);
    ck_assert_ptr_nonnull(census);
}

static void teardown(void)
{
    census_free(census);
    census_free(NULL);
    ck_assert_uint_eq(fake_cursor.open, 0);
}

static struct census_report report(void)
{
    struct census_report is;
    census_get_report(census, &is);
    return is;
}

/* Lets time go by, in which the pool does what it is given. */
static void lives_for(uint64_t ms)
{
    for (uint64_t until = fake_now + ms; fake_now < until;) {
        time_passes(10);
        if (fake_pool.job)
            pool_runs();
    }
}

START_TEST(counted_in_pages)
{
    ck_assert(!report().complete);
    lives_for(5000);
    struct census_report is = report();
    ck_assert(is.complete);
    ck_assert_uint_eq(is.keys, KEYS - KEYS / 1000);
    ck_assert_uint_eq(is.count.unlinked, KEYS / 1000);
    ck_assert_uint_eq(is.count.replicas[3], is.keys);
    ck_assert_uint_eq(census_below(&is.count, 3), 0);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
}
END_TEST

START_TEST(sizes_are_missing_or_of_another_version)
{
    meta_of_all = _i ? "I1 5 7 1 \n" : NULL;
    lives_for(5000);
    ck_assert(report().complete && !report().exact);
    ck_assert_uint_eq(report().sized, 0);
    ck_assert_uint_eq(report().bytes, 0);
}
END_TEST

START_TEST(not_read_again_without_changes)
{
    lives_for(LONG_MS);
    ck_assert_uint_eq(fake_cursor.read, KEYS);
    ck_assert_uint_eq(report().age_ms, 0); /* it is so now */
    changes_made++;
    fake_cursor.count++;
    ck_assert_uint_ge(report().age_ms, LONG_MS / 2);
    lives_for(5000);
    ck_assert_uint_eq(fake_cursor.read, KEYS + KEYS + 1);
    ck_assert_uint_eq(report().keys, KEYS + 1 - KEYS / 1000 - 1); /* the new one is unlinked */
}
END_TEST

/* What was counted since is told at once: the first page shows how it is. */
START_TEST(a_volume_goes_away)
{
    lives_for(5000);
    fake_volumes[0].state = VOLUME_DOWN;
    ck_assert(!report().complete); /* The old count is outdated at once. */
    while (!report().count.replicas[2])
        lives_for(10);
    struct census_report is = report();
    ck_assert_uint_eq(is.keys, KEYS - KEYS / 1000);
    ck_assert(is.exact);
    ck_assert_uint_eq(is.bytes, 7 * is.keys);
    ck_assert_uint_lt(is.count.keys, is.keys);
    ck_assert_uint_eq(is.count.replicas[2], is.count.keys);
    /* Another one goes before all were counted. */
    fake_volumes[1].state = VOLUME_FOREIGN;
    lives_for(5000);
    is = report();
    ck_assert(is.complete);
    ck_assert_uint_eq(is.count.replicas[1], is.keys);
    ck_assert_uint_eq(census_below(&is.count, 3), is.keys);
}
END_TEST

START_TEST(a_record_is_damaged)
{
    fake_cursor.every = KEYS;
    fake_cursor.other = "L1 ?";
    lives_for(5000);
    ck_assert(report().complete);
    ck_assert_uint_eq(report().keys, KEYS - 1);
    ck_trace("get/k000000 ");
}
END_TEST

START_TEST(the_index_cannot_be_read)
{
    lives_for(5000);
    changes_made++;
    fake_cursor.fails = ST_IO;
    lives_for(LONG_MS);
    ck_assert(report().complete); /* the last one stays, and says how old it is */
    ck_assert_uint_ge(report().age_ms, LONG_MS);
    ck_assert_uint_le(fake_cursor.begun / 3, LONG_MS / 1000); /* three cursors a count */
    fake_cursor.fails = ST_OK;
    lives_for(5000);
    ck_assert_uint_eq(report().age_ms, 0);
}
END_TEST

START_TEST(stopped_while_it_reads)
{
    while (!fake_pool.job)
        time_passes(100);
    census_stop(census);
    ck_assert(!census_idle(census));
    pool_runs();
    ck_assert(census_idle(census));
    time_passes(LONG_MS);
    ck_assert_ptr_null(fake_pool.job);
}
END_TEST

static void play_without_memory(unsigned k)
{
    memory_arm(k);
    census = census_new(&fake_worker);
    if (census)
        lives_for(5000);
    memory.left = 0;
    census_free(census);
    census = NULL;
}

START_TEST(memory_may_run_out_anywhere)
{
    census_free(census);
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{counted_in_pages, 1},
                                   {sizes_are_missing_or_of_another_version, 2},
                                   {not_read_again_without_changes, 1},
                                   {a_volume_goes_away, 1},
                                   {a_record_is_damaged, 1},
                                   {the_index_cannot_be_read, 1},
                                   {stopped_while_it_reads, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_census", tests, setup, teardown);
}
