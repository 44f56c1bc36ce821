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
enum verdict_effect {
    VERDICT_WELL,
    VERDICT_CARE,        /* nothing is refused, but somebody should look */
    VERDICT_SOME_READS,  /* GETs of some keys are refused */
    VERDICT_SOME_WRITES, /* PUTs of some keys are */
    VERDICT_SOME_KEYS,   /* … and their GETs */
    VERDICT_WRITES,      /* all PUTs are */
    VERDICT_ALL          /* … and all GETs */
};

enum { VERDICT_TEXT = 1024, VERDICT_FINDINGS = 16 };

struct verdict_finding {
    enum verdict_effect effect;
    char what[VERDICT_TEXT / 2];
    char advice[VERDICT_TEXT / 2]; /* sentences without the last full stop */
};

/* All that was found, the worst first. */
struct verdict {
    struct verdict_finding list[VERDICT_FINDINGS];
    size_t count;
};

/* Looks at everything. On any loop: it asks nobody who would have to be waited for. */
void verdict_look(struct master *master, struct verdict *verdict);

/* The same without the other shards, and without the count of copies. */
void verdict_of_master(struct master *master, struct verdict *verdict);

/* The worst that was found; VERDICT_WELL where nothing was. */
enum verdict_effect verdict_effect(const struct verdict *verdict);
/* True where the master should get requests: it takes PUTs, if not those of all keys. */
bool verdict_is_ready(const struct verdict *verdict);

/* The verdict in one sentence, without its full stop: "ready", "ready, but …", "writes are refused:
 * …". Only who is ready says that word. */
void verdict_sentence(const struct verdict *verdict, char text[VERDICT_TEXT]);

/* What a client is told whose change was refused with `st`: the verdict with its advice, in `text`,
 * which is returned; NULL where the store as a whole is no reason for it. */
const char *verdict_why(struct master *master, enum status st, char text[VERDICT_TEXT]) MUST_CHECK;

/* Appends "ready":…,"verdict":…,"problems":[…] as members of a JSON object, with a comma behind. */
void verdict_json(const struct verdict *verdict, struct buf *out);

/* Adds a finding. What is too long is cut. `advice` may be NULL. */
void verdict_add(struct verdict *verdict, enum verdict_effect effect, const char *advice,
                 const char *format, ...) PRINTF_LIKE(4, 5);
/* Adds whether volumes that are drained have no others to which their copies can go. */
void verdict_of_draining(struct volumes *volumes, unsigned replicas, struct verdict *verdict);
/* Adds how many keys lack copies. */
void verdict_of_copies(struct volumes *volumes, const struct census_report *census, unsigned wanted,
                       struct verdict *verdict);
/* Adds those of a shard's "problems" that are new. They concern only some keys. */
void verdict_adopt(struct verdict *verdict, const struct json *problems, unsigned shard,
                   const char *address);

#endif
