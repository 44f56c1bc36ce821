/* The problems that /admin/status reports. Each has an effect on clients, and usually advice. */
#pragma once

#include "common/protocol/wire.h"

/* The effect of a problem on clients, from best to worst. */
enum health_effect {
    HEALTH_OK,          /* There is no problem. */
    HEALTH_WARNING,     /* No request is refused, but an operator should investigate. */
    HEALTH_SOME_READS,  /* GETs of some keys are refused. */
    HEALTH_SOME_WRITES, /* PUTs of some keys are refused. */
    HEALTH_SOME_KEYS,   /* PUTs and GETs of some keys are refused. This needs shards. */
    HEALTH_WRITES,      /* All PUTs are refused. */
    HEALTH_ALL          /* All PUTs and GETs are refused. */
};

/* A problem has a code if a client must recognize it, mostly as the consequence of an outage,
 * without reading its text. The codes' names in problems.c never change. If a comment names a
 * subject, the problem has that in `subject`. */
enum problem_code {
    PROBLEM_CODE_NONE,                /* It has no code, or one of a newer release. */
    PROBLEM_CODE_VOLUMES_UNAVAILABLE, /* /admin/volumes has their states. */
    PROBLEM_CODE_VOLUMES_SILENT,      /* Too few respond for this master to write. */
    PROBLEM_CODE_NO_VOLUMES,          /* The index lists none. */

    /* These two are used only if every missing replica is on a disk that cannot be used now. */
    PROBLEM_CODE_REPLICAS_MISSING,
    PROBLEM_CODE_OBJECTS_UNAVAILABLE,
    PROBLEM_CODE_REPLICAS_LOST, /* Some of the missing replicas were lost on a working disk. */

    PROBLEM_CODE_NO_INDEX,          /* This master of a cluster has not received one. */
    PROBLEM_CODE_INDEX_UNCONFIRMED, /* It is empty, and may be the wrong one. */
    PROBLEM_CODE_INDEX_MISSING,     /* Its directory has disappeared. */
    PROBLEM_CODE_NO_ACCESS_KEYS,    /* They come with the index. */
    PROBLEM_CODE_NOT_PROVISIONED,

    PROBLEM_CODE_NO_QUORUM,
    PROBLEM_CODE_ETCD_DOWN, /* The subject is the member's URL. */

    /* The subject is the master's address. Without one, it is the master that sent the status. */
    PROBLEM_CODE_MASTER_SICK, /* `cause` says why. */
    PROBLEM_CODE_MASTER_UNREACHABLE,
    PROBLEM_CODE_MASTER_LACKS_VOLUMES,
    PROBLEM_CODE_INDEX_DISK_FULL,

    /* A leaving shard has undelivered events. The subject is their target; `cause` says why. */
    PROBLEM_CODE_EVENTS_HOLD_SHARD,

    /* These two cause no alert. */
    PROBLEM_CODE_LOSS_ACKNOWLEDGED,
    PROBLEM_CODE_ALERTS_FAIL /* The subject is the address of the machine that sends them. */
};

struct status_problem {
    const char *problem;
    const char *advice;         /* What to do, without a final period. It may be "". */
    enum health_effect refuses; /* An effect of a newer release is read as HEALTH_ALL. */
    const char *refuses_text;   /* The reader sets this to the words that were sent. */
    enum problem_code code;
    const char *subject, *cause; /* Each is "" if the problem has none. */
    /* `suggests_lost` is true if the advice is to give up a volume or a disk. It is written only
     * with `has_suggests_lost`, for the master that combines the shards, but is always read. */
    bool suggests_lost, has_suggests_lost;
};

/* The worst problem comes first. */
struct status_problems {
    struct status_problem *list;
    size_t count;
};

void wire_problems(struct wire *wire, struct status_problems *problems);

/* Returns the first problem with this code, or NULL. */
const struct status_problem *problems_find(const struct status_problems *problems,
                                           enum problem_code code);

/* The next functions keep a text from being shown twice. They do not depend on its wording. */

/* Returns true if `text` is empty, or is quoted by a problem or its advice. */
bool problems_quote(const struct status_problems *problems, const char *text);
/* Returns true if problem `i` has no advice, and an earlier problem quotes it. */
bool problems_is_repetition(const struct status_problems *problems, size_t i);
/* Returns true if `sentence` quotes the problem. */
bool problem_is_quoted_in(const struct status_problem *problem, const char *sentence);
