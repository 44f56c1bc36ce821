/*
 * This module starts requests to volumes. It adds the headers that identify the intended volume and
 * the sending master.
 */
#pragma once

#include "common/format/objects/stored_headers.h"
#include "master/context.h"
#include "master/volumes/volumes.h"

struct http_call;
struct http_call_spec;

/*
 * Starts a request for `path` ("/aa/bb/NAME") at the current address of a replica location. This
 * function sets `url` and, if the volume accepts batches (larder-protocol(7), 'Batches'),
 * `batch_url`. `spec` provides the rest, with up to VOLUME_REQUEST_HEADERS headers. Its timeouts
 * are extended if the disk may be asleep.
 *
 * A read is always started. For a write, it returns NULL if this master is not the leader, or if
 * its shard has not joined the store or has left.
 */
enum { VOLUME_REQUEST_HEADERS = 6 + STORED_LINES_MAX };
[[nodiscard]] struct http_call *volume_request(struct worker *worker, const char *location,
                                               const char *path, const struct http_call_spec *spec);

/* Like volume_request(), for a request that makes or discards a deposit. It changes no object, so
 * it has no epoch, and a follower may send it. It never returns NULL. */
[[nodiscard]] struct http_call *volume_request_deposit(struct worker *worker, const char *location,
                                                       const char *path,
                                                       const struct http_call_spec *spec);

/* The headers with which a request identifies its sender. */
enum request_sender {
    SEND_ANONYMOUSLY,
    SEND_AS_SHARD, /* Larder-Shard, if the store has shards. */
    SEND_AS_OWNER  /* Larder-Shard and Larder-Turn, if this master has them. */
};

/* Like volume_request(), but sends the request to `address`, whichever server is there, and even if
 * this master is not the leader. It never returns NULL. */
[[nodiscard]] struct http_call *volume_request_at(struct worker *worker, const char *address,
                                                  const char *path, enum request_sender sender,
                                                  const struct http_call_spec *spec);
