/*
 * Tests the key filter. It never rules out a key that exists, and rules out most keys that do not.
 *
 * It is a Bloom filter, which takes effect once key_filter_complete() says that all existing keys
 * have been added. is_ruled_out() returns true if the filter rules a key out.
 */
#include "master/index/cache/key_filter.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "tests/unit/suite.h"

enum { KEYS = 100000, BYTES = 128 * 1024 }; /* This is ten bits per key. */

static struct key_filter *key_filter;

static void setup(void)
{
    key_filter = key_filter_new(BYTES);
    ck_assert_ptr_nonnull(key_filter);
}

static void teardown(void)
{
    key_filter_free(key_filter);
    key_filter_free(NULL); /* This must be harmless. */
}

static void add(const char *key)
{
    key_filter_add(key_filter, key, strlen(key));
}

static bool is_ruled_out(const char *key)
{
    return key_filter_lacks(key_filter, key, strlen(key));
}

TEST(missing_keys_are_ruled_out_only_after_the_filter_is_complete)
{
    add("/a");
    ck_assert(!is_ruled_out("/a"));
    ck_assert(!is_ruled_out("/b"));

    key_filter_complete(key_filter);
    ck_assert(!is_ruled_out("/a"));
    ck_assert(is_ruled_out("/b"));
    ck_assert(is_ruled_out("/a/"));

    /* A complete filter still accepts new keys. */
    add("/b");
    ck_assert(!is_ruled_out("/b"));
}

TEST(a_disabled_filter_stays_disabled)
{
    key_filter_complete(key_filter);
    ck_assert(is_ruled_out("/a"));
    key_filter_disable(key_filter);
    ck_assert(!is_ruled_out("/a"));
    key_filter_complete(key_filter); /* A thread was still reading the old index. */
    ck_assert(!is_ruled_out("/a"));
}

static void add_every_second_key(int first)
{
    for (int i = first; i < KEYS; i += 2) {
        char key[32];
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        add(key);
    }
}

static void *add_even_keys(void *)
{
    add_every_second_key(0);
    return NULL;
}

static void add_odd_keys(void)
{
    add_every_second_key(1);
}

static void assert_no_added_key_is_ruled_out(int added)
{
    for (int i = 0; i < added; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        ck_assert_msg(!is_ruled_out(key), "%s is lost", key);
    }
}

/* Asks for keys that were never added, and returns how many of them pass the filter. */
static unsigned count_false_positives(int queries)
{
    unsigned count = 0;
    for (int i = 0; i < queries; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "/other/%06d", i);
        if (!is_ruled_out(key))
            count++;
    }
    return count;
}

/* With ten bits per key, about 1% of the missing keys should pass the filter. */
TEST(false_positives_are_rare)
{
    /* Two threads add the keys at the same time. */
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, add_even_keys, NULL), 0);
    add_odd_keys();
    (void)pthread_join(thread, NULL);
    key_filter_complete(key_filter);

    assert_no_added_key_is_ruled_out(KEYS);
    unsigned false_positives = count_false_positives(KEYS);
    ck_assert_uint_gt(false_positives, 0); /* A real filter has some false positives. */
    ck_assert_uint_lt(false_positives, KEYS / 50);
}

/* The filter is not told how many keys to expect, and stays useful with half of the usual bits. */
TEST(the_filter_works_beyond_its_nominal_size)
{
    enum { ADDED = 2 * KEYS };
    key_filter_complete(key_filter);
    for (int i = 0; i < ADDED; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        add(key);
    }

    assert_no_added_key_is_ruled_out(ADDED);
    ck_assert_uint_lt(count_false_positives(ADDED), ADDED / 3);
    ck_assert(!key_filter_is_disabled(key_filter));
}

TEST(a_full_filter_disables_itself)
{
    key_filter_free(key_filter);
    key_filter = key_filter_new(1); /* This gives the smallest size, which is one block. */
    ck_assert_ptr_nonnull(key_filter);
    key_filter_complete(key_filter);
    ck_assert(is_ruled_out("/key/000001"));

    add_every_second_key(0);

    /* Neither of these keys was added. */
    ck_assert(!is_ruled_out("/key/000001"));
    ck_assert(!is_ruled_out("/other"));
    ck_assert(key_filter_is_disabled(key_filter));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
