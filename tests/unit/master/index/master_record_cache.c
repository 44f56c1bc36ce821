/*
 * Tests the cache of recently read records: what it keeps, when it forgets, and how much it holds.
 *
 * A *record* is the index's entry for a key. A reader gets a *ticket* from record_cache_find(),
 * reads the index, and offers the record with that ticket. A writer encloses its change in
 * record_cache_changing() and record_cache_changed(), and the cache refuses a record whose ticket
 * is older than the end of such a change. A *memo* is a number that a reader may cache with the
 * record.
 */
#include "master/index/cache/record_cache.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/objects/name.h"
#include "tests/unit/suite.h"

enum { CACHE_BYTES = 2 * 1024 * 1024 };

static struct record_cache *record_cache;

static void setup(void)
{
    record_cache = record_cache_new(CACHE_BYTES);
    ck_assert_ptr_nonnull(record_cache);
}

static void teardown(void)
{
    record_cache_free(record_cache);
    record_cache_free(NULL);
}

static struct key key_of(const char *text)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, text, strlen(text)), ST_OK);
    return key;
}

/* Returns a record with one replica. The caller keeps owning `location`. */
static struct record_view view_of(const char *location)
{
    struct record_view view = {.state = KEY_LIVE, .location_count = 1};
    view.locations[0] = location;
    return view;
}

/* Returns the key's cached location, or "" if the key is not cached. */
static const char *cached_location(const char *name)
{
    struct key key = key_of(name);
    struct record_view view;
    struct record_cache_ticket ticket;
    return record_cache_find(record_cache, &key, &view, &ticket) ? view.locations[0] : "";
}

/* Begins a read of a key that must not be cached yet. */
static struct record_cache_ticket ticket_for(const char *name)
{
    struct key key = key_of(name);
    struct record_view view;
    struct record_cache_ticket ticket;
    ck_assert(!record_cache_find(record_cache, &key, &view, &ticket));
    return ticket;
}

static void keep_with(const char *name, const char *location,
                      const struct record_cache_ticket *ticket)
{
    struct key key = key_of(name);
    struct record_view view = view_of(location);
    record_cache_put(record_cache, &key, &view, ticket);
}

/* Caches a record as a reader does after a miss. The cache may refuse the record. */
static void keep(const char *name, const char *location)
{
    struct record_cache_ticket ticket = ticket_for(name);
    keep_with(name, location, &ticket);
}

START_TEST(all_of_a_record_is_kept)
{
    static const struct record_view views[] = {
        {.state = KEY_LIVE, .locations = {"v:1/sv00"}, .location_count = 1},
        {.state = KEY_LIVE,
         .naming = NAMING_MKV,
         .md5 = "00112233445566778899aabbccddeeff",
         .locations = {"v:1", "v:2", "v:3/path/sv01"},
         .location_count = 3},
        {.state = KEY_UNLINKED,
         .generation = UINT64_MAX,
         .locations = {"v:3"},
         .location_count = 1},
        {.state = KEY_LIVE,
         .generation = 17,
         .md5 = "ffeeddccbbaa99887766554433221100",
         .locations = {"v:2", "v:1"},
         .location_count = 2},
    };
    static const char *const names[] = {"/a", "/a/longer/key", "/12345678", "/1234567"};

    for (size_t i = 0; i < 4; i++) {
        struct key key = key_of(names[i]);
        struct record_cache_ticket ticket = ticket_for(names[i]);
        ticket.memo = 1000 + i;
        record_cache_put(record_cache, &key, &views[i], &ticket);
    }

    /* Every field is read back as it was stored. */
    for (size_t i = 0; i < 4; i++) {
        struct key key = key_of(names[i]);
        struct record_view view;
        struct record_cache_ticket ticket;
        ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
        ck_assert(ticket.found && ticket.memo == 1000 + i);
        ck_assert_int_eq(view.state, views[i].state);
        ck_assert_int_eq(view.naming, views[i].naming);
        ck_assert_uint_eq(view.generation, views[i].generation);
        ck_assert_str_eq(view.md5, views[i].md5);
        unsigned char dirs[2];
        ck_assert_int_eq(name_dirs(&key, dirs), ST_OK);
        ck_assert(view.has_dirs && memcmp(view.dirs, dirs, sizeof dirs) == 0);
        ck_assert_uint_eq(view.location_count, views[i].location_count);
        for (size_t j = 0; j < view.location_count; j++)
            ck_assert_str_eq(view.locations[j], views[i].locations[j]);
    }

    ck_assert_str_eq(cached_location("/b"), "");
}
END_TEST

START_TEST(the_largest_record_is_kept)
{
    struct key key = {.len = KEY_MAX};
    struct record_view view = {
        .state = KEY_LIVE, .generation = 1, .location_count = RECORD_REPLICAS_MAX};
    struct record_cache_ticket ticket;
    static char locations[RECORD_REPLICAS_MAX][16];

    memset(key.bytes, 'k', KEY_MAX);
    key.bytes[0] = '/';
    memset(view.md5, 'a', MD5_HEX);
    for (int i = 0; i < RECORD_REPLICAS_MAX; i++) {
        (void)snprintf(locations[i], sizeof locations[i], "v:%d", i);
        view.locations[i] = locations[i];
    }

    for (unsigned i = 0; i < 3000; i++) { /* This is more than the cache holds. */
        (void)snprintf(key.bytes + 1, 16, "%07u", i);
        key.bytes[8] = 'k';
        ck_assert(!record_cache_find(record_cache, &key, &view, &ticket));
        record_cache_put(record_cache, &key, &view, &ticket);
        ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
        ck_assert_uint_eq(view.location_count, RECORD_REPLICAS_MAX);
        ck_assert_str_eq(view.locations[RECORD_REPLICAS_MAX - 1], "v:63");
    }
}
END_TEST

START_TEST(a_memo_is_added_only_to_the_record_that_was_read)
{
    struct key key = key_of("/a");
    struct record_view view;
    struct record_cache_ticket ticket;

    keep("/a", "v:1");
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 0);

    /* A memo can be added to a cached record. */
    ticket.memo = 7;
    record_cache_put(record_cache, &key, &view, &ticket);
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 7);

    /* The memo of an older version is not applied to the new version. */
    record_cache_changing(record_cache, "/a", 2);
    record_cache_changed(record_cache);
    keep("/a", "v:2");
    ticket.memo = 8;
    record_cache_put(record_cache, &key, &view, &ticket);
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 0);
    ck_assert_str_eq(view.locations[0], "v:2");
}
END_TEST

START_TEST(a_key_is_not_cached_while_it_changes)
{
    keep("/a", "v:1");
    keep("/b", "v:1");
    record_cache_changing(record_cache, "/a", 2);
    ck_assert_str_eq(cached_location("/a"), "");
    ck_assert_str_eq(cached_location("/b"), "v:1");
    keep("/a", "v:1"); /* The index may still return the old record. */
    ck_assert_str_eq(cached_location("/a"), "");
    record_cache_changed(record_cache);
    ck_assert_str_eq(cached_location("/a"), "");
    keep("/a", "v:2");
    ck_assert_str_eq(cached_location("/a"), "v:2");
}
END_TEST

START_TEST(a_read_from_before_a_change_is_not_cached)
{
    struct record_cache_ticket before = ticket_for("/a");
    record_cache_changing(record_cache, "/a", 2);
    struct record_cache_ticket amidst = ticket_for("/a");

    /* A read from before the change is not cached while the change is in progress. */
    keep_with("/a", "v:1", &before);
    ck_assert_str_eq(cached_location("/a"), "");

    /* After the change, no read from before its end is cached. */
    record_cache_changed(record_cache);
    keep_with("/a", "v:1", &before);
    ck_assert_str_eq(cached_location("/a"), "");
    keep_with("/a", "v:1", &amidst);
    ck_assert_str_eq(cached_location("/a"), "");

    keep("/a", "v:2");
    keep_with("/a", "v:1", &before); /* It does not replace a newer record either. */
    ck_assert_str_eq(cached_location("/a"), "v:2");
}
END_TEST

START_TEST(a_clear_removes_every_record)
{
    uint64_t hits;
    uint64_t misses;
    uint64_t keys;
    char name[32];

    struct record_cache_ticket before = ticket_for("/b");
    for (int i = 0; i < 1000; i++) {
        (void)snprintf(name, sizeof name, "/key/%d", i);
        keep(name, "v:1");
    }

    /* A clear removes every record, and refuses earlier reads. */
    record_cache_clear(record_cache);
    keep_with("/b", "v:1", &before);
    ck_assert_str_eq(cached_location("/b"), "");
    for (int i = 0; i < 1000; i++) {
        (void)snprintf(name, sizeof name, "/key/%d", i);
        ck_assert_str_eq(cached_location(name), "");
    }

    /* The 1,000 keys and "/b" have each missed twice: before the clear, and after it. */
    record_cache_counters(record_cache, &hits, &misses, &keys);
    ck_assert_uint_eq(hits, 0);
    ck_assert_uint_eq(misses, 2002);
    ck_assert_uint_eq(keys, 0);

    /* The cache still works. */
    keep("/b", "v:2");
    ck_assert_str_eq(cached_location("/b"), "v:2");
}
END_TEST

/* The cache holds a third of these 100,000 keys. A hundred of them are read again and again, and
 * later another hundred. */
START_TEST(it_keeps_what_is_asked_for_in_bounded_memory)
{
    enum { ALL = 100000, HOT = 100 };
    uint64_t hits;
    uint64_t misses;
    uint64_t keys;
    char name[32];

    for (int i = 0; i < ALL; i++) {
        (void)snprintf(name, sizeof name, "/bench/%010d", i);
        keep(name, i % 2 ? "v:1" : "v:2");
        if (i % 7 == 0) {
            record_cache_changing(record_cache, name, strlen(name));
            record_cache_changed(record_cache);
        }

        /* The frequently read keys are never evicted. The check skips those that have not been
         * added yet, and every seventh key, which the change above has removed. */
        int hot = (i < ALL / 2 ? 0 : ALL / 2) + i % HOT;
        (void)snprintf(name, sizeof name, "/bench/%010d", hot);
        if (i % (ALL / 2) >= HOT && hot % 7)
            ck_assert_str_eq(cached_location(name), hot % 2 ? "v:1" : "v:2");
    }

    record_cache_counters(record_cache, &hits, &misses, &keys);
    ck_assert_uint_gt(keys, 10000);
    ck_assert_uint_lt(keys, CACHE_BYTES / 48);
}
END_TEST

/* One ticket serves for many keys, as it does when a master fills the cache at its start. */
START_TEST(one_ticket_caches_only_unchanged_keys)
{
    struct record_cache_ticket ticket;
    struct record_view view = view_of("v:1");

    record_cache_changing(record_cache, "/before", 7);
    record_cache_changed(record_cache);
    const struct record_cache_ticket of_all = {.time = record_cache_now(record_cache), .memo = 5};
    record_cache_changing(record_cache, "/changed", 8);
    record_cache_changed(record_cache);
    record_cache_changing(record_cache, "/changing", 9);

    keep_with("/before", "v:1", &of_all);
    keep_with("/changed", "v:1", &of_all);
    keep_with("/changing", "v:1", &of_all);
    record_cache_changed(record_cache);
    keep_with("/changing", "v:1", &of_all);

    /* Only the key that has not changed since the ticket is cached. */
    ck_assert_str_eq(cached_location("/changed"), "");
    ck_assert_str_eq(cached_location("/changing"), "");
    struct key key = key_of("/before");
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 5);
}
END_TEST

/* Keys of any length are added, read, changed and removed. Whatever the cache returns must be
 * right. */
START_TEST(entries_of_any_length_share_the_memory)
{
    enum { NAMES = 20000, STEPS = 400000 };
    static uint32_t versions[NAMES];
    uint64_t random = 1;
    unsigned found = 0;
    memset(versions, 0, sizeof versions);

    for (unsigned i = 0; i < STEPS; i++) {
        random = random * 6364136223846793005 + 1442695040888963407;
        unsigned n = (unsigned)(random >> 33) % NAMES;
        struct key key = {.len = 8 + n % 97 * (n % 11 == 0 ? 10 : 1)};
        struct record_view view;
        struct record_cache_ticket ticket;
        memset(key.bytes, 'k', key.len);
        (void)snprintf(key.bytes, 8, "/%06u", n);

        if (i % 5 == 0) {
            record_cache_changing(record_cache, key.bytes, key.len);
            versions[n]++;
            record_cache_changed(record_cache);
        } else if (record_cache_find(record_cache, &key, &view, &ticket)) {
            ck_assert_uint_eq(view.generation, versions[n]);
            found++;
        } else {
            view = view_of("v:1");
            view.generation = versions[n];
            record_cache_put(record_cache, &key, &view, &ticket);
        }
    }

    /* The cache had enough hits for the check to mean something. */
    ck_assert_uint_gt(found, STEPS / 5);
}
END_TEST

/* --- Concurrent readers and a writer --- */

enum { KEYS = 64, ROUNDS = 20000 };

/* A fake index, in which each key has a rising number. `now` is the stored number, `told` is the
 * last that the writer has acknowledged, and `seen` is the highest that a reader has got. */
static struct {
    _Atomic uint64_t now, told, seen;
} numbers[KEYS];
static _Atomic bool over;

static struct key number_key(size_t i)
{
    char name[32];
    (void)snprintf(name, sizeof name, "/number/%zu", i);
    return key_of(name);
}

/* Reads a key as a GET does. */
static uint64_t read_number(size_t i)
{
    struct key key = number_key(i);
    struct record_view view;
    struct record_cache_ticket ticket;
    if (record_cache_find(record_cache, &key, &view, &ticket))
        return view.generation;
    view = view_of("v:1");
    view.generation = atomic_load(&numbers[i].now);
    if (i % 4 == 0)
        (void)sched_yield(); /* Some reads of the index are slow. */
    record_cache_put(record_cache, &key, &view, &ticket);
    return view.generation;
}

/* Records the highest number that any reader has seen. */
static void note_seen(size_t i, uint64_t found)
{
    uint64_t seen = atomic_load(&numbers[i].seen);
    while (seen < found && !atomic_compare_exchange_weak(&numbers[i].seen, &seen, found))
        continue;
}

/* Counts the reads that return an older number than was known before they began. */
static void *read_numbers(void *arg)
{
    uint64_t *stale = arg;
    for (size_t i = 0; !atomic_load(&over); i = (i * 5 + 1) % KEYS) {
        uint64_t told = atomic_load(&numbers[i].told);
        uint64_t seen = atomic_load(&numbers[i].seen);
        uint64_t found = read_number(i);
        *stale += found < told || found < seen;
        note_seen(i, found);
    }
    return NULL;
}

START_TEST(no_concurrent_reader_gets_an_outdated_record)
{
    pthread_t readers[3];
    uint64_t stale[3] = {0};
    for (size_t i = 0; i < KEYS; i++)
        numbers[i].now = numbers[i].told = numbers[i].seen = 1;
    atomic_store(&over, false);

    for (size_t i = 0; i < 3; i++)
        ck_assert_int_eq(pthread_create(&readers[i], NULL, read_numbers, &stale[i]), 0);

    for (size_t round = 0; round < ROUNDS; round++) {
        size_t first = round * 7 % KEYS; /* Several keys change together. */
        for (size_t i = first; i < first + 3; i++) {
            struct key key = number_key(i % KEYS);
            record_cache_changing(record_cache, key.bytes, key.len);
        }
        for (size_t i = first; i < first + 3; i++)
            atomic_fetch_add(&numbers[i % KEYS].now, 1);
        record_cache_changed(record_cache);
        for (size_t i = first; i < first + 3; i++)
            atomic_fetch_add(&numbers[i % KEYS].told, 1);
    }

    /* No reader has seen an outdated number, and the cache ends up current. */
    atomic_store(&over, true);
    for (size_t i = 0; i < 3; i++) {
        ck_assert_int_eq(pthread_join(readers[i], NULL), 0);
        ck_assert_uint_eq(stale[i], 0);
    }
    for (size_t i = 0; i < KEYS; i++)
        ck_assert_uint_eq(read_number(i), atomic_load(&numbers[i].now));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {all_of_a_record_is_kept,
                                  the_largest_record_is_kept,
                                  a_memo_is_added_only_to_the_record_that_was_read,
                                  a_key_is_not_cached_while_it_changes,
                                  a_read_from_before_a_change_is_not_cached,
                                  a_clear_removes_every_record,
                                  it_keeps_what_is_asked_for_in_bounded_memory,
                                  one_ticket_caches_only_unchanged_keys,
                                  entries_of_any_length_share_the_memory,
                                  no_concurrent_reader_gets_an_outdated_record,
                                  NULL};
    Suite *suite = suite_create("master_record_cache");
    tcase_add_checked_fixture(suite_case(suite, "record_cache", tests), setup, teardown);
    return suite_run(suite);
}
