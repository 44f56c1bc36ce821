/*
 * What a running volume serves its requests with. The server makes it, and it outlives all of them;
 * routes and flows reach no further up. It is complete before the first loop runs, and does not
 * change from then on, but for the counters.
 */
#ifndef LARDER_VOLUME_SERVICE_H
#define LARDER_VOLUME_SERVICE_H

#include <stdatomic.h>
#include <stdint.h>

#include "volume/fence.h"

/* What requests count, for /admin/metrics, and for the scrub, which gives way where they go up. Any
 * thread, by atomics. */
struct service_counters {
    atomic_uint_least64_t puts, gets, deletes, unlinks, lists; /* that began */
    atomic_uint_least64_t batches, batched_requests; /* batches accepted, and requests in them */
    atomic_uint_least64_t bytes_written;             /* of values that were acknowledged */
    atomic_uint_least64_t holes;                     /* readers sent back to a master */
    atomic_uint_least64_t reads_verified; /* reads compared with an MD5 or block checksums */
    atomic_uint_least64_t lookups_failed; /* reads for which no master supplied the MD5 in time */
    atomic_uint_least64_t reads_damaged;  /* that were not what they should be, or unreadable */
};

/* A loop and the HTTP server on it, to be touched on its thread. */
struct service_lane {
    struct loop *loop;
    struct http_server *http;
    struct http_latency *latency;
    const struct service_lane *next; /* NULL after the last */
};

/* All of it is the server's. */
struct service {
    const struct config *config;
    struct subvolumes *all;
    struct store_name *called;   /* the name that the volume has in the store */
    struct disk_queues *queues;  /* the threads that work on disks */
    struct pulls *pulls;         /* copies that are fetched from other volumes */
    struct access_list *masters; /* who may ask for these */
    struct lookups *lookups;     /* asks them about files without an MD5 attribute */
    struct shard_list *shards;
    struct scrub *scrub;
    struct verified_cache *trusted;   /* values that were verified lately: verified_cache.h */
    struct backfills *backfills;      /* block checksums that are being computed for readers */
    struct memory_budget *room;       /* memory for answers that do not come from the page cache */
    struct buffer_pool *chunks;       /* for values that pass by the page cache */
    const struct service_lane *lanes; /* the first */
    struct service_counters counters;
    struct fence fence;  /* between a master that wrote before, and who writes now */
    uint64_t started_ms; /* unix time */
};

#endif
