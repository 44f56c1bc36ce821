/* Tests the cache of recently verified objects, and the memory budget for responses. The cache
 * remembers which files were recently compared with their MD5, so that a read need not verify them
 * again. It identifies a file by its device, inode, ctime and size. */
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/attr.h"
#include "common/base/loop.h"
#include "tests/unit/suite.h"
#include "volume/objects/memory_budget.h"
#include "volume/objects/store.h"
#include "volume/objects/verified_cache.h"

static struct verified_cache *cache;

static void setup(void)
{
    cache = verified_cache_new();
    ck_assert_ptr_nonnull(cache);
}

static void teardown(void)
{
    verified_cache_free(cache);
}

static struct verified_file identify(dev_t device, ino_t inode, struct timespec changed, off_t size)
{
    const struct stat file = {
        .st_dev = device, .st_ino = inode, .st_ctim = changed, .st_size = size};
    return store_identify_file(&file);
}

static struct verified_file file_of(ino_t inode)
{
    return identify(7, inode, (struct timespec){1700000000, 123456789}, 1000);
}

START_TEST(test_a_file_is_cached_until_it_is_removed)
{
    struct verified_file file = file_of(5);
    ck_assert(!verified_cache_has(cache, &file, loop_now_ms()));
    verified_cache_add(cache, &file, NULL, loop_now_ms());
    ck_assert(verified_cache_has(cache, &file, loop_now_ms()));
    verified_cache_remove(cache, &file);
    ck_assert(!verified_cache_has(cache, &file, loop_now_ms()));
    verified_cache_remove(cache, &file); /* A second removal is harmless. */
}
END_TEST

/* Every field that distinguishes one file, or one state of a file, from another must match. */
START_TEST(test_every_field_counts)
{
    const struct timespec changed = {1700000000, 123456789};
    struct verified_file file = file_of(5);
    const struct verified_file others[] = {
        identify(8, 5, changed, 1000),
        identify(7, 6, changed, 1000),
        identify(7, 5, (struct timespec){1700000000, 123456790}, 1000),
        identify(7, 5, (struct timespec){1700000001, 123456789}, 1000),
        identify(7, 5, changed, 1001),
    };

    verified_cache_add(cache, &file, NULL, loop_now_ms());
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        ck_assert_msg(!verified_cache_has(cache, &others[i], loop_now_ms()), "%zu", i);
    ck_assert(verified_cache_has(cache, &file, loop_now_ms()));
}
END_TEST

/* A file has only one entry, for its newest state. */
START_TEST(test_new_state_replaces_the_old)
{
    struct verified_file before = file_of(5);
    struct verified_file after = identify(7, 5, (struct timespec){1700000009, 0}, 1000);
    verified_cache_add(cache, &before, NULL, loop_now_ms());
    verified_cache_add(cache, &after, NULL, loop_now_ms());
    ck_assert(!verified_cache_has(cache, &before, loop_now_ms()));
    ck_assert(verified_cache_has(cache, &after, loop_now_ms()));
}
END_TEST

START_TEST(test_an_entry_expires)
{
    struct verified_file file = file_of(5);
    verified_cache_add(cache, &file, NULL, 1000);
    ck_assert(verified_cache_has(cache, &file, 1000));
    ck_assert(verified_cache_has(cache, &file, 1000 + VERIFIED_CACHE_MS - 1));
    ck_assert(!verified_cache_has(cache, &file, 1000 + VERIFIED_CACHE_MS));
    verified_cache_add(cache, &file, NULL, 1000 + VERIFIED_CACHE_MS);
    ck_assert(verified_cache_has(cache, &file, 1000 + VERIFIED_CACHE_MS));
}
END_TEST

START_TEST(test_attributes_are_cached_with_their_file)
{
    struct verified_file file = file_of(5), changed = file_of(5);
    struct store_object is = {.attributes = {.md5 = "0123456789abcdef0123456789abcdef",
                                             .type = "application/octet-stream"},
                              .headers = "Larder-Checksum: CRC64NVME AAAAAAAAAAA=\n"};
    struct store_object got = {
        .attributes = {.type = "before", .unlinked = true, .malformed = true}};

    /* Attributes alone do not make a file verified, and a verified file may lack them. */
    verified_cache_describe(cache, &file, &is);
    ck_assert(!verified_cache_has(cache, &file, loop_now_ms()));
    verified_cache_add(cache, &file, NULL, loop_now_ms());
    ck_assert(!verified_cache_attributes(cache, &file, &got));

    /* They can be added later. */
    verified_cache_describe(cache, &file, &is);
    ck_assert(verified_cache_attributes(cache, &file, &got));
    ck_assert_str_eq(got.attributes.md5, is.attributes.md5);
    ck_assert_str_eq(got.attributes.type, is.attributes.type);
    ck_assert_str_eq(got.headers, is.headers);
    ck_assert(got.attributes.has_size && got.attributes.size == 1000 && got.attributes.has_headers);
    ck_assert(!got.attributes.unlinked && !got.attributes.malformed);

    /* They do not apply to the file once it has changed. */
    changed.changed_ns++;
    ck_assert(!verified_cache_attributes(cache, &changed, &got));
    verified_cache_add(cache, &changed, &is, loop_now_ms());
    ck_assert(verified_cache_attributes(cache, &changed, &got));
}
END_TEST

/* Attributes that are too long or invalid are not cached at all. */
START_TEST(test_attributes_that_are_not_kept)
{
    struct verified_file file = file_of(5);
    struct store_object got,
        longer = {.attributes.type = "application/of-a-type-that-is-rather-long",
                  .headers = "Cache-Control: public, max-age=31536000, immutable\n"};
    struct store_object broken = {.attributes.malformed = true};
    verified_cache_add(cache, &file, &longer, loop_now_ms());
    ck_assert(verified_cache_has(cache, &file, loop_now_ms()));
    ck_assert(!verified_cache_attributes(cache, &file, &got));
    verified_cache_describe(cache, &file, &broken);
    ck_assert(!verified_cache_attributes(cache, &file, &got));
}
END_TEST

START_TEST(test_inode_0_is_never_cached)
{
    struct verified_file none = {.inode = 0};
    verified_cache_add(cache, &none, NULL, loop_now_ms());
    ck_assert(!verified_cache_has(cache, &none, loop_now_ms()));
}
END_TEST

enum {
    FITS = VERIFIED_CACHE_ENTRIES / 2,
    MORE = VERIFIED_CACHE_ENTRIES * 4,
    NEVER = VERIFIED_CACHE_ENTRIES * 5
};

/* The cache keeps most of a working set that fits, and the newest entries of a larger set. It never
 * reports a file that was not added. */
START_TEST(test_a_full_cache_keeps_the_newest_entries)
{
    unsigned kept = 0;

    /* The inode's number also serves as the time, so later entries are newer. */
    for (ino_t inode = 1; inode <= FITS; inode++) {
        struct verified_file file = file_of(inode);
        verified_cache_add(cache, &file, NULL, inode);
    }
    for (ino_t inode = 1; inode <= FITS; inode++) {
        struct verified_file file = file_of(inode);
        kept += verified_cache_has(cache, &file, inode);
    }
    ck_assert_uint_gt(kept, FITS - FITS / 10);

    ino_t good = 0; /* One assertion per file would be slow. */
    for (ino_t inode = 1; inode <= MORE; inode++) {
        struct verified_file file = file_of(inode);
        verified_cache_add(cache, &file, NULL, inode);
        good += verified_cache_has(cache, &file, inode);
    }
    ck_assert_uint_eq(good, MORE);

    /* No file that was never added is found. */
    for (ino_t inode = NEVER; inode < NEVER + FITS; inode++) {
        struct verified_file file = file_of(inode);
        good -= verified_cache_has(cache, &file, 1);
    }
    ck_assert_uint_eq(good, MORE);
}
END_TEST

/* Each thread has its own files, in cache sets that all threads share. */
static void *add_and_check(void *arg)
{
    ino_t first = *(const ino_t *)arg;
    for (int round = 0; round < 200; round++) {
        for (ino_t inode = first; inode < first + 100; inode++) {
            struct verified_file file = file_of(inode), changed = file;
            changed.changed_ns++;
            verified_cache_add(cache, &file, NULL, loop_now_ms());
            if (verified_cache_has(cache, &changed, loop_now_ms()))
                return arg;
            verified_cache_remove(cache, &file);
            if (verified_cache_has(cache, &file, loop_now_ms()))
                return arg;
        }
    }
    return NULL;
}

START_TEST(test_threads_get_no_false_hits)
{
    pthread_t threads[4];
    ino_t first[4];
    for (unsigned i = 0; i < 4; i++) {
        first[i] = 1 + i * 100;
        ck_assert_int_eq(pthread_create(&threads[i], NULL, add_and_check, &first[i]), 0);
    }
    for (unsigned i = 0; i < 4; i++) {
        void *wrong;
        ck_assert_int_eq(pthread_join(threads[i], &wrong), 0);
        ck_assert_ptr_null(wrong);
    }
}
END_TEST

START_TEST(test_the_budget_refuses_more_than_is_left)
{
    struct memory_budget *budget = memory_budget_new(100);
    ck_assert_ptr_nonnull(budget);
    ck_assert(!memory_budget_take(budget, 101));
    ck_assert(memory_budget_take(budget, 60));
    ck_assert(!memory_budget_take(budget, 41));
    ck_assert(memory_budget_take(budget, 40));
    ck_assert(!memory_budget_take(budget, 1));
    memory_budget_release(budget, 60);
    ck_assert(memory_budget_take(budget, 60));
    memory_budget_free(budget);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {test_a_file_is_cached_until_it_is_removed,
                                  test_every_field_counts,
                                  test_new_state_replaces_the_old,
                                  test_an_entry_expires,
                                  test_attributes_are_cached_with_their_file,
                                  test_attributes_that_are_not_kept,
                                  test_inode_0_is_never_cached,
                                  test_a_full_cache_keeps_the_newest_entries,
                                  test_threads_get_no_false_hits,
                                  test_the_budget_refuses_more_than_is_left,
                                  NULL};
    Suite *suite = suite_create("volume trusted");
    tcase_add_checked_fixture(suite_case(suite, "table", tests), setup, teardown);
    return suite_run(suite);
}
