/* Turns what `larder status` would show into the problems of rule.h, and into a message's text. */
#pragma once

#include "common/base/buf.h"
#include "tools/larder/server/alerts/rule.h"

struct store_status;
struct volume_list;

struct alert_findings {
    struct alert_check check;
    struct buf text; /* Lines that say what has happened, and what to do. The caller frees it. */
    bool has_failing_sender; /* Some machine cannot deliver its alerts or its heartbeat. */
};

/* Fills a zeroed struct. `status` is NULL if no master has responded. */
void alert_findings_collect(struct alert_findings *findings, const struct store_status *status,
                            const struct volume_list *volumes);
/* Appends the message that the machine `host` sends. Its first line is a summary. */
void alert_findings_describe(const struct alert_findings *findings, enum alert_event event,
                             const char *host, struct buf *out);
