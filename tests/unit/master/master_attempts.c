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

/* Each kind of failure gets six probes before the pause has reached a minute. */
enum { KINDS_OF_FAILURE = 2, EARLY_PROBES = 6 };

static struct attempts *attempts;
static uint64_t now;                      /* The fake clock, in milliseconds. */
static uint64_t fingerprint;              /* All keys share it. */
static enum attempt_result results[KEYS]; /* How an attempt for each key ends. */
static unsigned tries[KEYS];              /* The number of attempts for each key so far. */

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
    for (unsigned round = 0; round < rounds; round++) {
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
        now += ROUND_MS;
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

    unsigned probes = run_rounds(1 + 2 + 4 + 8 + 16 + 32, KEYS);
    ck_assert_uint_eq(probes, (size_t)KINDS_OF_FAILURE * EARLY_PROBES);
}

TEST(each_kind_of_failure_gets_one_probe_a_minute)
{
    enum { MINUTES = 3 };
    make_all_keys_wait();

    unsigned probes = run_rounds(MINUTES * MINUTE, KEYS);

    ck_assert_uint_eq(probes, (size_t)KINDS_OF_FAILURE * MINUTES);
    /* The blocked keys take turns, so the first of them have had one probe each. */
    const unsigned probed_keys = EARLY_PROBES + MINUTES;
    for (unsigned i = 0; i < probed_keys; i++)
        ck_assert_uint_eq(tries[i], ATTEMPTS_MAX + 1);
    for (unsigned i = probed_keys; i < KEYS - 1; i++)
        ck_assert_uint_eq(tries[i], ATTEMPTS_MAX);
    attempts_free(attempts);
}

TEST(a_successful_probe_ends_all_waits)
{
    make_all_keys_wait();

    results[KEYS - 1] = ATTEMPT_PROGRESS;
    run_rounds(MINUTE + 1, KEYS);

    /* A key in the middle is tried again, although its turn as a probe is hours away. */
    ck_assert_uint_gt(tries[KEYS / 2], ATTEMPTS_MAX);
    attempts_free(attempts);
}

TEST(no_key_is_tried_between_probes_if_nothing_changes)
{
    make_all_keys_wait();

    ck_assert_uint_eq(run_rounds(1, KEYS), 0);
    attempts_free(attempts);
}

TEST(a_retry_ends_the_wait_of_one_key)
{
    make_all_keys_wait();

    const struct key key = key_numbered(7);
    attempts_retry(attempts, &key);

    ck_assert_uint_eq(run_rounds(1, KEYS), 1);
    attempts_free(attempts);
}

TEST(a_new_fingerprint_ends_the_wait)
{
    make_all_keys_wait();

    fingerprint++;

    ck_assert_uint_eq(run_rounds(1, KEYS), KEYS);
    attempts_free(attempts);
}

TEST(clearing_the_table_ends_all_waits)
{
    make_all_keys_wait();

    attempts_clear(attempts);

    ck_assert_uint_eq(run_rounds(1, KEYS), KEYS);
    attempts_free(attempts);
}

TEST(a_key_that_a_round_did_not_offer_no_longer_waits)
{
    enum { STILL_OFFERED = 10 };
    make_all_keys_wait();

    run_rounds(1, STILL_OFFERED);

    ck_assert_uint_eq(run_rounds(1, KEYS), KEYS - STILL_OFFERED);
    attempts_free(attempts);
}

/* Runs rounds in which one key finds its files corrupt, and returns how often it reads them. Like a
 * real repair, it skips the read if the attempt still has the `corrupt_files` that it has set. */
static unsigned count_reads(unsigned rounds)
{
    const struct key key = key_numbered(0);
    unsigned reads = 0;
    for (unsigned round = 0; round < rounds; round++) {
        struct attempt attempt;
        attempts_begin_round(attempts, now);
        if (attempts_begin(attempts, &key, ATTEMPT_REPAIR, fingerprint, &attempt)) {
            if (!attempt.corrupt_files)
                reads++;
            attempt.corrupt_files = 1;
            attempts_end(attempts, &attempt, ATTEMPT_BLOCKED, now);
        }
        attempts_end_round(attempts);
        now += ROUND_MS;
    }
    return reads;
}

TEST(corrupt_files_are_read_only_once)
{
    attempts = attempts_new();
    ck_assert_uint_eq(count_reads(ATTEMPTS_MAX), 1);

    /* The probes of the next minute, and of the next day, do not read the files again. */
    ck_assert_uint_eq(count_reads(MINUTE), 0);
    ck_assert_uint_eq(count_reads(24 * 60 * MINUTE), 0);
    attempts_free(attempts);
}

int main(void)
{
    return run_tests();
}
