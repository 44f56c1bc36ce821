/*
 * This file implements prefetching (index_prefetch.h), and decides whether reads are slow.
 *
 * Each read of one entry is allowed ALLOWANCE_US. The time by which reads exceed that is added up,
 * and faster reads work it off again. Reads count as slow while this excess is at least SLOW_US. A
 * few seeks of a hard disk reach that, but a thread that is preempted now and then does not.
 */
#include "master/index/cache/index_prefetch.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/pool.h"
#include "master/index/index_state.h"
#include "master/index/ledger.h"

enum {
    ALLOWANCE_US = 100,
    SLOW_US = 25 * 1000,
    EXCESS_MAX_US = 1000 * 1000, /* It takes at most 10,000 fast reads to end prefetching. */
    THREADS = 16,                /* They are started on demand. */
    QUEUE = 4096
};

/* Concurrent calls may lose an update, which an estimate can afford. While all reads are fast,
 * nothing is written, so the loops do not compete for a cache line. */
void index_note_read(struct index *index, uint64_t ms)
{
    uint64_t before = atomic_load_explicit(&index->read_excess_us, memory_order_relaxed);
    uint64_t after = before + ms * 1000;
    after = after < ALLOWANCE_US ? 0 : after - ALLOWANCE_US;
    if (after > EXCESS_MAX_US)
        after = EXCESS_MAX_US;
    if (after != before)
        atomic_store_explicit(&index->read_excess_us, after, memory_order_relaxed);
}

static bool reads_work(const struct index *index, const struct index_lookup *lookup)
{
    return lookup->kind == INDEX_LOOKUP_EDIT || lookup->kind == INDEX_LOOKUP_CONDITION ||
           (lookup->kind == INDEX_LOOKUP_REDIRECT && index_may_be_suspect(index, lookup->key));
}

/* Returns whether the request reads the key's metadata. An edit does so if the store has versions
 * or quotas. */
static bool reads_metadata(const struct index *index, const struct index_lookup *lookup)
{
    return lookup->kind == INDEX_LOOKUP_OBJECT || lookup->kind == INDEX_LOOKUP_CONDITION ||
           (lookup->kind == INDEX_LOOKUP_EDIT &&
            (index_has_versions(index) || !ledger_is_empty(index->options.ledger)));
}

/* Returns whether the request may look for the key's newest noncurrent version. */
static bool reads_history(const struct index *index, const struct index_lookup *lookup)
{
    return reads_metadata(index, lookup) && index_has_versions(index) &&
           index_may_have_history(index, lookup->key);
}

static bool is_cached(const struct index *index, const struct key *key, bool with_meta)
{
    return index->record_cache && record_cache_has(index->record_cache, key, with_meta);
}

bool index_should_prefetch(struct index *index, const struct index_lookup *lookup)
{
    if (atomic_load_explicit(&index->read_excess_us, memory_order_relaxed) < SLOW_US)
        return false;

    const struct key *key = lookup->key;
    if (lookup->version.kind || reads_work(index, lookup))
        return true;
    if (index->key_filter && key_filter_lacks(index->key_filter, key->bytes, key->len))
        return reads_history(index, lookup);
    return !is_cached(index, key, reads_metadata(index, lookup));
}

struct prefetch {
    struct pool_job job;
    struct index *index;
    struct index_lookup lookup;
    struct key key;
    void (*done)(void *arg);
    void *arg;
};

/* Adds the record to the record cache, which the callers of INDEX_LOOKUP_RECORD do not do
 * themselves. Without this, a bucket's marker would be prefetched for every request. */
static void cache_record(struct index *index, const struct key *key)
{
    SCOPED_BUF text = {};
    struct record_view view;
    struct record_cache_ticket ticket;
    if (!index_get_view(index, key, &text, &view, &ticket) && !ticket.found)
        index_cache_view(index, key, &view, &ticket);
}

static void load_version(struct index *index, const struct key *key, struct version_id id)
{
    struct key version;
    if (!version_key(&version, key, id) && index_load_entry(index, "", &version))
        (void)index_load_entry(index, INDEX_META, &version);
}

/* Reads the entries that the request will need, so that LevelDB caches them. This runs on the
 * pool. */
static void load(void *arg)
{
    const struct prefetch *prefetch = arg;
    const struct index_lookup *lookup = &prefetch->lookup;
    struct index *index = prefetch->index;
    struct version_id newest;

    /* A request that reads the work reads the record with it, and not from the record cache. */
    bool with_work = reads_work(index, lookup);
    bool exists = !with_work && is_cached(index, lookup->key, false);
    if (!exists)
        exists = index_load_entry(index, "", lookup->key);
    if (with_work)
        (void)index_load_entry(index, INDEX_WORK, lookup->key);

    if (exists && reads_metadata(index, lookup))
        (void)index_load_entry(index, INDEX_META, lookup->key);
    if (exists && lookup->kind == INDEX_LOOKUP_RECORD)
        cache_record(index, lookup->key);

    if (lookup->version.kind)
        load_version(index, lookup->key, lookup->version);

    /* UINT64_MAX selects the newest of the key's noncurrent versions. */
    if ((!exists || with_work) && reads_history(index, lookup)) {
        if (index_version_before(index, lookup->key, UINT64_MAX, &newest) == ST_OK)
            load_version(index, lookup->key, newest);
    }
}

static void loaded(void *arg)
{
    struct prefetch *prefetch = arg;
    prefetch->done(prefetch->arg);
    free(prefetch);
}

bool index_prefetch(struct index *index, const struct index_lookup *lookup, struct loop *loop,
                    void (*done)(void *arg), void *arg)
{
    struct prefetch *prefetch = xmalloc(sizeof *prefetch);
    *prefetch =
        (struct prefetch){.job = {.run = load, .done = loaded, .arg = prefetch, .loop = loop},
                          .index = index,
                          .lookup = *lookup,
                          .key = *lookup->key,
                          .done = done,
                          .arg = arg};
    prefetch->lookup.key = &prefetch->key;

    if (pool_submit(index->prefetchers, &prefetch->job))
        return true;
    free(prefetch);
    return false;
}

/* The pool is separate from the master's, so that prefetches and scans do not wait for each
 * other. */
struct pool *index_prefetchers_new(void)
{
    return pool_new(THREADS, QUEUE);
}
