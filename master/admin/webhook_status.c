/* See webhook_status.h. */
#include "master/admin/webhook_status.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/shards/broadcast.h"
#include "master/webhooks/webhooks.h"

/* --- Combining the shards --- */

static const struct json *targets_of(const struct shard_responses *all, size_t shard)
{
    return json_member(all->list[shard].json, "webhooks");
}

static void add_to_sum(struct webhook_reports *sum, const struct json *target)
{
    const char *name = string_member(target, "name"), *error = string_member(target, "error");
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
    uint64_t oldest_ms = json_unsigned(target, "oldest_seconds") * 1000;
    report->is_configured &= json_bool(json_member(target, "configured"), false);
    report->backlog += json_unsigned(target, "backlog");
    report->delivered += json_unsigned(target, "delivered");
    report->dropped += json_unsigned(target, "dropped");
    report->oldest_age_ms = oldest_ms > report->oldest_age_ms ? oldest_ms : report->oldest_age_ms;
    if (*error)
        (void)snprintf(report->error, sizeof report->error, "%s", error);
}

static void sum_shards(const struct shard_responses *all, struct webhook_reports *sum)
{
    sum->count = 0;
    for (size_t shard = 0; shard < all->map->count; shard++)
        for (size_t i = 0; i < json_count(targets_of(all, shard)); i++)
            add_to_sum(sum, json_item(targets_of(all, shard), i));
}

static bool has_target(const struct json *targets, const char *name)
{
    return json_bool(json_member(json_find(targets, "name", name), "configured"), false);
}

void webhook_status_compare(const struct shard_responses *all, struct health *health)
{
    struct webhook_reports sum;
    sum_shards(all, &sum);
    for (const struct webhook_report *report = sum.list; report < sum.list + sum.count; report++) {
        unsigned with = 0, without = 0;
        for (size_t i = 0; i < all->map->count; i++)
            if (all->list[i].json)
                *(has_target(targets_of(all, i), report->name) ? &with : &without) =
                    all->map->shards[i].name;
        if (with && without)
            health_add(health, HEALTH_WARNING, "Give all masters the same --webhooks file",
                       "shard %u has the webhook target '%s', but shard %u does not", with,
                       report->name, without);
    }
}

/* --- The pages --- */

void webhook_status_json(struct master *master, const struct shard_responses *all, struct buf *out)
{
    struct webhook_reports reports;
    if (all)
        sum_shards(all, &reports);
    else
        webhooks_get_reports(master->webhooks, &reports);
    if (!reports.count)
        return;
    json_open_array(out, "webhooks");
    for (size_t i = 0; i < reports.count; i++) {
        const struct webhook_report *report = &reports.list[i];
        json_open_object(out, NULL);
        json_put_text(out, "name", report->name);
        json_put_bool(out, "configured", report->is_configured);
        if (report->is_sender)
            json_put_uint(out, "backlog", report->backlog);
        json_put_uint(out, "oldest_seconds", report->oldest_age_ms / 1000);
        json_put_uint(out, "delivered", report->delivered);
        json_put_uint(out, "dropped", report->dropped);
        if (*report->error)
            json_put_text(out, "error", report->error);
        json_close_object(out);
    }
    json_close_array(out);
    json_break(out);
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
