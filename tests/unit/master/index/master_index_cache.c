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
#include "tests/unit/rows.h"

enum { MANY = 3000, CACHE_BYTES = 4 << 20 };

static void open_index(size_t record_cache_bytes)
{
    const struct index_options options = {.path = path, .record_cache_bytes = record_cache_bytes};
    index_is_opened(&options);
}

static void setup(void)
{
    place_is_made();
    open_index(CACHE_BYTES);
}

/* --- Reading --- */

static struct buf text;
static struct record_view view;
static struct record_cache_ticket ticket;

/* Reads a key as a GET does, which caches its record. Returns its location, or "" if the key is
 * missing. `ticket.found` then says whether the cache already had the record. */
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

struct counters {
    uint64_t hits, misses, keys;
};

static struct counters cache_counters(void)
{
    struct counters counters;
    index_cache_counters(tested, &counters.hits, &counters.misses, &counters.keys);
    return counters;
}

TEST(a_record_is_cached_until_it_changes)
{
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

    /* The counters agree with the reads above. */
    struct counters counters = cache_counters();
    ck_assert_uint_eq(counters.hits, 3);
    ck_assert_uint_eq(counters.misses, 5);
    ck_assert_uint_eq(counters.keys, 0);
}

TEST(a_cache_size_of_0_disables_the_cache)
{
    close_index();
    open_index(0);
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);

    ck_miss("/a", "v:1");
    ck_miss("/a", "v:1");

    struct counters counters = cache_counters();
    ck_assert_uint_eq(counters.hits, 0);
    ck_assert_uint_eq(counters.misses, 0);
    ck_assert_uint_eq(counters.keys, 0);
}

/* --- Metadata, always of the key "/a" --- */

enum { OBJECT_SIZE = 7, OBJECT_TIME_MS = 9 };

/* Changes only the metadata. NULL removes it. */
static void save_headers(const char *headers)
{
    const struct key key = key_of("/a");
    const struct meta meta = {
        .stored_size = OBJECT_SIZE, .time_ms = OBJECT_TIME_MS, .headers = headers};
    struct commit commit;
    begin_change(&commit);
    index_change_meta(&commit.change, &key, &(struct record){}, headers ? &meta : NULL);
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
}

/* Reads the object, and checks the status and the location. Returns the metadata. */
static struct meta read_object(enum status expected, const char *location)
{
    const struct key key = key_of("/a");
    struct record rec;
    struct meta meta = {};
    ck_assert_int_eq(index_get_object(tested, &key, &rec, &text, &meta), expected);
    ck_assert_str_eq(rec.location_count ? rec.locations[0] : "", location);
    record_free(&rec);
    return meta;
}

/* The next three functions read twice, so that the second read can use the cache. */

static void assert_object_is_missing(void)
{
    for (int round = 0; round < 2; round++)
        (void)read_object(ST_NOT_FOUND, "");
}

static void assert_object_lacks_metadata(const char *location)
{
    for (int round = 0; round < 2; round++)
        (void)read_object(ST_NO_METADATA, location);
}

/* Checks the object, and returns whether the second read got its metadata from the cache. */
static bool reads_metadata_from_cache(const char *location, const char *headers)
{
    struct meta meta;
    for (int round = 0; round < 2; round++) {
        meta = read_object(ST_OK, location);
        ck_assert_uint_eq(meta.stored_size, OBJECT_SIZE);
        ck_assert_uint_eq(meta.time_ms, OBJECT_TIME_MS);
        ck_assert(strcmp(meta.headers, headers) == 0);
    }
    /* The index's own text would start with the generation, the size and the time. */
    return meta.headers == buf_text(&text);
}

TEST(metadata_is_cached_until_it_or_its_record_changes)
{
    assert_object_is_missing();
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);
    assert_object_lacks_metadata("v:1");

    /* Metadata is cached with its record, and follows each change. */
    save_headers("a: 1\n");
    ck_assert(reads_metadata_from_cache("v:1", "a: 1\n"));
    ck_hit("/a", "v:1");
    ck_assert(reads_metadata_from_cache("v:1", "a: 1\n"));
    save_headers("");
    ck_assert(reads_metadata_from_cache("v:1", ""));

    /* A change of the record never leaves outdated metadata in the cache. */
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_miss("/a", "v:2"); /* This caches the record without its metadata. */
    ck_assert(reads_metadata_from_cache("v:2", ""));

    /* This record has an MD5, which makes it another version than the metadata describes. */
    ck_assert_int_eq(save("/a", "HASH00112233445566778899aabbccddeeffv:2", ""), ST_OK);
    assert_object_lacks_metadata("v:2");
    ck_assert_int_eq(save("/a", "v:2", ""), ST_OK);
    ck_assert(reads_metadata_from_cache("v:2", ""));

    /* Removed metadata and a removed record leave the cache. */
    save_headers(NULL);
    assert_object_lacks_metadata("v:2");
    ck_assert_int_eq(save("/a", "", ""), ST_OK);
    assert_object_is_missing();
}

TEST(a_larger_cache_accepts_longer_metadata)
{
    static const struct {
        const char *name;
        size_t cache_bytes, longest_cached;
    } rows[] = {
        {.name = "no cache", .cache_bytes = 0, .longest_cached = 0},
        {.name = "a small cache", .cache_bytes = 2 << 20, .longest_cached = 400},
        {.name = "a large cache", .cache_bytes = 64 << 20, .longest_cached = 4000},
    };
    ck_assert_int_eq(save("/a", "v:1", ""), ST_OK);

    FOR_EACH (row, rows) {
        close_index();
        open_index(row->cache_bytes);
        char headers[6000] = "";
        for (size_t len = 200; len < sizeof headers; len += 200) {
            memset(headers, 'x', len);
            save_headers(headers);

            bool is_cached = reads_metadata_from_cache("v:1", headers);
            ck_row(is_cached == (len <= row->longest_cached));
        }
    }
}

/* --- A write that fails --- */

/* After the database is reopened, the keys of a failed write may have their old or their new
 * records. */
TEST(reopening_the_database_empties_the_cache)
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

    limit_files(0);                                 /* This lifts the limit. */
    ck_assert_int_eq(save("/c", "v:1", ""), ST_OK); /* This write reopens the database. */
    ck_miss("/b", "v:1");
    (void)read_location("/a");
    ck_assert(!ticket.found);
}

/* --- At the start --- */

/* The warm-up is a thread that reads the index into the cache. With each record, it caches a number
 * (the memo) that this callback computes. `dir` only shows that the argument is passed on. */
static uint64_t key_length_as_memo(void *arg, const struct key *key,
                                   const struct record_view *record)
{
    ck_assert_ptr_eq(arg, dir);
    ck_assert_uint_eq(record->location_count, 1);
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

static void wait_for_cached_keys(uint64_t count)
{
    uint64_t until = loop_now_ms() + WAIT_MS;
    while (cache_counters().keys != count) {
        ck_assert_uint_lt(loop_now_ms(), until);
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
}

TEST(the_warm_up_caches_an_index_that_fits)
{
    char name[32];
    save_many();
    close_index();
    open_index(CACHE_BYTES);

    /* After the warm-up, every key is in the cache with its memo. */
    index_warm(tested, key_length_as_memo, dir);
    wait_for_cached_keys(MANY);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "/key/%04d", i);
        ck_hit(name, "v:1");
        ck_assert_uint_eq(ticket.memo, strlen("/key/0000"));
    }

    /* A change still replaces the cached record. */
    ck_assert_int_eq(save("/key/0001", "v:2", ""), ST_OK);
    ck_miss("/key/0001", "v:2");
}

/* Keys change while the index is being read into the cache, and no old record returns. The prime
 * 7919 scatters the changes over the keys. */
TEST(the_warm_up_undoes_no_concurrent_change)
{
    char name[32];
    save_many();
    close_index();
    open_index(CACHE_BYTES);

    index_warm(tested, key_length_as_memo, dir);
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

int main(void)
{
    return run_tests_with_fixture(setup, place_is_removed);
}
