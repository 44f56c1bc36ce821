/*
 * Requests about a key that another shard has, for callers that cannot redirect their client to
 * that shard. api/shard_rpc.c handles these requests on the other side.
 */
#pragma once

#include "master/objects/edit.h"

/* If a DELETE has created or destroyed a version, the response body is its ID. This text precedes
 * the ID of a delete marker. */
#define SHARD_RPC_MARKER "marker "
/* If a DELETE has HEADER_REPORT_ABSENT, and its marker hides nothing, this begins the body. */
#define SHARD_RPC_ABSENT "absent "

enum { SHARD_RPC_HOPS = 8 }; /* the most masters that a request may visit while its key moves */

/* Receives the other shard's status, or ST_SHARD_UNAVAILABLE if no shard responded. `text` is the
 * response body or an error message, and is valid only during the call. */
typedef void shard_client_done(void *arg, enum status st, const char *text);

/* Sends a request to the shard that has `key`. `lines` contains "Name: value\n" for each request
 * header. The key and the lines are copied. */
void shard_client_request(struct worker *worker, const char *method, const struct key *key,
                          const char *lines, shard_client_done *done, void *arg);
/* Returns the name of a status in the HEADER_RESULT header. */
const char *shard_client_status_name(enum status st);

/* Works like edit_submit(), but on whichever shard has the key. If `op->put` is NULL, the key is
 * deleted. Otherwise an empty object is created, and the key must be an internal one that has no
 * object yet. `done` does not receive an MD5, and `op->seen` must be NULL. */
void shard_edit_submit(struct worker *worker, const struct key *key,
                       const struct edit_operation *op);

/* Asks `shard` to check the key's replicas. Failures are ignored. */
void shard_client_mark_suspect(struct worker *worker, unsigned shard, const struct key *key);
