/*
 * Describes an outage for `larder status`, the console and the alerts: its cause, the
 * consequences, and one next step. Problems that the cause does not explain follow separately.
 */
#pragma once

#include <stddef.h>
#include <time.h>

#include "common/base/buf.h"

struct status_problem;
struct store_status;
struct volume_list;

/* Neither text has a final period, and `advice` may be empty. */
struct outage_text_item {
    struct buf problem, advice;
};

struct outage_text {
    /* Complete sentences. They may start with a machine's name, so do not capitalize them. */
    struct buf cause, consequences, step;
    struct outage_text_item *others; /* Further causes, and independent problems. */
    size_t other_count, cause_count; /* The first `cause_count` of them are causes. */
    bool needs_availability; /* The status's "availability" reports something else as well. */
};

/* Returns false if there is no outage. The caller then shows the problems as they are. The text
 * must be freed in either case. */
[[nodiscard]] bool outage_text_compose(struct outage_text *outage_text,
                                       const struct store_status *status,
                                       const struct volume_list *volumes, time_t now);
void outage_text_free(struct outage_text *outage_text);

/* If `problem` is about unavailable volumes, and their causes are known, it appends the sentences
 * with those causes and their steps, and returns true. They replace the master's advice, which can
 * only list the possible causes. */
[[nodiscard]] bool outage_text_replace_advice(struct buf *out, const struct store_status *status,
                                              const struct volume_list *volumes,
                                              const struct status_problem *problem, time_t now);

/* Returns the advice for one of the status's problems that fits how the store is run. */
const char *outage_text_advice(const struct store_status *status,
                               const struct status_problem *problem);
