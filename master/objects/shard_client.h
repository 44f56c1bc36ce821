/* Requests about a key that another shard has. api/shard_rpc.c answers them. */
#ifndef LARDER_MASTER_SHARD_CLIENT_H
#define LARDER_MASTER_SHARD_CLIENT_H

#include "common/base/attr.h"
#include "common/base/status.h"

struct http_request;
struct key;
struct worker;

#define SHARD_RPC_PATH "/admin/stored" /* and the key */

enum { SHARD_RPC_HOPS = 8 }; /* masters that a request may come to while its key moves */

/* `st` is the shard's, or ST_SHARD_UNAVAILABLE where none has answered. `text`: the answer, or why
 * not. */
typedef void shard_client_done(void *arg, enum status st, const char *text);

/* `lines`: "Name: value\n" for each field; they and the key are copied. Never calls `done` before
 * it returns; after an error not at all. */
enum status shard_client_request(struct worker *worker, const char *method, const struct key *key,
                                 const char *lines, shard_client_done *done, void *arg) MUST_CHECK;
/* The other side of it. `text` may be NULL. */
void shard_client_reply(struct http_request *req, enum status st, const char *text);

/* Has that shard look at the key's copies, if it can be reached. */
void shard_client_mark_suspect(struct worker *worker, unsigned shard, const struct key *key);

#endif
