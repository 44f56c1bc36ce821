/*
 * Tests the key filter. It never rules out a key that exists, and rules out most keys that do not.
 *
 * It is a Bloom filter, which takes effect once key_filter_complete() says that all existing keys
 * have been added. lacks() returns true if the filter rules a key out.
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
    key_filter_free(NULL);
}

static void add(const char *key)
{
    key_filter_add(key_filter, key, strlen(key));
}

static bool lacks(const char *key)
{
    return key_filter_lacks(key_filter, key, strlen(key));
}

START_TEST(nothing_is_ruled_out_before_the_filter_is_complete)
{
    add("/a");
    ck_assert(!lacks("/a"));
    ck_assert(!lacks("/b"));
    key_filter_complete(key_filter);
    ck_assert(!lacks("/a"));
    ck_assert(lacks("/b"));
    ck_assert(lacks("/a/"));
    add("/b");
    ck_assert(!lacks("/b"));
}
END_TEST

START_TEST(a_disabled_filter_stays_disabled)
{
    key_filter_complete(key_filter);
    ck_assert(lacks("/a"));
    key_filter_disable(key_filter);
    ck_assert(!lacks("/a"));
    key_filter_complete(key_filter); /* A thread was still reading the old index. */
    ck_assert(!lacks("/a"));
}
END_TEST

/* Each thread adds every second key. */
static void *add_many(void *arg)
{
    char key[32];
    for (int i = *(const int *)arg; i < KEYS; i += 2) {
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        add(key);
    }
    return NULL;
}

/* With ten bits per key, about 1% of the missing keys should pass the filter. */
START_TEST(false_positives_are_rare)
{
    static const int begins[] = {0, 1};
    pthread_t thread;
    char key[32];
    unsigned wrong = 0;

    /* Two threads add the keys at the same time. */
    ck_assert_int_eq(pthread_create(&thread, NULL, add_many, (void *)&begins[0]), 0);
    (void)add_many((void *)&begins[1]);
    (void)pthread_join(thread, NULL);
    key_filter_complete(key_filter);

    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        ck_assert_msg(!lacks(key), "%s is lost", key);
        (void)snprintf(key, sizeof key, "/other/%06d", i);
        wrong += !lacks(key);
    }

    ck_assert_uint_gt(wrong, 0); /* A real filter has some false positives. */
    ck_assert_uint_lt(wrong, KEYS / 50);
}
END_TEST

/* The filter is not told how many keys to expect, and stays useful with half of the usual bits. */
START_TEST(the_filter_works_beyond_its_nominal_size)
{
    char key[32];
    unsigned wrong = 0;
    key_filter_complete(key_filter);
    for (int i = 0; i < 2 * KEYS; i++) {
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        add(key);
    }

    for (int i = 0; i < 2 * KEYS; i++) {
        (void)snprintf(key, sizeof key, "/key/%06d", i);
        if (lacks(key))
            ck_abort_msg("%s is lost", key);
        (void)snprintf(key, sizeof key, "/other/%06d", i);
        wrong += !lacks(key);
    }

    ck_assert(!key_filter_is_disabled(key_filter));
    ck_assert_uint_lt(wrong, 2 * KEYS / 3);
}
END_TEST

/* This filter has the smallest size, which is one block. */
START_TEST(a_full_filter_disables_itself)
{
    key_filter_free(key_filter);
    key_filter = key_filter_new(1);
    ck_assert_ptr_nonnull(key_filter);
    key_filter_complete(key_filter);
    ck_assert(lacks("/key/000001"));
    (void)add_many((void *)&(const int){0});
    ck_assert(!lacks("/key/000001"));
    ck_assert(!lacks("/other"));
    ck_assert(key_filter_is_disabled(key_filter));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {nothing_is_ruled_out_before_the_filter_is_complete,
                                  a_disabled_filter_stays_disabled,
                                  false_positives_are_rare,
                                  the_filter_works_beyond_its_nominal_size,
                                  a_full_filter_disables_itself,
                                  NULL};
    Suite *suite = suite_create("master_key_filter");
    tcase_add_checked_fixture(suite_case(suite, "key_filter", tests), setup, teardown);
    return suite_run(suite);
}
