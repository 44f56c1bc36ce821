/* Schedules the retries of pending MD5s (md5_retries.h). */
#include "master/repair/md5_retries.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"
#include "common/format/objects/key.h"

struct md5_failure {
    uint64_t hash;
    uint64_t failed_ms;
};

/* The position that a key has in the list, or would have. */
struct position {
    uint64_t hash;
    size_t index;
    bool found;
};

static struct position find(const struct md5_retries *retries, const struct key *key)
{
    uint64_t hash = hash_bytes(retries->seed, key->bytes, key->len);
    size_t low = 0, high = retries->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (retries->failures[middle].hash < hash)
            low = middle + 1;
        else
            high = middle;
    }
    return (struct position){hash, low,
                             low < retries->count && retries->failures[low].hash == hash};
}

void md5_retries_free(struct md5_retries *retries)
{
    free(retries->failures);
}

void md5_retries_add(struct md5_retries *retries, const struct key *key, uint64_t now)
{
    if (retries->count == MD5_FAILURES_MAX)
        retries->count = 0;

    const struct position at = find(retries, key);
    if (!at.found) {
        struct md5_failure *list =
            grow_list(retries->failures, retries->count, &retries->capacity, sizeof *list);
        memmove(list + at.index + 1, list + at.index, (retries->count - at.index) * sizeof *list);
        retries->failures = list;
        retries->count++;
    } else if (retries->failures[at.index].failed_ms < retries->cycle_ms) {
        retries->waiting_ms = now; /* A slow retry must not end the cycle for the keys after it. */
    }

    retries->failures[at.index] = (struct md5_failure){at.hash, now};
}

void md5_retries_forget(struct md5_retries *retries, const struct key *key)
{
    const struct position at = find(retries, key);
    if (!at.found)
        return;

    struct md5_failure *failure = retries->failures + at.index;
    retries->count--;
    memmove(failure, failure + 1, (retries->count - at.index) * sizeof *failure);
}

uint64_t md5_retries_failed_ms(const struct md5_retries *retries, const struct key *key)
{
    const struct position at = find(retries, key);
    return at.found ? retries->failures[at.index].failed_ms : 0;
}

bool md5_retries_may_start(struct md5_retries *retries, const struct key *key, uint64_t now)
{
    uint64_t failed_ms = md5_retries_failed_ms(retries, key);
    if (!failed_ms)
        return true;
    if (now < failed_ms + MD5_RETRY_MS)
        return false;

    if (failed_ms >= retries->cycle_ms) { /* The key has had its turn in this cycle. */
        if (now < retries->waiting_ms + MD5_RETRY_MS)
            return false;
        retries->cycle_ms = now;
    }
    retries->waiting_ms = now;
    return true;
}
