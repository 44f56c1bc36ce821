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
#include "tests/unit/rows.h"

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
    record_cache_free(NULL); /* This must be harmless. */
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

static void offer_with_ticket(const char *name, const char *location,
                              const struct record_cache_ticket *ticket)
{
    struct key key = key_of(name);
    struct record_view view = view_of(location);
    record_cache_put(record_cache, &key, &view, ticket);
}

/* Caches a record as a reader does after a miss. The cache may refuse the record. */
static void offer_record(const char *name, const char *location)
{
    struct record_cache_ticket ticket = ticket_for(name);
    offer_with_ticket(name, location, &ticket);
}

static void begin_change(const char *name)
{
    record_cache_changing(record_cache, name, strlen(name));
}

/* Ends the changes of all keys. */
static void end_changes(void)
{
    record_cache_changed(record_cache);
}

TEST(all_of_a_record_is_kept)
{
    static const struct {
        const char *name;
        uint64_t memo;
        struct record_view view;
    } rows[] = {
        {.name = "/a",
         .memo = 1000,
         .view = {.state = KEY_LIVE, .locations = {"v:1/sv00"}, .location_count = 1}},
        {.name = "/a/longer/key",
         .memo = 1001,
         .view = {.state = KEY_LIVE,
                  .naming = NAMING_MKV,
                  .md5 = "00112233445566778899aabbccddeeff",
                  .locations = {"v:1", "v:2", "v:3/path/sv01"},
                  .location_count = 3}},
        {.name = "/12345678",
         .memo = 1002,
         .view = {.state = KEY_UNLINKED,
                  .generation = UINT64_MAX,
                  .locations = {"v:3"},
                  .location_count = 1}},
        {.name = "/1234567",
         .memo = 1003,
         .view = {.state = KEY_LIVE,
                  .generation = 17,
                  .md5 = "ffeeddccbbaa99887766554433221100",
                  .locations = {"v:2", "v:1"},
                  .location_count = 2}},
    };

    FOR_EACH (row, rows) {
        struct key key = key_of(row->name);
        struct record_cache_ticket ticket = ticket_for(row->name);
        ticket.memo = row->memo;
        record_cache_put(record_cache, &key, &row->view, &ticket);
    }

    FOR_EACH (row, rows) {
        struct key key = key_of(row->name);
        struct record_view view;
        struct record_cache_ticket ticket;
        ck_assert(record_cache_find(record_cache, &key, &view, &ticket));

        ck_assert(ticket.found);
        ck_assert_uint_eq(ticket.memo, row->memo);
        ck_assert_int_eq(view.state, row->view.state);
        ck_assert_int_eq(view.naming, row->view.naming);
        ck_assert_uint_eq(view.generation, row->view.generation);
        ck_assert_str_eq(view.md5, row->view.md5);
        ck_assert_uint_eq(view.location_count, row->view.location_count);
        for (size_t i = 0; i < view.location_count; i++)
            ck_assert_str_eq(view.locations[i], row->view.locations[i]);

        /* The cache also supplies the two directories in the path of the key's files. */
        unsigned char dirs[2];
        ck_assert_int_eq(name_dirs(&key, dirs), ST_OK);
        ck_assert(view.has_dirs);
        ck_assert_mem_eq(view.dirs, dirs, sizeof dirs);
    }

    ck_assert_str_eq(cached_location("/b"), "");
}

TEST(the_largest_record_is_kept)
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
        char digits[16];
        int len = snprintf(digits, sizeof digits, "%07u", i);
        memcpy(key.bytes + 1, digits, (size_t)len); /* This makes each key different. */

        ck_assert(!record_cache_find(record_cache, &key, &view, &ticket));
        record_cache_put(record_cache, &key, &view, &ticket);
        ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
        ck_assert_uint_eq(view.location_count, RECORD_REPLICAS_MAX);
        ck_assert_str_eq(view.locations[RECORD_REPLICAS_MAX - 1], "v:63");
    }
}

TEST(a_memo_is_added_only_to_the_record_that_was_read)
{
    struct key key = key_of("/a");
    struct record_view view;
    struct record_cache_ticket ticket;

    offer_record("/a", "v:1");
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 0);

    /* A memo can be added to a cached record. */
    ticket.memo = 7;
    record_cache_put(record_cache, &key, &view, &ticket);
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 7);

    /* The memo of an older version is not applied to the new version. */
    begin_change("/a");
    end_changes();
    offer_record("/a", "v:2");
    ticket.memo = 8;
    record_cache_put(record_cache, &key, &view, &ticket);
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 0);
    ck_assert_str_eq(view.locations[0], "v:2");
}

TEST(a_key_is_not_cached_while_it_changes)
{
    offer_record("/a", "v:1");
    offer_record("/b", "v:1");

    /* The start of the change removes only its own key. */
    begin_change("/a");
    ck_assert_str_eq(cached_location("/a"), "");
    ck_assert_str_eq(cached_location("/b"), "v:1");

    /* The index may still return the old record, which the cache refuses. */
    offer_record("/a", "v:1");
    ck_assert_str_eq(cached_location("/a"), "");
    end_changes();
    ck_assert_str_eq(cached_location("/a"), "");

    offer_record("/a", "v:2");
    ck_assert_str_eq(cached_location("/a"), "v:2");
}

TEST(a_read_from_before_a_change_is_not_cached)
{
    struct record_cache_ticket before = ticket_for("/a");
    begin_change("/a");
    struct record_cache_ticket during = ticket_for("/a");

    /* A read from before the change is not cached while the change is in progress. */
    offer_with_ticket("/a", "v:1", &before);
    ck_assert_str_eq(cached_location("/a"), "");

    /* After the change, no read from before its end is cached. */
    end_changes();
    offer_with_ticket("/a", "v:1", &before);
    ck_assert_str_eq(cached_location("/a"), "");
    offer_with_ticket("/a", "v:1", &during);
    ck_assert_str_eq(cached_location("/a"), "");

    offer_record("/a", "v:2");
    offer_with_ticket("/a", "v:1", &before); /* It does not replace a newer record either. */
    ck_assert_str_eq(cached_location("/a"), "v:2");
}

TEST(a_clear_removes_every_record)
{
    enum { FILLED = 1000 };
    char name[32];
    struct record_cache_ticket before = ticket_for("/b");
    for (int i = 0; i < FILLED; i++) {
        (void)snprintf(name, sizeof name, "/key/%d", i);
        offer_record(name, "v:1");
    }

    /* A clear removes every record, and refuses earlier reads. */
    record_cache_clear(record_cache);
    offer_with_ticket("/b", "v:1", &before);
    ck_assert_str_eq(cached_location("/b"), "");
    for (int i = 0; i < FILLED; i++) {
        (void)snprintf(name, sizeof name, "/key/%d", i);
        ck_assert_str_eq(cached_location(name), "");
    }

    /* The 1,000 keys and "/b" have each missed twice: before the clear, and after it. */
    const uint64_t names = FILLED + 1;
    uint64_t hits, misses, keys;
    record_cache_counters(record_cache, &hits, &misses, &keys);
    ck_assert_uint_eq(hits, 0);
    ck_assert_uint_eq(misses, 2 * names);
    ck_assert_uint_eq(keys, 0);

    /* The cache still works. */
    offer_record("/b", "v:2");
    ck_assert_str_eq(cached_location("/b"), "v:2");
}

/* The cache holds a third of these 100,000 keys. They are added in two halves, and the first
 * hundred keys of the current half are read again and again. */
TEST(frequently_read_keys_stay_cached_while_others_are_evicted)
{
    enum { ALL = 100000, HALF = ALL / 2, HOT = 100, CHANGED_EVERY = 7 };
    static const char *const locations[] = {"v:2", "v:1"}; /* The keys alternate between these. */

    for (int i = 0; i < ALL; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "/bench/%010d", i);
        offer_record(name, locations[i % 2]);
        if (i % CHANGED_EVERY == 0) { /* This removes the key again. */
            begin_change(name);
            end_changes();
        }

        int first_of_half = i / HALF * HALF;
        int hot = first_of_half + i % HOT;
        bool hot_keys_were_added = i >= first_of_half + HOT;
        bool was_removed = hot % CHANGED_EVERY == 0;
        if (hot_keys_were_added && !was_removed) {
            (void)snprintf(name, sizeof name, "/bench/%010d", hot);
            ck_assert_str_eq(cached_location(name), locations[hot % 2]);
        }
    }

    /* The cache is well filled, but has no more keys than fit into its memory. */
    const uint64_t least_bytes_per_key = 48;
    uint64_t hits, misses, keys;
    record_cache_counters(record_cache, &hits, &misses, &keys);
    ck_assert_uint_gt(keys, 10000);
    ck_assert_uint_lt(keys, CACHE_BYTES / least_bytes_per_key);
}

/* One ticket serves for many keys, as it does when a master fills the cache at its start. */
TEST(one_ticket_caches_only_unchanged_keys)
{
    struct record_cache_ticket ticket;
    struct record_view view = view_of("v:1");

    begin_change("/before");
    end_changes();
    const struct record_cache_ticket shared_ticket = {.time = record_cache_now(record_cache),
                                                      .memo = 5};
    begin_change("/changed");
    end_changes();
    begin_change("/changing");

    offer_with_ticket("/before", "v:1", &shared_ticket);
    offer_with_ticket("/changed", "v:1", &shared_ticket);
    offer_with_ticket("/changing", "v:1", &shared_ticket);
    end_changes();
    offer_with_ticket("/changing", "v:1", &shared_ticket);

    /* Only the key that has not changed since the ticket is cached. */
    ck_assert_str_eq(cached_location("/changed"), "");
    ck_assert_str_eq(cached_location("/changing"), "");
    struct key key = key_of("/before");
    ck_assert(record_cache_find(record_cache, &key, &view, &ticket));
    ck_assert_uint_eq(ticket.memo, 5);
}

/* Returns a key of 8 to 104 bytes. Every eleventh key is up to ten times as long. */
static struct key key_of_varying_length(unsigned number)
{
    size_t padding = number % 97;
    if (number % 11 == 0)
        padding *= 10;
    struct key key = {.len = 8 + padding};
    memset(key.bytes, 'k', key.len);
    (void)snprintf(key.bytes, 8, "/%06u", number % 1000000);
    return key;
}

/* Random keys are read, and every fifth step changes one. The cache must never return an old
 * generation. */
TEST(entries_of_any_length_share_the_memory)
{
    enum { NAMES = 20000, STEPS = 400000 };
    static uint32_t versions[NAMES];
    memset(versions, 0, sizeof versions);
    uint64_t random = 1;
    unsigned found = 0;

    for (unsigned i = 0; i < STEPS; i++) {
        random = random * 6364136223846793005 + 1442695040888963407; /* Knuth's generator. */
        unsigned number = (unsigned)(random >> 33) % NAMES;
        struct key key = key_of_varying_length(number);
        struct record_view view;
        struct record_cache_ticket ticket;

        if (i % 5 == 0) {
            record_cache_changing(record_cache, key.bytes, key.len);
            versions[number]++;
            end_changes();
        } else if (record_cache_find(record_cache, &key, &view, &ticket)) {
            ck_assert_uint_eq(view.generation, versions[number]);
            found++;
        } else {
            view = view_of("v:1");
            view.generation = versions[number];
            record_cache_put(record_cache, &key, &view, &ticket);
        }
    }

    /* The cache had enough hits for the check to mean something. */
    ck_assert_uint_gt(found, STEPS / 5);
}

/* --- Concurrent readers and a writer --- */

enum { KEYS = 64, ROUNDS = 20000 };

/* A fake index, in which each key has a rising number. `stored` is that number, `acknowledged` is
 * the last that the writer has acknowledged, and `seen` is the highest that a reader has got. */
static struct {
    _Atomic uint64_t stored, acknowledged, seen;
} numbers[KEYS];
static _Atomic bool writer_is_done;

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
    view.generation = atomic_load(&numbers[i].stored);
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
    /* The loop visits all keys in a scattered order. */
    for (size_t i = 0; !atomic_load(&writer_is_done); i = (i * 5 + 1) % KEYS) {
        uint64_t acknowledged = atomic_load(&numbers[i].acknowledged);
        uint64_t seen = atomic_load(&numbers[i].seen);
        uint64_t found = read_number(i);
        if (found < acknowledged || found < seen)
            (*stale)++;
        note_seen(i, found);
    }
    return NULL;
}

TEST(no_concurrent_reader_gets_an_outdated_record)
{
    enum { READERS = 3, KEYS_PER_CHANGE = 3 };
    for (size_t i = 0; i < KEYS; i++) {
        numbers[i].stored = 1;
        numbers[i].acknowledged = 1;
        numbers[i].seen = 1;
    }
    atomic_store(&writer_is_done, false);

    pthread_t readers[READERS];
    uint64_t stale[READERS] = {};
    for (size_t i = 0; i < READERS; i++)
        ck_assert_int_eq(pthread_create(&readers[i], NULL, read_numbers, &stale[i]), 0);

    /* The writer announces a change of several keys, stores them, and then acknowledges them. */
    for (size_t round = 0; round < ROUNDS; round++) {
        size_t first = round * 7 % KEYS;
        size_t end = first + KEYS_PER_CHANGE;
        for (size_t i = first; i < end; i++) {
            struct key key = number_key(i % KEYS);
            record_cache_changing(record_cache, key.bytes, key.len);
        }
        for (size_t i = first; i < end; i++)
            atomic_fetch_add(&numbers[i % KEYS].stored, 1);
        record_cache_changed(record_cache);
        for (size_t i = first; i < end; i++)
            atomic_fetch_add(&numbers[i % KEYS].acknowledged, 1);
    }

    /* No reader has seen an outdated number, and the cache ends up current. */
    atomic_store(&writer_is_done, true);
    for (size_t i = 0; i < READERS; i++) {
        ck_assert_int_eq(pthread_join(readers[i], NULL), 0);
        ck_assert_uint_eq(stale[i], 0);
    }
    for (size_t i = 0; i < KEYS; i++)
        ck_assert_uint_eq(read_number(i), atomic_load(&numbers[i].stored));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
