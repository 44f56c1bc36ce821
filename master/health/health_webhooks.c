/* Adds the findings about webhook targets to the health summary. None of them refuses a request. */

#include "master/context.h"
#include "master/health/health.h"
#include "master/shards/view.h"
#include "master/webhooks/webhooks.h"

enum { LATE_MS = 5 * 60 * 1000 };

#define TARGET_ADVICE "Check the receiver, and the target's line in the --webhooks file"

static void check_target(const struct webhook_report *report, const struct shard_view *view,
                         struct health *health)
{
    /* An error without a backlog means that the events cannot be read from the index. */
    bool is_unreadable = *report->error && !report->backlog;
    bool waits = report->backlog || report->oldest_age_ms || is_unreadable;
    const char *cause = report->is_configured ? report->error : "it is not in the --webhooks file";
    const char *colon = *cause ? ": " : "";
    const struct health_label holds = {PROBLEM_CODE_EVENTS_HOLD_SHARD, report->name, cause};

    if (waits && view->emptied && *cause)
        health_add_labeled(health, holds, HEALTH_WARNING,
                           TARGET_ADVICE ". To drop the events, run 'larder remove-shard --force'",
                           "shard %u cannot leave until the webhook target '%s' has its events: %s",
                           view->name, report->name, cause);
    else if (report->oldest_age_ms >= LATE_MS)
        health_add(health, HEALTH_WARNING, TARGET_ADVICE,
                   "events have waited for the webhook target '%s' for %u minutes%s%s",
                   report->name, (unsigned)(report->oldest_age_ms / 60000), colon, cause);
    else if (is_unreadable)
        health_add(health, HEALTH_WARNING, "Find the cause in the master's log",
                   "the events for the webhook target '%s' cannot be sent: %s", report->name,
                   report->error);
    else if (waits && !report->is_configured)
        health_add(health, HEALTH_WARNING,
                   "Add the target to the file on every master, or remove the bucket's rule",
                   "events wait for the webhook target '%s': %s", report->name, cause);
}

void health_of_webhooks(struct master *master, const struct shard_view *view, struct health *health)
{
    struct webhook_reports reports;
    if (webhooks_load_failed(master->webhooks))
        health_add(health, HEALTH_WARNING,
                   "Find the cause in the master's log, and correct the file",
                   "the --webhooks file could not be reloaded, so the old targets still apply");

    webhooks_get_reports(master->webhooks, &reports);
    for (size_t i = 0; i < reports.count; i++)
        check_target(&reports.list[i], view, health);
}
