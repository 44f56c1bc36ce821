/*
 * The state that all requests of a volume server share. server.c creates it before the first event
 * loop runs, and it outlives every request. Of the struct's own members, only the atomic ones
 * change afterwards. Request handlers use this struct instead of including server.h.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

/* Atomic counters for /admin/metrics. The scrub also reads them, and slows down while requests are
 * arriving. */
struct service_counters {
    atomic_uint_least64_t puts, gets, deletes, unlinks, lists; /* requests that were started */
    atomic_uint_least64_t batches, batched_requests; /* batches accepted, and requests in them */
    atomic_uint_least64_t bytes_written;             /* bytes of acknowledged objects */
    atomic_uint_least64_t sent_to_master;            /* reads that were redirected to a master */
    atomic_uint_least64_t reads_verified; /* reads compared with an MD5 or block checksums */
    atomic_uint_least64_t lookups_failed; /* reads for which no master supplied the MD5 in time */
    atomic_uint_least64_t reads_corrupt;  /* reads of a corrupt or unreadable replica */
    atomic_uint_least64_t gathers, gathers_failed; /* requests that read from fragments */
    atomic_uint_least64_t bytes_computed; /* bytes of fragments computed from other fragments */
    atomic_uint_least64_t streams_held;   /* a gauge of the gatherers' held streams (stream.h) */
};

/* An event loop and its HTTP server. Use them only on the loop's thread. The exceptions are the
 * HTTP server's statistics and `latency`, which /admin/metrics reads from any thread. */
struct service_lane {
    struct loop *loop;
    struct http_server *http;
    struct http_latency *latency;
    struct http_client *client; /* fetches fragments */
    struct missing *missing;    /* reports those that are missing */
    bool is_stopping;
    const struct service_lane *next; /* NULL for the last lane */
};

/* server.c owns everything that this struct points to, except `config`. */
struct service {
    const struct config *config;
    struct subvolumes *disks;
    struct store_name *name;     /* the volume's name in the store */
    struct disk_queues *queues;  /* the disks' thread pools */
    struct pulls *pulls;         /* copies from other volumes, and joins of parts (pull.c) */
    struct access_list *masters; /* the masters' addresses */
    struct lookups *lookups;     /* asks masters about files without an MD5 attribute */
    struct peers *peers;         /* the addresses of the store's volumes */
    struct slow_sources *slow;   /* the sources that have kept gatherers waiting */
    struct holds *holds;         /* responses that wait until a gatherer needs them */
    struct shard_list *shards;
    struct scrub *scrub;
    struct verified_cache *verified;  /* objects that were verified recently */
    struct backfills *backfills;      /* block checksums that are being computed for readers */
    struct early_joins *early_joins;  /* joins of parts whose uploads are still in progress */
    struct deposits *deposits;        /* uploads from followers that wait for the leader */
    struct memory_budget *budget;     /* limits the memory for GET buffers and for batches */
    struct memory_budget *bodies;     /* limits the memory for flow_read_body() */
    struct buffer_pool *chunks;       /* buffers for uploads */
    struct buffer_pool *huge_chunks;  /* larger ones, for a few very large uploads */
    const struct service_lane *lanes; /* the first lane of the list */
    struct service_counters counters;
    /* The loop_coarse_ms() of the last health check with HEADER_SPIN_UP, or 0. */
    atomic_uint_least64_t spin_up_noted_ms;
    atomic_bool has_given_notice; /* see stop_notice.h */
    uint64_t started_ms;          /* Unix time in milliseconds */
};
