/*
 * Every key with a pending MD5 gets its turn, however many others keep failing.
 *
 * An object's MD5 is *pending* if it has not been computed so far. The *janitor*, the master's
 * background job, does that, and retries a key at the earliest MD5_RETRY_MS after a failure.
 * md5_retries_add() records such a failure.
 */
#include <stdio.h>

#include "common/format/objects/key.h"
#include "master/repair/md5_retries.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { KEYS = 300, NO_KEY = KEYS, START_MS = 100000 };

static struct key key_numbered(unsigned number)
{
    struct key key;
    key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, "/key%u", number);
    return key;
}

TEST(a_failure_delays_only_its_key)
{
    struct md5_retries retries = {};

    /* The keys fail one after another, a millisecond apart. */
    for (unsigned i = 0; i < KEYS; i++) {
        const struct key key = key_numbered(i);
        ck_assert(md5_retries_may_start(&retries, &key, START_MS + i));
        md5_retries_add(&retries, &key, START_MS + i);
    }

    /* Forget every other key. A second call does no harm. */
    for (unsigned i = 0; i < KEYS; i += 2) {
        const struct key key = key_numbered(i);
        md5_retries_forget(&retries, &key);
        md5_retries_forget(&retries, &key);
    }

    /* Only the remaining keys wait, and only for the retry interval. */
    for (unsigned i = 0; i < KEYS; i++) {
        const struct key key = key_numbered(i);
        const uint64_t failed_ms = START_MS + i;
        const uint64_t retry_ms = failed_ms + MD5_RETRY_MS;
        bool is_forgotten = i % 2 == 0;
        if (is_forgotten) {
            ck_assert_uint_eq(md5_retries_failed_ms(&retries, &key), 0);
            ck_assert(md5_retries_may_start(&retries, &key, retry_ms - 1));
        } else {
            ck_assert_uint_eq(md5_retries_failed_ms(&retries, &key), failed_ms);
            ck_assert(!md5_retries_may_start(&retries, &key, retry_ms - 1));
        }
        ck_assert(md5_retries_may_start(&retries, &key, retry_ms));
    }

    md5_retries_free(&retries);
}

/* Offers the keys in order, as the janitor does, and returns the first that may start, or NO_KEY.
 */
static unsigned offer_all(struct md5_retries *retries, uint64_t now)
{
    unsigned first = NO_KEY;
    for (unsigned i = 0; i < KEYS; i++) {
        const struct key key = key_numbered(i);
        if (md5_retries_may_start(retries, &key, now) && first == NO_KEY)
            first = i;
    }
    return first;
}

static const unsigned job_ms[] = {10, 1000, 30000};

/* One job runs at a time, and every job fails, after one of the times above. */
LOOP_TEST(every_key_is_retried, ROW_COUNT(job_ms))
{
    struct md5_retries retries = {};
    unsigned tries[KEYS] = {};
    uint64_t now = START_MS;

    for (unsigned i = 0; i < KEYS; i++) {
        const struct key key = key_numbered(i);
        md5_retries_add(&retries, &key, now);
    }

    /* Run until the last key has had two tries. The limit on steps only prevents a hang. */
    for (unsigned step = 0; step < 5 * KEYS && tries[KEYS - 1] < 2; step++) {
        unsigned chosen = offer_all(&retries, now);
        if (chosen == NO_KEY) {
            now += 500; /* The janitor comes back half a second later. */
            continue;
        }
        now += job_ms[_i];
        const struct key key = key_numbered(chosen);
        md5_retries_add(&retries, &key, now);
        tries[chosen]++;
    }

    /* No key gets a third try before every key has had its second. */
    for (unsigned i = 0; i < KEYS; i++)
        ck_assert_uint_eq(tries[i], 2);
    md5_retries_free(&retries);
}

int main(void)
{
    return run_tests();
}
