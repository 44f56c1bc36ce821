/*
 * The ledger knows how many bytes each bucket with a quota holds. It exists only in memory.
 *
 * A bucket's usage is the sum of the sizes in the metadata of its objects, including unlinked ones,
 * of its noncurrent versions and of its parts. The bucket is counted once, in a snapshot, and the
 * index reports every later change (index_usage.c). The figure is therefore exact, on followers
 * too. shards/usage_job.c chooses the buckets, and adds what the other shards hold.
 *
 * All functions are thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/objects/key.h"

struct ledger;

/* Bytes on this shard, or a change in them. */
struct usage_bytes {
    int64_t all, parts; /* `all` includes `parts`. */
};

enum usage_state { USAGE_UNCOUNTED, USAGE_COUNTING, USAGE_KNOWN };

struct usage {
    char bucket[KEY_BUCKET_MAX + 1];
    enum usage_state state;
    struct usage_bytes here; /* It is meaningful only in USAGE_KNOWN. */
    uint64_t elsewhere;      /* The bytes that the other shards last reported. */
    uint64_t reserved;       /* The bytes that writes in progress are about to add. */
    uint64_t added_ms;       /* When the bucket joined the ledger, from loop_now_ms(). */
    uint64_t refusals;       /* The number of writes that were refused since then. */
};

/* Returns a figure of struct usage_bytes as a size, which is never negative. */
static inline uint64_t usage_size(int64_t bytes)
{
    return bytes > 0 ? (uint64_t)bytes : 0;
}

/* Space that is set aside for one write. It starts out zeroed. */
struct reservation {
    uint64_t bytes;
    uint64_t added_ms; /* Identifies the entry, because a bucket may leave the ledger and return. */
};

/* Finds the bucket whose usage includes a key, which may be internal. Returns false if there is
 * none. */
[[nodiscard]] bool ledger_bucket_of(const char *key, size_t len, char bucket[KEY_BUCKET_MAX + 1]);
[[nodiscard]] bool ledger_is_part(const char *key, size_t len);

[[nodiscard]] struct ledger *ledger_new(void);
void ledger_free(struct ledger *ledger); /* Accepts NULL. */

/* Makes these the ledger's buckets. The names must be sorted. */
void ledger_set_buckets(struct ledger *ledger, const char *const *names, size_t count);
/* Takes no lock, and accepts NULL. */
[[nodiscard]] bool ledger_is_empty(const struct ledger *ledger);
/* Returns true once after a bucket has become USAGE_UNCOUNTED. */
[[nodiscard]] bool ledger_take_uncounted(struct ledger *ledger);

/* Copies a bucket's entry. Returns false if it has none. */
[[nodiscard]] bool ledger_get(struct ledger *ledger, const char *bucket, struct usage *usage);
/* Replaces `usage` with the entry that follows it by name. Start with a zeroed struct. Returns
 * false at the end. */
[[nodiscard]] bool ledger_next(struct ledger *ledger, struct usage *usage);

/* Reserves `bytes`, unless the usage is not known, or would exceed `limit` together with all
 * reservations. `held` must be empty. */
bool ledger_reserve(struct ledger *ledger, const char *bucket, uint64_t bytes, uint64_t limit,
                    struct reservation *held);
/* Ends the reservation, and empties `held`. */
void ledger_release(struct ledger *ledger, const char *bucket, struct reservation *held);

/* The next five functions do nothing for a bucket that has no entry. */

/* Sets the bucket's bytes to 0. No change may happen between this call and the count's snapshot. */
void ledger_begin_count(struct ledger *ledger, const char *bucket);
/* Adds the result of the count, unless ledger_forget() came in between. NULL means it failed. */
void ledger_end_count(struct ledger *ledger, const char *bucket, const struct usage_bytes *found);
void ledger_add(struct ledger *ledger, const char *bucket, struct usage_bytes change);
void ledger_set_elsewhere(struct ledger *ledger, const char *bucket, uint64_t bytes);
void ledger_note_refusal(struct ledger *ledger, const char *bucket);

/* Makes every bucket USAGE_UNCOUNTED, because a change may have been missed. Accepts NULL. */
void ledger_forget(struct ledger *ledger);
