/*
 * Tests the cache of recently verified objects. The cache remembers which files were recently
 * compared with their MD5, so that a read need not verify them again. It identifies a file by its
 * device, inode, ctime and size.
 *
 * The fixture provides an empty `cache`.
 */
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/loop.h"
#include "tests/unit/rows.h"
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

enum { INODE = 5, FILE_SIZE = 1000 };

/* Returns the status of a file. Only its inode differs from call to call. */
static struct stat stat_of(ino_t inode)
{
    return (struct stat){.st_dev = 7,
                         .st_ino = inode,
                         .st_ctim = {.tv_sec = 1700000000, .tv_nsec = 123456789},
                         .st_size = FILE_SIZE};
}

static struct verified_file file_of(ino_t inode)
{
    const struct stat info = stat_of(inode);
    return store_identify_file(&info);
}

/* Adds the file at the current time, without attributes. */
static void add_now(const struct verified_file *file)
{
    verified_cache_add(cache, file, NULL, loop_now_ms());
}

static bool is_cached(const struct verified_file *file)
{
    return verified_cache_has(cache, file, loop_now_ms());
}

TEST(a_file_is_cached_until_it_is_removed)
{
    struct verified_file file = file_of(INODE);
    ck_assert(!is_cached(&file));

    add_now(&file);
    ck_assert(is_cached(&file));

    verified_cache_remove(cache, &file);
    ck_assert(!is_cached(&file));

    verified_cache_remove(cache, &file); /* A second removal is harmless. */
}

static bool is_cached_with_status(const struct stat *info)
{
    const struct verified_file file = store_identify_file(info);
    return is_cached(&file);
}

TEST(a_file_that_differs_in_any_field_is_not_cached)
{
    struct verified_file file = file_of(INODE);
    add_now(&file);

    struct stat other_device = stat_of(INODE);
    other_device.st_dev++;
    ck_assert(!is_cached_with_status(&other_device));

    struct stat other_inode = stat_of(INODE);
    other_inode.st_ino++;
    ck_assert(!is_cached_with_status(&other_inode));

    struct stat a_nanosecond_later = stat_of(INODE);
    a_nanosecond_later.st_ctim.tv_nsec++;
    ck_assert(!is_cached_with_status(&a_nanosecond_later));

    struct stat a_second_later = stat_of(INODE);
    a_second_later.st_ctim.tv_sec++;
    ck_assert(!is_cached_with_status(&a_second_later));

    struct stat longer = stat_of(INODE);
    longer.st_size++;
    ck_assert(!is_cached_with_status(&longer));

    ck_assert(is_cached(&file));
}

/* A file has only one entry, for its newest state. */
TEST(new_state_replaces_the_old)
{
    struct verified_file before = file_of(INODE);
    struct stat changed = stat_of(INODE);
    changed.st_ctim = (struct timespec){.tv_sec = 1700000009};
    struct verified_file after = store_identify_file(&changed);

    add_now(&before);
    add_now(&after);

    ck_assert(!is_cached(&before));
    ck_assert(is_cached(&after));
}

TEST(an_entry_expires)
{
    struct verified_file file = file_of(INODE);
    const uint64_t added_ms = 1000;
    const uint64_t expiry_ms = added_ms + VERIFIED_CACHE_MS;
    verified_cache_add(cache, &file, NULL, added_ms);

    ck_assert(verified_cache_has(cache, &file, added_ms));
    ck_assert(verified_cache_has(cache, &file, expiry_ms - 1));
    ck_assert(!verified_cache_has(cache, &file, expiry_ms));

    /* An expired file can be added again. */
    verified_cache_add(cache, &file, NULL, expiry_ms);
    ck_assert(verified_cache_has(cache, &file, expiry_ms));
}

TEST(attributes_are_cached_with_their_file)
{
    struct verified_file file = file_of(INODE);
    struct store_object object = {.attributes = {.md5 = "0123456789abcdef0123456789abcdef",
                                                 .type = "application/octet-stream"},
                                  .headers = "Larder-Checksum: CRC64NVME AAAAAAAAAAA=\n"};
    /* A hit must overwrite these values. */
    struct store_object got = {
        .attributes = {.type = "before", .unlinked = true, .malformed = true}};

    /* Attributes alone do not make a file verified, and a verified file may lack them. */
    verified_cache_describe(cache, &file, &object);
    ck_assert(!is_cached(&file));
    add_now(&file);
    ck_assert(!verified_cache_attributes(cache, &file, &got));

    /* They can be added later. */
    verified_cache_describe(cache, &file, &object);
    ck_assert(verified_cache_attributes(cache, &file, &got));
    ck_assert_str_eq(got.attributes.md5, object.attributes.md5);
    ck_assert_str_eq(got.attributes.type, object.attributes.type);
    ck_assert_str_eq(got.headers, object.headers);
    ck_assert(got.attributes.has_size);
    ck_assert_uint_eq(got.attributes.size, FILE_SIZE);
    ck_assert(!got.attributes.unlinked);
    ck_assert(!got.attributes.malformed);

    /* They do not apply to the file once it has changed. */
    struct verified_file changed = file;
    changed.changed_ns++;
    ck_assert(!verified_cache_attributes(cache, &changed, &got));
    verified_cache_add(cache, &changed, &object, loop_now_ms());
    ck_assert(verified_cache_attributes(cache, &changed, &got));
}

TEST(a_file_with_long_attributes_is_cached_without_them)
{
    struct verified_file file = file_of(INODE);
    struct store_object object = {.attributes.type = "application/of-a-type-that-is-rather-long",
                                  .headers =
                                      "Cache-Control: public, max-age=31536000, immutable\n"};

    verified_cache_add(cache, &file, &object, loop_now_ms());

    ck_assert(is_cached(&file));
    struct store_object got;
    ck_assert(!verified_cache_attributes(cache, &file, &got));
}

TEST(malformed_attributes_are_not_cached)
{
    struct verified_file file = file_of(INODE);
    add_now(&file);
    struct store_object object = {.attributes.malformed = true};

    verified_cache_describe(cache, &file, &object);

    ck_assert(is_cached(&file));
    struct store_object got;
    ck_assert(!verified_cache_attributes(cache, &file, &got));
}

TEST(inode_0_is_never_cached)
{
    struct verified_file none = {.inode = 0};
    add_now(&none);
    ck_assert(!is_cached(&none));
}

enum {
    HALF_CAPACITY = VERIFIED_CACHE_ENTRIES / 2,
    FOUR_CAPACITIES = VERIFIED_CACHE_ENTRIES * 4,
    FIRST_UNUSED_INODE = VERIFIED_CACHE_ENTRIES * 5
};

/* The cache keeps most of a working set that fits, and the newest entries of a larger set. It never
 * reports a file that was not added. */
TEST(a_full_cache_keeps_the_newest_entries)
{
    /* The inode's number also serves as the time, so later entries are newer. */
    for (ino_t inode = 1; inode <= HALF_CAPACITY; inode++) {
        struct verified_file file = file_of(inode);
        verified_cache_add(cache, &file, NULL, inode);
    }
    unsigned kept = 0;
    for (ino_t inode = 1; inode <= HALF_CAPACITY; inode++) {
        struct verified_file file = file_of(inode);
        kept += verified_cache_has(cache, &file, inode);
    }
    ck_assert_uint_gt(kept, HALF_CAPACITY - HALF_CAPACITY / 10);

    /* A new entry is always kept, even if the cache is full. */
    unsigned found = 0;
    for (ino_t inode = 1; inode <= FOUR_CAPACITIES; inode++) {
        struct verified_file file = file_of(inode);
        verified_cache_add(cache, &file, NULL, inode);
        found += verified_cache_has(cache, &file, inode);
    }
    ck_assert_uint_eq(found, FOUR_CAPACITIES);

    /* No file that was never added is found. */
    unsigned false_hits = 0;
    for (ino_t inode = FIRST_UNUSED_INODE; inode < FIRST_UNUSED_INODE + HALF_CAPACITY; inode++) {
        struct verified_file file = file_of(inode);
        false_hits += verified_cache_has(cache, &file, /* now_ms */ 1);
    }
    ck_assert_uint_eq(false_hits, 0);
}

enum { THREADS = 4, FILES_PER_THREAD = 100 };

/* Each thread has its own files, in cache sets that all threads share. Returns NULL unless the
 * cache has reported a file that has changed or was removed. */
static void *add_and_check(void *arg)
{
    ino_t first = *(const ino_t *)arg;
    for (int round = 0; round < 200; round++) {
        for (ino_t inode = first; inode < first + FILES_PER_THREAD; inode++) {
            struct verified_file file = file_of(inode);
            struct verified_file changed = file;
            changed.changed_ns++;
            add_now(&file);
            if (is_cached(&changed))
                return arg;
            verified_cache_remove(cache, &file);
            if (is_cached(&file))
                return arg;
        }
    }
    return NULL;
}

TEST(threads_get_no_false_hits)
{
    pthread_t threads[THREADS];
    ino_t first[THREADS];
    for (unsigned i = 0; i < THREADS; i++) {
        first[i] = 1 + i * FILES_PER_THREAD;
        ck_assert_int_eq(pthread_create(&threads[i], NULL, add_and_check, &first[i]), 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        void *false_hit;
        ck_assert_int_eq(pthread_join(threads[i], &false_hit), 0);
        ck_assert_ptr_null(false_hit);
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
