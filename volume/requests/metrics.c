/*
 * Handles GET /admin/metrics, which returns metrics in the Prometheus text format. It reports the
 * last known state and does not touch any disk.
 */
#include "volume/requests/metrics.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/version.h"
#include "common/http/http_tls.h"
#include "common/http/server/http_latency.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/deposits.h"
#include "volume/requests/flow.h"
#include "volume/scrub/scrub.h"
#include "volume/service.h"

void metrics_record_response(const struct service *service, struct http_latency *latency,
                             const struct http_request *req)
{
    size_t len, route_len;
    const char *path = http_request_path(req, &len);
    enum http_kind kind = http_kind_of_method(req);
    if (flow_admin_route(service, req, &route_len))
        kind = HTTP_KIND_ADMIN;
    else if (kind == HTTP_KIND_GET && len && path[len - 1] == '/')
        kind = HTTP_KIND_LIST;
    http_latency_record(latency, kind, req);
}

static void add_head(struct buf *text, const char *name, const char *type, const char *help)
{
    buf_addf(text, "# HELP larder_volume_%s %s\n# TYPE larder_volume_%s %s\n", name, help, name,
             type);
}

static void add_metric(struct buf *text, const char *name, const char *type, const char *help,
                       uint64_t value)
{
    add_head(text, name, type, help);
    buf_addf(text, "larder_volume_%s %" PRIu64 "\n", name, value);
}

static void add_requests(struct buf *text, const struct service_counters *counters)
{
    const struct {
        const char *kind;
        uint64_t count;
    } kinds[] = {{"put", counters->puts},
                 {"get", counters->gets},
                 {"delete", counters->deletes},
                 {"unlink", counters->unlinks},
                 {"list", counters->lists}};

    add_head(text, "operations_total", "counter", "Operations started, by kind.");
    for (size_t i = 0; i < countof(kinds); i++)
        buf_addf(text, "larder_volume_operations_total{kind=\"%s\"} %" PRIu64 "\n", kinds[i].kind,
                 kinds[i].count);

    add_metric(text, "value_bytes_written_total", "counter",
               "Bytes of objects that were stored and acknowledged.", counters->bytes_written);
    /* A batch also counts as one `admin` request, in addition to the requests in it. */
    add_metric(text, "batches_total", "counter", "Batches of small requests that were accepted.",
               counters->batches);
    add_metric(text, "batched_requests_total", "counter", "Requests that arrived inside a batch.",
               counters->batched_requests);

    add_metric(text, "holes_total", "counter",
               "Reads redirected to a master because the replica was missing or corrupt.",
               counters->sent_to_master);
    add_metric(text, "reads_verified_total", "counter",
               "Reads that were compared with an MD5 or with block checksums.",
               counters->reads_verified);
    add_metric(text, "lookups_failed_total", "counter",
               "Reads of files without an MD5 attribute for which no master supplied the MD5.",
               counters->lookups_failed);
    add_metric(text, "reads_damaged_total", "counter",
               "Reads that found a corrupt or unreadable replica.", counters->reads_corrupt);

    add_metric(text, "gathers_total", "counter", "Requests that read an object from its fragments.",
               counters->gathers);
    add_metric(text, "gathers_failed_total", "counter",
               "Requests that could not read enough fragments.", counters->gathers_failed);
    add_metric(text, "computed_bytes_total", "counter",
               "Bytes of fragments that were computed from other fragments.",
               counters->bytes_computed);
}

static void add_http(struct buf *text, const struct service_lane *lanes)
{
    struct http_server_stats sum = {};
    struct http_latency latency = {};
    for (const struct service_lane *lane = lanes; lane; lane = lane->next) {
        http_stats_add(&sum, http_server_stats(lane->http));
        http_latency_add(&latency, lane->latency);
    }

    add_head(text, "answers_total", "counter", "Responses by status class.");
    for (unsigned i = 2; i < countof(sum.responses); i++)
        buf_addf(text, "larder_volume_answers_total{class=\"%uxx\"} %" PRIu64 "\n", i,
                 (uint64_t)sum.responses[i]);

    add_metric(text, "requests_total", "counter", "HTTP requests received.", sum.requests);
    add_metric(text, "connections", "gauge", "Open connections.", sum.connections);
    add_metric(text, "connections_total", "counter", "Connections accepted.", sum.accepted);
    add_metric(text, "connections_refused_total", "counter", "Connections refused.", sum.refused);
    add_metric(text, "received_bytes_total", "counter", "Bytes received.", sum.bytes_in);
    add_metric(text, "sent_bytes_total", "counter", "Bytes sent.", sum.bytes_out);

    add_head(text, "request_duration_seconds", "histogram", HTTP_LATENCY_HELP);
    http_latency_metrics(&latency, "larder_volume_request_duration_seconds", "", text);
}

/* The metrics that have one series per disk. Prometheus requires all lines of a metric to be
 * together, so there is one pass over the disks for each metric. */
static const struct {
    const char *name, *type, *help;
    size_t offset; /* The offset of the value in struct subvolume_report, or 0 for the state. */
} disk_metrics[] = {
    {"subvolume_free_bytes", "gauge", "Free space for new objects.",
     offsetof(struct subvolume_report, free)},
    {"subvolume_total_bytes", "gauge", "Size of the file system.",
     offsetof(struct subvolume_report, total)},
    {"subvolume_errors_total", "counter", "Disk errors since startup.",
     offsetof(struct subvolume_report, errors)},
    {"subvolume_quarantined", "gauge", "Corrupt replicas in the quarantine.",
     offsetof(struct subvolume_report, quarantined)},
    {"subvolume_stalled_seconds", "gauge", "How long the disk's syncs have been stalled, or 0.",
     offsetof(struct subvolume_report, stalled_ms)},
    {"subvolume_state", "gauge", "1 for the disk's current state, 0 for the others.", 0},
};

struct pass {
    struct buf *text;
    size_t metric;
};

/* Appends the current metric for one disk. Disk names need no escaping. The state metric has a line
 * for every possible state, so that alerts can select a state by name and a change leaves no stale
 * series. */
static void add_subvolume(void *arg, struct subvolume *sub)
{
    const struct pass *pass = arg;
    const char *name = disk_metrics[pass->metric].name;
    size_t offset = disk_metrics[pass->metric].offset;
    struct subvolume_report report;
    subvolume_report(sub, &report);
    if (!report.present)
        return;

    report.stalled_ms /= 1000; /* The metric is in seconds. */
    if (offset)
        buf_addf(pass->text, "larder_volume_%s{subvolume=\"%s\"} %" PRIu64 "\n", name, report.name,
                 *(const uint64_t *)((const char *)&report + offset));
    for (int state = SUBVOLUME_UP; !offset && state <= SUBVOLUME_MISSING; state++)
        buf_addf(pass->text, "larder_volume_%s{subvolume=\"%s\",state=\"%s\"} %d\n", name,
                 report.name, subvolume_state_text((enum subvolume_state)state),
                 (int)report.state == state);
}

static void add_deposits(struct buf *text, struct deposit_counts counts)
{
    add_metric(text, "deposits", "gauge", "Uploads from followers that wait for the leader.",
               counts.waiting);
    add_metric(text, "deposits_adopted_total", "counter", "Deposits that the leader asked for.",
               counts.adopted);
    add_metric(text, "deposits_discarded_total", "counter",
               "Complete deposits whose upload then failed.", counts.discarded);
    add_metric(text, "deposits_expired_total", "counter",
               "Deposits that no master asked for in time.", counts.expired);
}

void admin_metrics_start(struct service *service, struct http_request *req)
{
    SCOPED_BUF text = {};
    struct scrub_report scrub;
    scrub_report(service->scrub, &scrub);

    add_head(&text, "build_info", "gauge", "Always 1; the label gives the version.");
    buf_adds(&text, "larder_volume_build_info{version=\"" LARDER_VERSION "\"} 1\n");
    add_requests(&text, &service->counters);
    add_deposits(&text, deposits_count(service->deposits));
    add_http(&text, service->lanes);

    for (size_t i = 0; i < countof(disk_metrics); i++) {
        struct pass pass = {&text, i};
        add_head(&text, disk_metrics[i].name, disk_metrics[i].type, disk_metrics[i].help);
        subvolumes_each(service->disks, add_subvolume, &pass);
    }

    add_metric(&text, "scrub_running", "gauge", "1 while a scrub round is in progress.",
               scrub.running);
    add_metric(&text, "scrub_values", "gauge", "Objects read in the current or last round.",
               scrub.objects);
    add_metric(&text, "scrub_bytes", "gauge", "Bytes read in the current or last round.",
               scrub.bytes);
    add_metric(&text, "scrub_finished_seconds", "gauge", "Unix time at which the last round ended.",
               scrub.finished / 1000);
    add_metric(&text, "damaged_values_total", "counter", "Corrupt replicas found.",
               scrub_corrupt_total(service->scrub));
    add_metric(&text, "damaged_values_untold", "gauge",
               "Corrupt replicas not yet reported to a master.", scrub.unreported);

    add_metric(&text, "pool_queued", "gauge", "Jobs waiting for a disk.",
               disk_queues_waiting(service->queues));
    add_metric(&text, "log_lines_lost_total", "counter",
               "Log lines that could not be written to standard error.", log_lost());
    add_metric(&text, "start_time_seconds", "gauge", "Unix time at which the process started.",
               service->started_ms / 1000);
    http_tls_metrics("larder_volume_", &text);

    http_text_reply(req, 200, HTTP_TEXT_METRICS, &text);
}
