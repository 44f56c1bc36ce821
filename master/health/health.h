/*
 * The health summary says whether the store accepts PUTs and serves GETs. It is a list of findings,
 * each of which describes a problem, its effect on clients, and what to do about it.
 *
 * Error responses, /admin/ready, /admin/status, /admin/metrics and `larder status` all use this
 * summary, so they agree with each other.
 */
#pragma once

#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/erasure/code_set.h"
#include "common/protocol/problems.h"

struct census_report;
struct master;
struct roster;
struct shard_view;
struct store_status;
struct volumes;

enum { HEALTH_TEXT = 1024, HEALTH_FINDINGS = 16 };

/* What a program needs to know about a finding; see problems.h. Each text may be NULL. */
struct health_label {
    enum problem_code code;
    const char *subject, *cause;
};

struct health_finding {
    enum health_effect effect;
    enum problem_code code;
    char subject[HEALTH_TEXT / 4], cause[HEALTH_TEXT / 4];
    char what[HEALTH_TEXT / 2];
    char advice[HEALTH_TEXT / 2]; /* What to do, without a final period. It may be "". */
};

/* The findings, worst first. Findings with the same effect are in the order of their addition. */
struct health {
    struct health_finding list[HEALTH_FINDINGS];
    size_t count;
};

/* Runs all checks and fills in `health`. It sends no requests, and may be called on any event
 * loop. */
void health_assess(struct master *master, struct health *health);

/* Works like health_assess(), but does not check whether other shards are unavailable, or whether
 * keys are unreadable or under-replicated. */
void health_of_master(struct master *master, struct health *health);

/* Records that the index has a roster, so that the advice is for `larder server`, which looks after
 * etcd. Any thread may call it. */
void health_note_roster(void);
bool health_has_roster(void);

/* Returns the effect of the worst finding, or HEALTH_OK if there is none. */
enum health_effect health_effect(const struct health *health);
/* Returns true if the master should receive requests, because it accepts PUTs of at least some
 * keys. */
bool health_is_ready(const struct health *health);

/* Writes the worst finding as one sentence without a final period, such as "ready", "ready, but …"
 * or "writes are refused: …". The sentence starts with "ready" only if health_is_ready() is
 * true. */
void health_summary(const struct health *health, char text[HEALTH_TEXT]);

/* Explains to a client why its change failed with `st`. Writes the summary sentence and its advice
 * to `text`, and returns `text`. Returns NULL if the store's health is not the cause. */
[[nodiscard]] const char *health_explain(struct master *master, enum status st,
                                         char text[HEALTH_TEXT]);

/* Sets `ready`, `verdict` and `problems`, which point into `health`. `for_shards` adds what only
 * the master that combines the shards needs. */
void health_fill_status(const struct health *health, bool for_shards, struct store_status *status);

/* Adds a finding, and truncates texts that are too long. `advice` may be NULL. If the list is full,
 * the least severe finding is dropped. */
void health_add(struct health *health, enum health_effect effect, const char *advice,
                const char *format, ...) PRINTF_LIKE(4, 5);
/* Works like health_add(), for a finding that has a code. */
void health_add_labeled(struct health *health, struct health_label label, enum health_effect effect,
                        const char *advice, const char *format, ...) PRINTF_LIKE(5, 6);
/* Adds findings for this master's sickness, and for that of the others in its cluster. */
void health_of_sickness(struct master *master, struct health *health);
/* Adds findings for webhook targets whose events are stuck. */
void health_of_webhooks(struct master *master, const struct shard_view *view,
                        struct health *health);
/* Adds findings for issuers that are unavailable or use plain HTTP, and for a missing secret. */
void health_of_issuer(const struct master *master, struct health *health);
/* Adds a finding if the TLS certificate of any server is about to expire. */
void health_of_certificates(struct master *master, struct health *health);
/* Adds findings if the hours of --wake-hours are too few, or differ between the servers. */
void health_of_wake_hours(struct master *master, struct health *health);
/* Adds findings for returned volumes that are being checked, and for the files that the
 * machines of `roster` have set aside. The roster may be NULL. */
void health_of_returns(struct master *master, const struct roster *roster, struct health *health);
/* Adds findings for the machines of `roster`, which may be NULL, that cannot deliver alerts. */
void health_of_alerts(const struct roster *roster, struct health *health);
/* Adds findings if a key is missing, or if objects are not encrypted as expected. */
void health_of_encryption(const struct master *master, struct health *health);
/* Adds a finding if a drain cannot finish because there are too few other volumes. */
void health_of_draining(const struct master *master, struct health *health);
/* Adds findings for failed conversions, and for a WebDAV volume in a coded store. */
void health_of_erasure(const struct master *master, struct health *health);
/* Returns the erasure codes that objects will still have when conversion has done what it can. */
code_set health_lasting_codes(const struct master *master);
/* Adds a finding that starts with `consequence` for each of those codes that has too few
 * volumes. */
void health_of_lasting_codes(const struct master *master, const char *consequence,
                             struct health *health);
/* Adds findings for keys that are unreadable or under-replicated. */
void health_of_replicas(struct volumes *volumes, const struct census_report *census,
                        unsigned wanted, struct health *health);
/* Adds those of a shard's problems that `health` does not contain yet. A shard
 * holds only some of the keys, so an effect on all keys is reduced to an effect on some. */
void health_merge_shard(struct health *health, const struct status_problems *problems,
                        unsigned shard, const char *address);
