/*
 * Tests what readers see through the record cache after commits, failures and a restart.
 *
 * The index under test is `tested`, from index_fixture.h. save(KEY, RECORD, WORK) commits one key.
 * A record such as "v:1" is the location of the object's replica, and "" removes the key.
 */
#include "tests/unit/master/index/index_fixture.h"

#include <time.h>

#include "master/index/cache/record_cache.h"
#include "master/index/index_object.h"

enum { MANY = 3000 };

static void open_index(size_t record_cache_bytes)
{
    const struct index_options as = {.path = path, .record_cache_bytes = record_cache_bytes};
    index_is_opened(&as);
}

static void setup(void)
{
    place_is_made();
    open_index(4 << 20);
}

/* --- Reading --- */

static struct buf text;
static struct record_view view;
static struct record_cache_ticket ticket;

/* Reads a key as a GET does. Returns its location, or "". */
static const char *read_location(const char *name)
{
    struct key key = key_of(name);
    enum status st = index_get_view(tested, &key, &text, &view, &ticket);
    ck_assert(st == ST_OK || st == ST_NOT_FOUND);
    if (st)
        return "";
    index_cache_view(tested, &key, &view, &ticket);
    return view.locations[0];
}

/* These two read a key, and check its location and whether the cache had it. */
#define ck_miss(name, location)                                                                    \
    do {                                                                                           \
        ck_assert_str_eq(read_location(name), location);                                           \
        ck_assert(!ticket.found);                                                                  \
    } while (0)

#define ck_hit(name, location)                                                                     \
    do {                                                                                           \
        ck_assert_str_eq(read_location(name), location);                                           \
        ck_assert(ticket.found);                                                                   \
    } while (0)

START_TEST(a_record_is_cached_until_it_changes)
{
    uint64_t hits;
    uint64_t misses;
    uint64_t keys;

    ck_miss("/a", "");
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    ck_miss("/a", "v:1");
    ck_hit("/a", "v:1");

    /* A change of another key leaves the record in the cache. */
    ck_assert_int_eq(save("/b", "v:1", ""), ST_OK);
    ck_hit("/a", "v:1");

    /* A change or a deletion of the key itself removes it. */
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_miss("/a", "v:2");
    ck_hit("/a", "v:2");
    ck_assert_int_eq(save("/a", "", ""), ST_OK);
    ck_miss("/a", "");
    ck_miss("/a", "");

    index_cache_counters(tested, &hits, &misses, &keys);
    ck_assert_uint_eq(hits, 3);
    ck_assert_uint_eq(misses, 5);
    ck_assert_uint_eq(keys, 0);
}
END_TEST

START_TEST(a_cache_size_of_0_disables_the_cache)
{
    uint64_t hits;
    uint64_t misses;
    uint64_t keys;
    close_index();
    open_index(0);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    ck_miss("/a", "v:1");
    ck_miss("/a", "v:1");
    index_cache_counters(tested, &hits, &misses, &keys);
    ck_assert_uint_eq(hits + misses + keys, 0);
}
END_TEST

/* --- Metadata --- */

/* Changes only the metadata of "/a". NULL removes it. */
static void save_headers(const char *headers)
{
    const struct key key = key_of("/a");
    const struct meta meta = {.stored_size = 7, .time_ms = 9, .headers = headers};
    struct commit commit;
    begin_change(&commit);
    index_change_meta(&commit.change, &key, &(struct record){0}, headers ? &meta : NULL);
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
}

/* Reads "/a" twice, so that the second read can use the cache. Returns true if it could. */
static bool expect_object(enum status st, const char *location, const char *headers)
{
    const struct key key = key_of("/a");
    struct record rec;
    struct meta meta;
    for (int round = 0; round < 2; round++) {
        ck_assert_int_eq(index_get_object(tested, &key, &rec, &text, &meta), st);
        ck_assert_str_eq(rec.location_count ? rec.locations[0] : "", location);
        ck_assert(st ||
                  (meta.stored_size == 7 && meta.time_ms == 9 && !strcmp(meta.headers, headers)));
        record_free(&rec);
    }
    /* The index's own text would start with the generation, the size and the time. */
    return !st && meta.headers == buf_text(&text);
}

START_TEST(metadata_is_cached_until_it_or_its_record_changes)
{
    expect_object(ST_NOT_FOUND, "", NULL);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    expect_object(ST_NO_METADATA, "v:1", NULL);

    /* Metadata is cached with its record, and follows each change. */
    save_headers("a: 1\n");
    ck_assert(expect_object(ST_OK, "v:1", "a: 1\n"));
    ck_hit("/a", "v:1");
    ck_assert(expect_object(ST_OK, "v:1", "a: 1\n"));
    save_headers("");
    ck_assert(expect_object(ST_OK, "v:1", ""));

    /* A change of the record never leaves outdated metadata in the cache. */
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_miss("/a", "v:2"); /* This caches the record without its metadata. */
    ck_assert(expect_object(ST_OK, "v:2", ""));

    /* This record has an MD5, which makes it another version than the metadata describes. */
    ck_assert_int_eq(save("/a", "HASH00112233445566778899aabbccddeeffv:2", ""), ST_OK);
    expect_object(ST_NO_METADATA, "v:2", NULL);
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_assert(expect_object(ST_OK, "v:2", ""));

    /* Removed metadata and a removed record leave the cache. */
    save_headers(NULL);
    expect_object(ST_NO_METADATA, "v:2", NULL);
    ck_assert_int_eq(save("/a", "", ""), ST_OK);
    expect_object(ST_NOT_FOUND, "", NULL);
}
END_TEST

START_TEST(long_metadata_is_read_from_the_index)
{
    static char headers[6000];
    static const size_t cache_bytes[] = {0, 2 << 20, 64 << 20}, cached_up_to[] = {0, 400, 4000};
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);

    /* The size of the cache determines how long cached metadata may be. */
    for (size_t i = 0; i < 3; i++) {
        close_index();
        open_index(cache_bytes[i]);
        memset(headers, 0, sizeof headers);
        for (size_t len = 200; len < sizeof headers; len += 200) {
            save_headers(memset(headers, 'x', len));
            ck_assert(expect_object(ST_OK, "v:1", headers) == (len <= cached_up_to[i]));
        }
    }
}
END_TEST

/* --- A write that fails --- */

/* After the database is reopened, the keys of a failed write may have their old or their new
 * records. */
START_TEST(reopening_the_database_empties_the_cache)
{
    static char big[256 * 1024];
    struct commit commit;
    memset(big, 'x', sizeof big - 1);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    ck_assert_int_eq(save("/b", "v:1", ""), ST_OK);
    ck_miss("/b", "v:1");

    /* The write fails because it exceeds the limit on file sizes. The cache then serves the old
     * records. */
    limit_files(128UL * 1024);
    begin_change(&commit);
    add_record(&commit, "/a", "v:2", "");
    index_change_volume(&commit.change, "big:1", big);
    ck_assert_int_ne(commit_alone(&commit), ST_OK);
    ck_miss("/a", "v:1"); /* This record may stay cached only until the reopening. */
    ck_hit("/a", "v:1");
    ck_hit("/b", "v:1");

    limit_files(0);
    ck_assert_int_eq(save("/c", "v:1", ""), ST_OK); /* This write reopens the database. */
    ck_miss("/b", "v:1");
    (void)read_location("/a");
    ck_assert(!ticket.found);
}
END_TEST

/* --- At the start --- */

/* The warm-up caches the result of this callback with each record. `dir` is an arbitrary
 * argument. */
static uint64_t memo(void *arg, const struct key *key, const struct record_view *of)
{
    ck_assert_ptr_eq(arg, dir);
    ck_assert_uint_eq(of->location_count, 1);
    return key->len;
}

static void save_many(void)
{
    struct commit commit;
    char name[32];
    begin_change(&commit);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "/key/%04d", i);
        add_record(&commit, name, "v:1", "");
    }
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
}

/* Waits until the index knows this many keys. */
static void wait_for_keys(uint64_t count)
{
    uint64_t hits;
    uint64_t misses;
    uint64_t keys = 0;
    uint64_t until = loop_now_ms() + WAIT_MS;
    while (keys != count) {
        ck_assert_uint_lt(loop_now_ms(), until);
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        index_cache_counters(tested, &hits, &misses, &keys);
    }
}

START_TEST(the_warm_up_caches_an_index_that_fits)
{
    char name[32];
    save_many();
    close_index();
    open_index(4 << 20);

    /* After the warm-up, every key is in the cache with its memo. */
    index_warm(tested, memo, dir);
    wait_for_keys(MANY);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "/key/%04d", i);
        ck_hit(name, "v:1");
        ck_assert_uint_eq(ticket.memo, strlen("/key/0000"));
    }

    /* A change still replaces the cached record. */
    ck_assert_int_eq(save("/key/0001", "v:2", ""), ST_OK);
    ck_miss("/key/0001", "v:2");
}
END_TEST

/* Keys change while the index is being read into the cache, and no old record returns. The prime
 * 7919 scatters the changes over the keys. */
START_TEST(the_warm_up_undoes_no_concurrent_change)
{
    char name[32];
    save_many();
    close_index();
    open_index(4 << 20);

    index_warm(tested, memo, dir);
    for (int i = 0; i < 200; i++) {
        (void)snprintf(name, sizeof name, "/key/%04d", i * 7919 % MANY);
        ck_assert_int_eq(save(name, "v:2", ""), ST_OK);
        ck_assert_str_eq(read_location(name), "v:2");
    }

    for (int i = 0; i < 200; i++) {
        (void)snprintf(name, sizeof name, "/key/%04d", i * 7919 % MANY);
        ck_assert_str_eq(read_location(name), "v:2");
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_record_is_cached_until_it_changes,
                                  a_cache_size_of_0_disables_the_cache,
                                  metadata_is_cached_until_it_or_its_record_changes,
                                  long_metadata_is_read_from_the_index,
                                  reopening_the_database_empties_the_cache,
                                  the_warm_up_caches_an_index_that_fits,
                                  the_warm_up_undoes_no_concurrent_change,
                                  NULL};
    Suite *suite = suite_create("master_index_cache");
    tcase_add_checked_fixture(suite_case(suite, "cache", tests), setup, place_is_removed);
    return suite_run(suite);
}
