/*
 * Writes the member "erasure" of /admin/status. It is left out if the store has neither --erasure
 * nor coded objects. A string is "" if there is nothing to report.
 *
 * - `code` is the value of --erasure, such as "4+2" or "off".
 * - `stored_codes` lists the codes that objects have, and `lasting_codes` those that the volumes
 *   must continue to hold.
 * - `coded_keys`, `awaiting_keys` and `awaiting_bytes` are from the census, and include noncurrent
 *   versions. The last two describe the objects that await conversion.
 * - `waiting` says why nothing is being converted, and `failure` describes the last failure.
 * - `warning` says which failures the code survives, if replicas would survive more.
 * - `converted`, `failures` and `failed_proofs` count this master's conversions since it started.
 *
 * With shards, the numbers are sums, and the lists cover all shards. If this master has no
 * `waiting` or `failure`, that text comes from the first shard that has it. `code` and `warning`
 * always come from this master.
 */
#ifndef LARDER_MASTER_ERASURE_STATUS_H
#define LARDER_MASTER_ERASURE_STATUS_H

struct buf;
struct census_report;
struct master;
struct shard_responses;

/* `all` has the statuses of all shards, or is NULL to describe only this master. `census` must
 * cover the same keys. */
void erasure_status_json(const struct master *master, const struct shard_responses *all,
                         const struct census_report *census, struct buf *out);

#endif
