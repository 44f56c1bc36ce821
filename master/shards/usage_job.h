/*
 * A background job that puts the buckets with quotas in the ledger (index/ledger.h), and has each
 * of them counted. In a store with shards, the leader also asks the other shards what they hold.
 */
#pragma once

struct buf;
struct ledger;
struct usage_job;
struct worker;

/* The parameter of GET /admin/totals with which a shard asks for usage_json(). */
#define USAGE_PARAMETER "quotas"

/* Creates the job (timed_job.h) on `worker`'s event loop. */
[[nodiscard]] struct usage_job *usage_job_new(struct worker *worker);
bool usage_job_idle(const void *arg);

/* Appends a JSON document with this shard's bytes in each bucket that it has counted. */
void usage_json(struct ledger *ledger, struct buf *out);
