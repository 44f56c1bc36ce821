/*
 * Hashes an upload on a thread pool. At most one job runs for a hasher. It hashes the ring slice by
 * slice, and takes in the bytes that arrive meanwhile, so that a fast upload does not wait for a
 * round trip to the event loop. After each slice, it tells the loop that there is space again. A
 * job ends after SLICES_PER_JOB slices, so that concurrent uploads share the threads.
 *
 * The loop writes `end`, and the job writes `position`. Those two atomics order the accesses to the
 * ring. A loop delivers messages in order, so `progress` always arrives before the end of its job.
 */
#include "master/replicas/hasher.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/hashes/md5.h"
#include "common/base/pool.h"
#include "common/protocol/trailer.h"
#include "master/context.h"

enum { SLICE = HASHER_RING / 4, SLICES_PER_JOB = 32, SPARE_RINGS = 8 };
/* While there are few uploads, a large one gets a larger ring, so that its stages wait less for
 * each other. Every ring is mapped in that size, but pages take memory only once they are used. */
enum { LARGE_RING = 2 * HASHER_RING, LARGE_UPLOAD = 4 * 1024 * 1024, FEW_HASHERS = 8 };

/* The number of hashers that exist in this process. */
static atomic_uint hasher_count;

struct hasher {
    struct worker *worker;
    uint64_t length;
    void (*advanced)(void *arg); /* NULL once the caller has freed the hasher. */
    void *arg;
    char *ring;
    size_t ring_size;
    struct md5 *md5;
    struct block_digest *digest;
    _Atomic uint64_t end, position;
    struct pool_job job;
    bool working; /* The job has been submitted, and its end has not been delivered. */
    struct loop_message progress;
    atomic_bool posted; /* `progress` is on its way. */
};

/* --- Rings --- */

/* A new ring is mapped from the system, which costs a page fault for each page. A few rings are
 * therefore kept for the next uploads, until the process exits. */
static char *_Atomic spare_rings[SPARE_RINGS];

static char *take_ring(void)
{
    for (size_t i = 0; i < SPARE_RINGS; i++) {
        char *ring = atomic_exchange(&spare_rings[i], NULL);
        if (ring)
            return ring;
    }
    return malloc(LARGE_RING);
}

/* Keeps a ring as a spare, or frees a ring if all slots are taken. Each exchange may displace
 * another ring, which then moves on to the next slot. */
static void return_ring(char *ring)
{
    for (size_t i = 0; i < SPARE_RINGS && ring; i++)
        ring = atomic_exchange(&spare_rings[i], ring);
    free(ring);
}

/* --- The job --- */

/* Returns the size of the next slice, or 0 if it has not arrived completely. Only the last slice of
 * an object is short, so a slice never wraps around the end of the ring. */
static size_t next_slice(const struct hasher *hasher)
{
    uint64_t position = atomic_load(&hasher->position);
    uint64_t len = hasher->length - position < SLICE ? hasher->length - position : SLICE;
    return position + len <= atomic_load(&hasher->end) ? (size_t)len : 0;
}

/* Runs on the pool. */
static void hash_slices(void *arg)
{
    struct hasher *hasher = arg;
    for (int i = 0; i < SLICES_PER_JOB; i++) {
        size_t len = next_slice(hasher);
        if (!len)
            break;

        /* Tell the loop about the previous slice, unless a message is on its way already. */
        if (i > 0) {
            bool was_posted = atomic_exchange(&hasher->posted, true);
            if (!was_posted)
                loop_post(hasher->worker->loop, &hasher->progress);
        }

        const char *slice = hasher->ring + atomic_load(&hasher->position) % hasher->ring_size;
        md5_update(hasher->md5, slice, len);
        block_digest_add(hasher->digest, slice, len);
        atomic_fetch_add(&hasher->position, len);
    }
}

/* Starts a job if none is running and a slice is ready. The pool's queue limit does not apply,
 * because the number of jobs is limited by the number of uploads that the master has admitted. */
static void start_job(struct hasher *hasher)
{
    if (hasher->working || !next_slice(hasher))
        return;
    hasher->working = true;
    pool_continue(hasher->worker->master->hashers, &hasher->job);
}

static void on_progress(void *arg)
{
    struct hasher *hasher = arg;
    atomic_store(&hasher->posted, false);
    if (hasher->advanced)
        hasher->advanced(hasher->arg);
}

static void on_job_done(void *arg)
{
    struct hasher *hasher = arg;
    hasher->working = false;
    if (!hasher->advanced) {
        hasher_free(hasher);
        return;
    }

    /* The pool is gone if the message is delivered while the master shuts down. */
    if (!hasher->worker->master->hashers)
        return;

    start_job(hasher);
    hasher->advanced(hasher->arg);
}

/* --- Public functions --- */

struct hasher *hasher_new(struct worker *worker, uint64_t length, void (*advanced)(void *arg),
                          void *arg)
{
    struct hasher *hasher = xmalloc(sizeof *hasher);
    unsigned others = atomic_fetch_add(&hasher_count, 1);
    bool is_large = others < FEW_HASHERS && length >= LARGE_UPLOAD;
    *hasher = (struct hasher){
        .worker = worker,
        .length = length,
        .advanced = advanced,
        .arg = arg,
        .ring = take_ring(),
        .ring_size = is_large ? LARGE_RING : HASHER_RING,
        .md5 = md5_new(),
        .digest = block_digest_new(),
        .job = {.run = hash_slices, .done = on_job_done, .arg = hasher, .loop = worker->loop},
        .progress = {.fn = on_progress, .arg = hasher},
    };

    if (hasher->ring && hasher->md5)
        return hasher;
    hasher_free(hasher);
    return NULL;
}

void hasher_free(struct hasher *hasher)
{
    if (!hasher)
        return;

    hasher->advanced = NULL;
    if (hasher->working)
        return; /* on_job_done() frees it. */

    atomic_fetch_sub(&hasher_count, 1);
    return_ring(hasher->ring);
    md5_free(hasher->md5);
    block_digest_free(hasher->digest);
    free(hasher);
}

char *hasher_ring(const struct hasher *hasher, size_t *size)
{
    *size = hasher->ring_size;
    return hasher->ring;
}

void hasher_supply(struct hasher *hasher, uint64_t end)
{
    atomic_store(&hasher->end, end);
    start_job(hasher);
}

uint64_t hasher_position(const struct hasher *hasher)
{
    return atomic_load(&hasher->position);
}

enum status hasher_finish(struct hasher *hasher, struct trailer *trailer)
{
    enum status st = md5_finish_hex(hasher->md5, trailer->md5);
    if (st)
        return st;
    block_digest_finish(hasher->digest, trailer->digest);
    return ST_OK;
}
