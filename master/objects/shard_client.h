/* Requests about a key that another shard has. api/shard_rpc.c answers them. */
#ifndef LARDER_MASTER_SHARD_CLIENT_H
#define LARDER_MASTER_SHARD_CLIENT_H

#include "master/objects/edit.h"

#define SHARD_RPC_RESULT "Larder-Result" /* the response header that names the status */
#define SHARD_RPC_PATH   "/admin/stored" /* and the key */

enum { SHARD_RPC_HOPS = 8 }; /* masters that a request may come to while its key moves */

/* `st` is the shard's, or ST_SHARD_UNAVAILABLE where none has answered. `text`: the answer, or why
 * not. */
typedef void shard_client_done(void *arg, enum status st, const char *text);

/* `lines`: "Name: value\n" for each field; they and the key are copied. Never calls `done` before
 * it returns; after an error not at all. */
enum status shard_client_request(struct worker *worker, const char *method, const struct key *key,
                                 const char *lines, shard_client_done *done, void *arg) MUST_CHECK;
/* Returns the name of a status in the SHARD_RPC_RESULT header. */
const char *shard_client_status_name(enum status st);

/* edit_submit() at the shard that has the key. Without `order->put` it is deleted; else it is one
 * of the store's own, has no value yet, and gets an empty one. `done` gets no MD5. */
enum status shard_edit_submit(struct worker *worker, const struct key *key,
                              const struct edit_operation *op) MUST_CHECK;

/* Has that shard look at the key's copies, if it can be reached. */
void shard_client_mark_suspect(struct worker *worker, unsigned shard, const struct key *key);

#endif
