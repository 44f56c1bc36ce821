/* The response to GET ROUTE_VOLUME_KEYS, which counts the keys that depend on a volume. */
#pragma once

#include <stdint.h>

struct buf;
struct json;

struct volume_keys {
    bool is_known;     /* The reader sets this if the response has a count. It is not sent. */
    uint64_t keys;     /* Visible keys with a file on the volume, except acknowledged losses. */
    uint64_t remnants; /* Acknowledged losses that may have a file on the volume. */

    bool has_work; /* The request had ?work, which waits for the changes that are in progress. */
    /* The keys for which the volume has a tombstone, or a replica that is being written or removed.
     * In the sum over all shards, a key that is moving may count twice. */
    uint64_t work;
    bool draining; /* The volume was draining when the request arrived. */

    /* The request had ?leaving=VOLUMES, and the master's release understands that. The two counts
     * are the keys that cannot do without those volumes (master/admin/last_replicas.h). */
    bool has_last;
    uint64_t last_readable, last_unreadable;
};

void volume_keys_write(struct buf *out, struct volume_keys count);
/* If `json` is NULL or another message, all members are 0 or false. */
struct volume_keys volume_keys_read(const struct json *json);
