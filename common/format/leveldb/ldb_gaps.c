/*
 * Finds the gaps of a database (ldb_gaps.h), and keeps them up to date as keys are written.
 *
 * An iterator does not see later writes, so one report cannot prove that a range is still empty.
 * The range first becomes a *candidate*, from which every later write removes the keys that it
 * stores. A second iterator, which sees all earlier writes, then confirms what is left. That also
 * filters out steps that were slow for another reason.
 *
 * Forgetting a gap is always safe.
 */
#include "common/format/leveldb/ldb_gaps.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/format/objects/key.h"

/* A page of a listing can cross a gap after each of 1,000 records, and after their metadata. */
enum { GAPS_MAX = 4096 };

struct bound {
    const char *bytes;
    size_t len;
};

struct gap {
    struct bound from, to; /* They point into `bytes`. */
    /* The most pieces into which writes may split the gap. Skipping each piece costs a seek, and
     * this limit keeps all those seeks cheaper than stepping through the gap. */
    uint64_t weight;
    /* When the gap last grew. It is valid for iterators with at least this horizon. */
    uint64_t tick;
    char bytes[];
};

/* The gaps are sorted, and no two of them touch. */
struct gap_set {
    struct gap *list[GAPS_MAX];
    size_t count;
};

struct ldb_gaps {
    pthread_mutex_t lock; /* Protects the other members. */
    struct gap_set candidates, confirmed;
    uint64_t tick;       /* A counter that rises whenever a gap is added or grows. */
    unsigned writes;     /* The number of writes in progress. */
    uint64_t write_tick; /* The tick at which `writes` was last 0. */
    bool overlapped;     /* Since then, writes have overlapped, so their order is unknown. */
    struct buf scratch;  /* The result of key_after(). */
};

/* --- Sets of gaps --- */

static int compare(struct bound a, struct bound b)
{
    return key_order(a.bytes, a.len, b.bytes, b.len);
}

static struct bound lower_of(struct bound a, struct bound b)
{
    return compare(a, b) < 0 ? a : b;
}

static struct bound higher_of(struct bound a, struct bound b)
{
    return compare(a, b) < 0 ? b : a;
}

static struct bound bound_of(const struct buf *key)
{
    return (struct bound){buf_text(key), key->len};
}

/* Returns the index of the first gap whose `to` is greater than `key`. */
static size_t find(const struct gap_set *set, struct bound key)
{
    size_t low = 0, high = set->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare(set->list[middle]->to, key) > 0)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

/*
 * Returns whether the gap `i` exists, and starts at or before `key`. For the result of find(), that
 * means that the gap contains `key`.
 */
static bool starts_by(const struct gap_set *set, size_t i, struct bound key)
{
    return i < set->count && compare(set->list[i]->from, key) <= 0;
}

static bool follows_gap_ending_at(const struct gap_set *set, size_t i, struct bound key)
{
    return i > 0 && compare(set->list[i - 1]->to, key) == 0;
}

/* Removes a gap from the set, and returns it for the caller to free. */
static struct gap *take(struct gap_set *set, size_t i)
{
    assert(i < set->count);
    struct gap *gap = set->list[i];
    set->count--;
    memmove((void *)&set->list[i], (void *)&set->list[i + 1],
            (set->count - i) * sizeof(struct gap *));
    return gap;
}

static void forget_oldest(struct gap_set *set)
{
    size_t oldest = 0;
    for (size_t i = 1; i < set->count; i++)
        if (set->list[i]->tick < set->list[oldest]->tick)
            oldest = i;
    free(take(set, oldest));
}

/* Only add() inserts or widens a gap, so checking its neighbours there covers the whole set. */
static void assert_in_order(const struct gap_set *set, size_t i)
{
    assert(compare(set->list[i]->from, set->list[i]->to) < 0);
    assert(i == 0 || compare(set->list[i - 1]->to, set->list[i]->from) < 0);
    assert(i + 1 == set->count || compare(set->list[i]->to, set->list[i + 1]->from) < 0);
}

/* Adds a range, and joins it with the gaps that it touches. */
static void add(struct gap_set *set, struct bound from, struct bound to, uint64_t weight,
                uint64_t tick)
{
    if (compare(from, to) >= 0)
        return;
    if (set->count == GAPS_MAX)
        forget_oldest(set);

    /* Widen the range to include every gap that it touches. */
    size_t first = find(set, from);
    if (follows_gap_ending_at(set, first, from))
        first--;
    size_t end = first;
    for (; starts_by(set, end, to); end++) {
        from = lower_of(from, set->list[end]->from);
        to = higher_of(to, set->list[end]->to);
        weight += set->list[end]->weight;
    }

    struct gap *gap = xmalloc(sizeof *gap + from.len + to.len);
    *gap = (struct gap){{gap->bytes, from.len}, {gap->bytes + from.len, to.len}, weight, tick};
    memcpy(mempcpy(gap->bytes, from.bytes, from.len), to.bytes, to.len);

    /* The new gap replaces the gaps that it includes. */
    for (size_t i = first; i < end; i++)
        free(set->list[i]);
    memmove((void *)&set->list[first + 1], (void *)&set->list[end],
            (set->count - end) * sizeof(struct gap *));
    set->list[first] = gap;
    set->count = set->count + 1 - (end - first);
    assert_in_order(set, first);
}

/* Returns the smallest key that is greater than `key`. It is valid until the next call. */
static struct bound key_after(struct ldb_gaps *gaps, struct bound key)
{
    buf_clear(&gaps->scratch);
    buf_add(&gaps->scratch, key.bytes, key.len);
    buf_addc(&gaps->scratch, '\0');
    return bound_of(&gaps->scratch);
}

/* Takes a key out of the gap that contains it, and divides the gap's weight between the two pieces.
 * The upper piece always survives, because keys are often written in ascending order. */
static void split(struct ldb_gaps *gaps, struct gap_set *set, struct bound key)
{
    size_t i = find(set, key);
    if (!starts_by(set, i, key))
        return;

    struct gap *gap = take(set, i);
    struct bound after = key_after(gaps, key);
    bool has_upper = compare(after, gap->to) < 0;
    uint64_t lower_weight = has_upper ? gap->weight / 2 : gap->weight;
    if (compare(gap->from, key) == 0)
        lower_weight = 0;

    if (lower_weight)
        add(set, gap->from, key, lower_weight, gap->tick);
    if (has_upper)
        add(set, after, gap->to, gap->weight - lower_weight, gap->tick);
    assert(!starts_by(set, find(set, key), key)); /* Iterators would skip a key in a gap. */
    free(gap);
}

/* Adds a deleted key to the gaps that it touches, if there are any. */
static void join(struct ldb_gaps *gaps, struct gap_set *set, struct bound key)
{
    size_t i = find(set, key);
    if (starts_by(set, i, key))
        return;

    struct bound after = key_after(gaps, key);
    if (follows_gap_ending_at(set, i, key) || starts_by(set, i, after))
        add(set, key, after, 0, ++gaps->tick);
}

/* --- The interface --- */

struct ldb_gaps *ldb_gaps_new(void)
{
    struct ldb_gaps *gaps = xcalloc(1, sizeof *gaps);
    (void)pthread_mutex_init(&gaps->lock, NULL);
    return gaps;
}

void ldb_gaps_free(struct ldb_gaps *gaps)
{
    if (!gaps)
        return;

    for (size_t i = 0; i < gaps->candidates.count; i++)
        free(gaps->candidates.list[i]);
    for (size_t i = 0; i < gaps->confirmed.count; i++)
        free(gaps->confirmed.list[i]);

    buf_free(&gaps->scratch);
    (void)pthread_mutex_destroy(&gaps->lock);
    free(gaps);
}

uint64_t ldb_gaps_horizon(struct ldb_gaps *gaps)
{
    SCOPED_LOCK(&gaps->lock);

    /* A write in progress may be invisible to the iterator, and so may all that has happened
     * since. */
    return gaps->writes ? gaps->write_tick : gaps->tick;
}

bool ldb_gaps_skip(struct ldb_gaps *gaps, uint64_t horizon, struct buf *key, struct buf *next)
{
    const struct gap_set *set = &gaps->confirmed;
    bool skips = false;
    buf_clear(next);

    SCOPED_LOCK(&gaps->lock);
    size_t i = find(set, bound_of(key));
    if (starts_by(set, i, bound_of(key))) {
        const struct gap *gap = set->list[i++];
        skips = gap->tick <= horizon;
        if (skips) {
            buf_clear(key);
            buf_add(key, gap->to.bytes, gap->to.len);
        }
    }

    if (i < set->count)
        buf_add(next, set->list[i]->from.bytes, set->list[i]->from.len);
    return skips;
}

/* Confirms the parts of the candidates that lie in the range, or makes the range a new candidate.
 * A range that overlaps a candidate is not added. That would renew the candidate's tick, so scans
 * that always overlap in time would never confirm it. */
void ldb_gaps_report(struct ldb_gaps *gaps, uint64_t horizon, const struct buf *from,
                     const char *to, size_t to_len, uint64_t weight)
{
    const struct bound start = bound_of(from), end = {to, to_len};
    struct gap_set *set = &gaps->candidates;
    bool is_new = true;
    if (compare(start, end) >= 0)
        return;

    SCOPED_LOCK(&gaps->lock);
    for (size_t i = find(set, start); i < set->count && compare(set->list[i]->from, end) < 0;) {
        is_new = false;

        /*
         * This iterator may have missed a write from before the candidate appeared, so it cannot
         * confirm it.
         */
        if (set->list[i]->tick > horizon) {
            i++;
            continue;
        }

        struct gap *seen = take(set, i);
        add(&gaps->confirmed, higher_of(start, seen->from), lower_of(end, seen->to), seen->weight,
            ++gaps->tick);
        free(seen);
    }

    if (is_new)
        add(set, start, end, weight, ++gaps->tick);
}

/* A candidate that appears during the write cannot be confirmed until the write has ended. */
bool ldb_gaps_begin_write(struct ldb_gaps *gaps)
{
    SCOPED_LOCK(&gaps->lock);
    gaps->overlapped = gaps->writes > 0;
    gaps->writes++;
    if (!gaps->overlapped)
        gaps->write_tick = gaps->tick;
    return gaps->candidates.count || gaps->confirmed.count;
}

void ldb_gaps_end_write(struct ldb_gaps *gaps)
{
    SCOPED_LOCK(&gaps->lock);
    assert(gaps->writes > 0);
    gaps->writes--;
}

void ldb_gaps_put(struct ldb_gaps *gaps, const char *key, size_t len)
{
    SCOPED_LOCK(&gaps->lock);
    split(gaps, &gaps->candidates, (struct bound){key, len});
    split(gaps, &gaps->confirmed, (struct bound){key, len});
}

void ldb_gaps_deleted(struct ldb_gaps *gaps, const char *key, size_t len)
{
    SCOPED_LOCK(&gaps->lock);

    /* After overlapping writes, another one may have stored the key again. */
    if (!gaps->overlapped) {
        join(gaps, &gaps->candidates, (struct bound){key, len});
        join(gaps, &gaps->confirmed, (struct bound){key, len});
    }
}
