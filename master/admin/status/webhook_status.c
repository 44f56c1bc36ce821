/* Reports on the webhook targets in the status and the metrics, and sums them over the shards. */
#include "master/admin/status/webhook_status.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "master/admin/status/status_shards.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/webhooks/webhooks.h"

/* --- Combining the shards --- */

/*
 * Adds one shard's figures for a target to the entry of that name, which is created if necessary. A
 * new target is ignored if `sum` is full.
 */
static void add_to_sum(struct webhook_reports *sum, const struct status_webhook *target)
{
    const char *name = target->name, *error = target->error;
    struct webhook_report *report = sum->list;
    while (report < sum->list + sum->count && strcmp(report->name, name) != 0)
        report++;
    if (report == sum->list + WEBHOOK_REPORTS_MAX)
        return;
    if (report == sum->list + sum->count) {
        *report = (struct webhook_report){.is_configured = true, .is_sender = true};
        (void)snprintf(report->name, sizeof report->name, "%s", name);
        sum->count++;
    }

    uint64_t oldest_ms = target->oldest_seconds * 1000;
    report->is_configured &= target->configured;
    report->backlog += target->backlog;
    report->delivered += target->delivered;
    report->dropped += target->dropped;
    report->oldest_age_ms = oldest_ms > report->oldest_age_ms ? oldest_ms : report->oldest_age_ms;
    if (*error)
        (void)snprintf(report->error, sizeof report->error, "%s", error);
}

static void sum_shards(const struct shard_statuses *shards, struct webhook_reports *sum)
{
    sum->count = 0;
    for (size_t shard = 0; shard < shards->count; shard++)
        for (size_t i = 0; i < shards->list[shard].webhook_count; i++)
            add_to_sum(sum, &shards->list[shard].webhooks[i]);
}

static bool has_target(const struct store_status *status, const char *name)
{
    for (size_t i = 0; i < status->webhook_count; i++)
        if (!strcmp(status->webhooks[i].name, name))
            return status->webhooks[i].configured;
    return false;
}

void webhook_status_compare(const struct shard_statuses *shards, struct health *health)
{
    struct webhook_reports sum;
    sum_shards(shards, &sum);
    for (const struct webhook_report *report = sum.list; report < sum.list + sum.count; report++) {
        /* A shard that has the target, and one that lacks it, or 0. */
        unsigned with = 0, without = 0;
        for (size_t i = 0; i < shards->count; i++) {
            if (!shards->all->list[i].json)
                continue;
            if (has_target(&shards->list[i], report->name))
                with = shards->all->map->shards[i].name;
            else
                without = shards->all->map->shards[i].name;
        }

        if (with && without)
            health_add(health, HEALTH_WARNING, "Give all masters the same --webhooks file",
                       "shard %u has the webhook target '%s', but shard %u does not", with,
                       report->name, without);
    }
}

/* --- The pages --- */

void webhook_status_fill(struct master *master, const struct shard_statuses *shards,
                         struct store_status *status)
{
    struct wire_memory *memory = &status->memory;
    struct webhook_reports reports;
    if (shards)
        sum_shards(shards, &reports);
    else
        webhooks_get_reports(master->webhooks, &reports);

    status->webhooks = wire_allocate(memory, reports.count, sizeof *status->webhooks);
    for (size_t i = 0; i < reports.count; i++) {
        const struct webhook_report *report = &reports.list[i];
        status->webhooks[status->webhook_count++] =
            (struct status_webhook){.name = wire_copy(memory, report->name),
                                    .configured = report->is_configured,
                                    .has_backlog = report->is_sender,
                                    .backlog = report->backlog,
                                    .oldest_seconds = report->oldest_age_ms / 1000,
                                    .delivered = report->delivered,
                                    .dropped = report->dropped,
                                    .error = wire_copy(memory, report->error)};
    }
}

enum figure { BACKLOG, OLDEST, FAILING, DELIVERED, DROPPED, FIGURES };

static const struct {
    const char *name, *type, *help;
} metrics[FIGURES] = {
    {"larder_webhook_backlog", "gauge", "Events that wait for the target; 0 on a follower."},
    {"larder_webhook_oldest_seconds", "gauge", "Age of the oldest event that waits."},
    {"larder_webhook_failing", "gauge", "1 if an event has failed, and waits for its retry."},
    {"larder_webhook_delivered_total", "counter", "Events that the target has accepted."},
    {"larder_webhook_dropped_total", "counter", "Events that were dropped at a limit."},
};

void webhook_status_metrics(struct master *master, struct buf *out)
{
    struct webhook_reports reports;
    unsigned shard = shards_active(master->shards) ? shards_self(master->shards) : 0;
    webhooks_get_reports(master->webhooks, &reports);

    for (enum figure figure = 0; reports.count && figure < FIGURES; figure++) {
        const char *name = metrics[figure].name;
        buf_addf(out, "# HELP %s %s\n# TYPE %s %s\n", name, metrics[figure].help, name,
                 metrics[figure].type);

        for (size_t i = 0; i < reports.count; i++) {
            const struct webhook_report *report = &reports.list[i];
            const uint64_t values[FIGURES] = {report->backlog, report->oldest_age_ms / 1000,
                                              *report->error != '\0', report->delivered,
                                              report->dropped};
            buf_addf(out, "%s{target=\"%s", name, report->name);
            if (shard)
                buf_addf(out, "\",shard=\"%u", shard);
            buf_addf(out, "\"} %" PRIu64 "\n", values[figure]);
        }
    }
}
