/*
 * Serves GET /PREFIX?list&lineage[&epoch=ID], from which a client can tell whether a key that has
 * vanished from the listing was deleted, or may have been lost. The response has one item for each
 * shard, with the members of struct lineage (master/index/lineage.h):
 *
 *     {"lineage":[{"shard":N,"store":ID,"index":ID,"reconciled":MS,"epoch":ID,"sequence":N,
 *                  "restored":BOOLEAN,"reached":N},...]}
 *
 * "reached" is the last sequence number of the earlier epoch ID, and is absent if the index never
 * had it. "restored" is true while the index awaits reconciliation. Older releases respond with a
 * listing, and the array is empty while any shard does.
 */
#ifndef LARDER_MASTER_LINEAGE_ROUTE_H
#define LARDER_MASTER_LINEAGE_ROUTE_H

struct http_request;
struct worker;

void lineage_route_start(struct worker *worker, struct http_request *req);

#endif
