/*
 * Remembers the janitor's failed attempts, so that work that cannot succeed waits for a change.
 *
 * An *attempt* is a purge or a repair of one key that sends requests. Its *retry fingerprint* is a
 * hash of the parts of the record and of the volume table on which its result depends. After
 * ATTEMPTS_MAX failures with the same fingerprint, the work *waits* until one of these happens:
 *
 * - The fingerprint changes.
 * - Someone reports a bad file of the key, or an operator requests a repair or a scrub.
 * - A *probe* succeeds. Some causes end without a sign, such as a disk's errors or a broken route
 *   between two volumes. The waiting keys therefore take turns to be tried, one at a time, with a
 *   pause that grows to a minute. If such a probe succeeds, all keys are tried again.
 *
 * The table is in memory only, and holds about 1.5 million attempts. Any others never wait. All
 * functions are thread-safe. Times are from loop_now_ms().
 */
#pragma once

#include <stdint.h>

struct attempts;
struct key;

enum { ATTEMPTS_MAX = 3 };

enum attempt_kind { ATTEMPT_PURGE, ATTEMPT_REPAIR };

/* The two kinds of failure have separate probes, so that a key with a passing error does not queue
 * behind all the keys of an offline machine. */
enum attempt_result {
    ATTEMPT_BLOCKED, /* A file or a disk that the work needs is not available. */
    ATTEMPT_ERROR,   /* A request or a commit has failed. */
    ATTEMPT_PROGRESS
};

struct attempt {
    uint64_t id;
    uint32_t fingerprint;
    /* A hash of the files that a repair has read in vain, or 0. The caller maintains it. It
     * outlives a change of the fingerprint, but not an operator's request or a successful probe. */
    uint32_t corrupt_files;
    uint8_t successes; /* The low bits of the number of successful probes. */
    uint8_t failures;  /* The number of failures with this fingerprint, up to ATTEMPTS_MAX. */
    uint8_t result;    /* The last enum attempt_result. */
    bool is_probe;
    bool is_current; /* The current round has asked for this attempt. */
};

[[nodiscard]] struct attempts *attempts_new(void);
/* Accepts NULL. */
void attempts_free(struct attempts *attempts);

/* Fills in `attempt`, and returns false if the work must wait. Otherwise, call attempts_end() when
 * the work has ended. The caller holds the key's lock during both calls. */
[[nodiscard]] bool attempts_begin(struct attempts *attempts, const struct key *key,
                                  enum attempt_kind kind, uint64_t fingerprint,
                                  struct attempt *attempt);
void attempts_end(struct attempts *attempts, struct attempt *attempt, enum attempt_result result,
                  uint64_t now);

/* These enclose a round that offers all keys with work. Probes begin only during such a round. Its
 * end drops the keys that were not offered, so do not report the end of an incomplete round. */
void attempts_begin_round(struct attempts *attempts, uint64_t now);
void attempts_end_round(struct attempts *attempts);

/* Ends the wait of one key. The caller holds the key's lock. */
void attempts_retry(struct attempts *attempts, const struct key *key);
/* Forgets everything. No attempt may be in progress. */
void attempts_clear(struct attempts *attempts);
