/*
 * Finds out what an account can do in a bucket, by asking access_decide() about *samples*. A sample
 * is an invented key that matches one of the prefixes or resources which bear on the decision, and
 * as few of the others as possible. The ACLs of single objects do not count.
 *
 * These functions do no I/O, but can take long, so they belong on a thread of the pool.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/protocol/reports/access_report.h"

struct account;
struct bucket_settings;
struct master;

/* In a sample, these take the place of '*' and '?'. No real rule is likely to name them. */
#define SAMPLE_TEXT      "\1\1\1\1\1\1\1\1\1\1\1"
#define SAMPLE_CHARACTER "\2"

/* The state of the store on which a report is based. */
struct reach {
    const struct master *master;
    const struct bucket_settings **settings; /* They are sorted by name. */
    size_t count;
    const struct bucket_settings *fallback; /* The settings of all other buckets. */
    const struct account *anonymous;        /* It may be NULL. */
    const char *claims;                     /* See struct circumstances. It may be NULL. */
    bool asks_other;                        /* Ask about USE_OTHER, instead of all other uses. */
    uint64_t now_ms;                        /* The time by which access keys expire. */
    uint64_t deadline_ms; /* At this loop_now_ms(), the work ends with ST_TIMEOUT. */
};

struct reach_result {
    enum use_extent extents[USE_COUNT];
    enum use_extent gains[USE_COUNT]; /* See struct bucket_uses. */
};

/* Returns STATE_UNKNOWN for NULL. */
enum access_state reach_state(const struct reach *reach, const struct account *account);
/* Returns the name of a disabled group that locks the account out, or NULL. */
const char *reach_disabled_group(const struct account *account);
/* Returns false if the account does not work, or is NULL. */
[[nodiscard]] bool reach_has_power(const struct reach *reach, const struct account *account,
                                   enum power power);
/* Appends, for strings_next(), the patterns "BUCKET[/NAME]" of the account's prefixes and policies.
 * `account` and `claims` may be NULL. */
void reach_add_patterns(struct buf *patterns, const struct account *account, const char *claims);
/* Appends a text that matches the first `len` bytes of the pattern. */
void reach_add_sample(struct buf *out, const char *pattern, size_t len);
/* Appends a bucket's name, which may be such a text, in the form of struct bucket_uses. */
void reach_add_label(struct buf *out, const char *bucket);

/* Finds what `account` can do in the bucket, and how much of that `before` cannot do. `before` may
 * be NULL, which can do nothing. ST_TOO_LARGE means that the rules need too many samples. */
[[nodiscard]] enum status reach_measure(const struct reach *reach, const char *bucket,
                                        const struct account *before, const struct account *account,
                                        struct reach_result *result);
