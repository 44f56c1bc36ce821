/*
 * Serves GET /PREFIX?list&lineage[&epoch=ID], from which a client can tell whether a key that has
 * vanished from the listing was deleted, or may have been lost. The response has one item for each
 * shard, with the members of struct lineage (master/index/lineage.h):
 *
 *     {"lineage":[{"shard":N,"store":ID,"index":ID,"reconciled":MS,"epoch":ID,"sequence":N,
 *                  "restored":BOOLEAN,"reached":N},...]}
 *
 * "reached" is the last sequence number of the earlier epoch that the query names. It is absent if
 * the index never had that epoch. "restored" is true while the index awaits reconciliation.
 *
 * Older releases respond with an ordinary listing. The array is empty if any shard runs such a
 * release.
 */
#ifndef LARDER_MASTER_LINEAGE_ROUTE_H
#define LARDER_MASTER_LINEAGE_ROUTE_H

struct http_request;
struct worker;

void lineage_route_start(struct worker *worker, struct http_request *req);

#endif
