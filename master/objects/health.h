/*
 * Whether the store can do what it is for: take a PUT, answer a GET. If not, why, and what to do
 * about it. There is one answer for all who ask: refusals of changes, /admin/ready, /admin/status
 * with `larder status`, and /admin/metrics.
 */
#ifndef LARDER_MASTER_HEALTH_H
#define LARDER_MASTER_HEALTH_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct buf;
struct census_report;
struct json;
struct master;
struct volumes;

/* What follows from a finding, from good to bad. */
enum health_effect {
    HEALTH_OK,
    HEALTH_WARNING,     /* nothing is refused, but somebody should look */
    HEALTH_SOME_READS,  /* GETs of some keys are refused */
    HEALTH_SOME_WRITES, /* PUTs of some keys are */
    HEALTH_SOME_KEYS,   /* … and their GETs */
    HEALTH_WRITES,      /* all PUTs are */
    HEALTH_ALL          /* … and all GETs */
};

enum { HEALTH_TEXT = 1024, HEALTH_FINDINGS = 16 };

struct health_finding {
    enum health_effect effect;
    char what[HEALTH_TEXT / 2];
    char advice[HEALTH_TEXT / 2]; /* sentences without the last full stop */
};

/* All that was found, the worst first. */
struct health {
    struct health_finding list[HEALTH_FINDINGS];
    size_t count;
};

/* Looks at everything. On any loop: it asks nobody who would have to be waited for. */
void health_assess(struct master *master, struct health *health);

/* The same without the other shards, and without the count of copies. */
void health_of_master(struct master *master, struct health *health);

/* The worst that was found; HEALTH_OK where nothing was. */
enum health_effect health_effect(const struct health *health);
/* True where the master should get requests: it takes PUTs, if not those of all keys. */
bool health_is_ready(const struct health *health);

/* The verdict in one sentence, without its full stop: "ready", "ready, but …", "writes are refused:
 * …". Only who is ready says that word. */
void health_sentence(const struct health *health, char text[HEALTH_TEXT]);

/* What a client is told whose change was refused with `st`: the verdict with its advice, in `text`,
 * which is returned; NULL where the store as a whole is no reason for it. */
const char *health_explain(struct master *master, enum status st,
                           char text[HEALTH_TEXT]) MUST_CHECK;

/* Appends "ready":…,"verdict":…,"problems":[…] as members of a JSON object, with a comma behind. */
void health_json(const struct health *health, struct buf *out);

/* Adds a finding. What is too long is cut. `advice` may be NULL. */
void health_add(struct health *health, enum health_effect effect, const char *advice,
                const char *format, ...) PRINTF_LIKE(4, 5);
/* Adds whether volumes that are drained have no others to which their copies can go. */
void health_of_draining(struct volumes *volumes, unsigned replicas, struct health *health);
/* Adds how many keys lack copies. */
void health_of_copies(struct volumes *volumes, const struct census_report *census, unsigned wanted,
                      struct health *health);
/* Adds those of a shard's "problems" that are new. They concern only some keys. */
void health_adopt(struct health *health, const struct json *problems, unsigned shard,
                  const char *address);

#endif
