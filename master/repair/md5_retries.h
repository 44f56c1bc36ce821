/*
 * Remembers the keys whose pending MD5 could not be completed (late_md5.h), and decides when the
 * janitor tries them again.
 *
 * The janitor always offers keys in the same order, and runs only a few jobs at a time. A fixed
 * delay for each key would therefore let the first failing keys take every turn. Instead, retries
 * are made in cycles. A cycle tries each failed key once, and the next one begins only after no
 * retry has been waiting for MD5_RETRY_MS.
 *
 * The functions are not thread-safe. Times are from loop_now_ms().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct key;
struct md5_failure;

enum {
    MD5_RETRY_MS = 5000,
    /* At this many keys, all are forgotten. That also drops those that have been deleted. */
    MD5_FAILURES_MAX = 256 * 1024
};

/* Before the first use, set `seed` to hash_seed() and zero the other members. */
struct md5_retries {
    uint64_t seed;
    struct md5_failure *failures; /* Sorted by the hash of the key. */
    size_t count, capacity;
    uint64_t cycle_ms;   /* When the current cycle began. */
    uint64_t waiting_ms; /* When a retry last ended or was found to be due. */
};

void md5_retries_free(struct md5_retries *retries);

/* Records that the computation for the key has failed. */
void md5_retries_add(struct md5_retries *retries, const struct key *key, uint64_t now);
void md5_retries_forget(struct md5_retries *retries, const struct key *key);

/* Returns the time of the key's last failure, or 0. */
[[nodiscard]] uint64_t md5_retries_failed_ms(const struct md5_retries *retries,
                                             const struct key *key);
/* Returns true if the key has not failed, or if its retry is due. May begin a cycle. */
[[nodiscard]] bool md5_retries_may_start(struct md5_retries *retries, const struct key *key,
                                         uint64_t now);
