/* What requests to volumes say besides their own: whom they mean, and for whom they are. */
#ifndef LARDER_MASTER_REACH_H
#define LARDER_MASTER_REACH_H

#include <stddef.h>

#include "common/base/attr.h"
#include "common/format/stored_headers.h"
#include "master/context.h"
#include "master/volumes/volumes.h"

struct http_call;
struct http_call_spec;

enum { REACH_EPOCH_HEADER = 72, REACH_SHARD_HEADER = 32 };
/* Its fields, as "Name: value"; those that say nothing now are left out. */
enum { REACH_HEADERS = 4 };
struct reach {
    const char *fields[REACH_HEADERS]; /* point into what follows */
    size_t count;
    char identity[VOLUMES_HEADER]; /* of the volume: another one at its address refuses */
    char term[MASTER_TERM_HEADER];
    char turn[REACH_EPOCH_HEADER];
    char shard[REACH_SHARD_HEADER];
};

/* Starts a request for `path` ("/aa/bb/NAME") at the current address of a replica location. This
 * function sets the URL and the batch URL; `spec` provides the rest, with up to REACH_OWN headers.
 * Returns NULL if memory runs out, or if the request is a write and this master is not the leader.
 */
enum { REACH_OWN = 2 + STORED_HEADERS };
struct http_call *reach_call(struct worker *worker, const char *place, const char *path,
                             const struct http_call_spec *spec) MUST_CHECK;

/* The fields of a request to an address that is no place yet: who sends it. */
void reach_leader(struct master *master, struct reach *reach);

/* "Larder-Shard: N" in `field`; NULL where this master is no shard. */
const char *reach_shard(const struct master *master, char field[REACH_SHARD_HEADER]);

#endif
