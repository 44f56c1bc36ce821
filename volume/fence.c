/*
 * Refuses the requests of a master whose leader term is out of date (see fence.h).
 *
 * Every request from a master passes through here, so the state is two atomics instead of a lock. A
 * reader may therefore see a term together with the timestamp of a different request. That is
 * harmless, because the two requests arrived at almost the same time, and the expiry is a minute.
 */
#include "volume/fence.h"

#include "common/base/text.h"

uint64_t fence_parse(const char *header)
{
    /* A term is an etcd revision, which is an int64. */
    uint64_t term;
    if (!decimal_parse(header, &term) || term > INT64_MAX)
        return 0;
    return term;
}

bool fence_allows(const struct fence *fence, uint64_t term, uint64_t now_ms)
{
    uint64_t highest = atomic_load(&fence->term);
    uint64_t seen = atomic_load(&fence->seen_ms);
    return term == 0 || term >= highest || now_ms > seen + FENCE_EXPIRY_MS;
}

bool fence_note_term(struct fence *fence, uint64_t term, uint64_t now_ms)
{
    if (term == 0)
        return true;

    uint64_t highest = atomic_load(&fence->term);
    do {
        if (term < highest && now_ms <= atomic_load(&fence->seen_ms) + FENCE_EXPIRY_MS)
            return false;
        if (term >= highest) /* store the time first, or the new term could seem expired */
            atomic_store(&fence->seen_ms, now_ms);
    } while (!atomic_compare_exchange_weak(&fence->term, &highest, term));

    atomic_store(&fence->seen_ms, now_ms);
    return true;
}
