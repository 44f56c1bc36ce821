/*
 * Work that keeps failing waits for a change, and the waiting keys take turns as probes.
 *
 * The master offers every key that needs a repair once per *round*, here every second. After
 * ATTEMPTS_MAX failures, a key *waits* until its *fingerprint* changes, which is a hash of all that
 * the result depends on. Meanwhile one waiting key at a time is tried as a *probe*, with a pause
 * that doubles from a second to a minute. ATTEMPT_BLOCKED and ATTEMPT_ERROR have separate probes.
 */
#include <stdio.h>

#include "common/format/objects/key.h"
#include "master/repair/attempts.h"
#include "tests/unit/suite.h"

enum { KEYS = 1000, ROUND_MS = 1000, MINUTE = 60 /* in rounds */ };

static struct attempts *attempts;
static uint64_t now, fingerprint;
static enum attempt_result results[KEYS];
static unsigned tries[KEYS];

static struct key key_numbered(unsigned number)
{
    struct key key;
    key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, "/%u", number);
    return key;
}

/* Offers the first `keys` in each round, and returns the number of attempts. */
static unsigned run_rounds(unsigned rounds, unsigned keys)
{
    unsigned count = 0;
    for (; rounds--; now += ROUND_MS) {
        attempts_begin_round(attempts, now);
        for (unsigned i = 0; i < keys; i++) {
            const struct key key = key_numbered(i);
            struct attempt attempt;
            if (!attempts_begin(attempts, &key, ATTEMPT_REPAIR, fingerprint, &attempt))
                continue;
            attempts_end(attempts, &attempt, results[i], now);
            tries[i]++;
            count++;
        }
        attempts_end_round(attempts);
    }
    return count;
}

/* Lets all keys fail until they wait, and until the pause between probes has reached a minute. The
 * last key fails with an error, and the others are blocked. */
static void make_all_keys_wait(void)
{
    attempts = attempts_new();
    for (unsigned i = 0; i < KEYS; i++) {
        results[i] = ATTEMPT_BLOCKED;
        tries[i] = 0;
    }
    results[KEYS - 1] = ATTEMPT_ERROR;
    ck_assert_uint_eq(run_rounds(ATTEMPTS_MAX, KEYS), (size_t)ATTEMPTS_MAX * KEYS);

    /* Each kind of failure gets six probes, after 1 + 2 + 4 + 8 + 16 + 32 = 63 seconds. */
    ck_assert_uint_eq(run_rounds(63, KEYS), 12);
}

START_TEST(each_kind_of_failure_gets_one_probe_a_minute)
{
    make_all_keys_wait();
    ck_assert_uint_eq(run_rounds(3 * MINUTE, KEYS), 6);

    /* The 6 + 3 probes of the blocked keys have gone to the first nine of them. */
    for (unsigned i = 0; i < KEYS - 1; i++)
        ck_assert_uint_eq(tries[i], ATTEMPTS_MAX + (i < 9));
    attempts_free(attempts);
}
END_TEST

START_TEST(a_successful_probe_ends_all_waits)
{
    make_all_keys_wait();
    results[KEYS - 1] = ATTEMPT_PROGRESS;
    run_rounds(MINUTE + 1, KEYS);
    ck_assert_uint_gt(tries[KEYS / 2], ATTEMPTS_MAX);
    attempts_free(attempts);
}
END_TEST

START_TEST(a_change_ends_the_wait)
{
    /* The number of keys that are tried after each of the changes below. */
    static const unsigned expected[] = {0, 1, KEYS, KEYS, KEYS - 10};
    const struct key key = key_numbered(7);
    make_all_keys_wait();

    /* Change nothing, retry one key, change the retry fingerprint, clear all, or remove keys. */
    if (_i == 1)
        attempts_retry(attempts, &key);
    else if (_i == 2)
        fingerprint++;
    else if (_i == 3)
        attempts_clear(attempts);
    else if (_i == 4)
        run_rounds(1, 10); /* The other keys have left the queue. */

    ck_assert_uint_eq(run_rounds(1, KEYS), expected[_i]);
    attempts_free(attempts);
}
END_TEST

/* Runs rounds in which one key finds its files corrupt, and returns how often it reads them. Like a
 * real repair, it skips the read if the attempt still has the `corrupt_files` that it has set. */
static unsigned count_reads(unsigned rounds)
{
    const struct key key = key_numbered(0);
    unsigned reads = 0;
    for (; rounds--; now += ROUND_MS) {
        struct attempt attempt;
        attempts_begin_round(attempts, now);
        if (attempts_begin(attempts, &key, ATTEMPT_REPAIR, fingerprint, &attempt)) {
            reads += !attempt.corrupt_files;
            attempt.corrupt_files = 1;
            attempts_end(attempts, &attempt, ATTEMPT_BLOCKED, now);
        }
        attempts_end_round(attempts);
    }
    return reads;
}

START_TEST(corrupt_files_are_read_only_once)
{
    attempts = attempts_new();
    ck_assert_uint_eq(count_reads(ATTEMPTS_MAX), 1);
    ck_assert_uint_eq(count_reads(MINUTE), 0);
    ck_assert_uint_eq(count_reads(24 * 60 * MINUTE), 0);
    attempts_free(attempts);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_kind_of_failure_gets_one_probe_a_minute,
                                  a_successful_probe_ends_all_waits,
                                  corrupt_files_are_read_only_once, NULL};
    Suite *suite = suite_create("master_attempts");
    tcase_add_loop_test(suite_case(suite, "attempts", tests), a_change_ends_the_wait, 0, 5);
    return suite_run(suite);
}
