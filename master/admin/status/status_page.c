/*
 * This file handles GET /admin/status, which returns JSON, and GET /admin/metrics, which returns
 * the Prometheus text format. Both query the master's thread-safe modules one after another, so
 * their numbers are not a consistent snapshot.
 *
 * common/protocol/reports/store_status.h describes the status.
 */
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/base/version.h"
#include "common/http/http_tls.h"
#include "common/http/server/http_latency.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "master/access_log/access_log.h"
#include "master/access_log/traffic.h"
#include "master/admin/admin.h"
#include "master/admin/offsite_route.h"
#include "master/admin/status/availability.h"
#include "master/admin/status/bucket_metrics.h"
#include "master/admin/status/erasure_status.h"
#include "master/admin/status/status_shards.h"
#include "master/admin/status/survival.h"
#include "master/admin/status/totals_page.h"
#include "master/admin/status/traffic_page.h"
#include "master/admin/status/webhook_status.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/index.h"
#include "master/index/keylock.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/repair/erasure/conversion.h"
#include "master/repair/janitor.h"
#include "master/shards/upgrade.h"
#include "master/shards/view.h"
#include "master/volumes/layout.h"
#include "master/volumes/placement/code_fit.h"
#include "master/volumes/placement/forecast.h"
#include "master/volumes/volumes_state.h"

enum {
    SHARD_MS = 1500, /* The timeout for a shard's status response. */
    ROSTER_MS = 1000 /* After this time, the response goes without the roster. */
};

/* --- Reading the roster --- */

/* A request for a page. It first reads the roster and the offsite copies on the thread pool. The
 * pages are needed most when the index disk hangs, so the read may outlast the response. The same
 * job makes the status's forecast, which takes many milliseconds in a large store. */
struct page_request {
    struct worker *worker;
    struct http_request *req;
    void (*respond)(struct page_request *request); /* It must call release() after responding. */
    /* A copy of `read` if the job was done in time, and otherwise zero. */
    struct availability_input input;
    unsigned references;        /* One for the response, and one while the job is on the pool. */
    struct loop_timer *timeout; /* NULL once `respond` has been called. */
    struct pool_job job;
    bool wants_roster;
    bool wants_forecast, is_read; /* `is_read` says that the job was done in time. */
    /* The remaining members belong to the job until it is done. */
    struct availability_input read;
    struct forecast forecast;
    bool has_forecast, has_offsite;
    struct offsite_copies offsite;
};

static void release(struct page_request *request)
{
    if (--request->references)
        return;
    roster_free(request->read.roster);
    free(request);
}

/*
 * Responds with whatever has been read. It runs when the job is done or after ROSTER_MS, whichever
 * comes first.
 */
static void stop_waiting(void *arg)
{
    struct page_request *request = arg;
    loop_timer_free(request->timeout);
    request->timeout = NULL;
    request->respond(request);
}

/* Estimates how many more bytes the store can accept. Returns false if there is no estimate. */
static bool make_forecast(struct master *master, struct forecast *forecast)
{
    const struct config *config = master->config;
    char why[CODE_FIT_WHY];
    if (!forecast_space(master->volumes, config->replicas, config->min_replicas, forecast))
        return false;
    if (config->erasure.data &&
        code_fit_check(master->volumes, config->erasure, config->replicas, why))
        forecast->coded_bytes = forecast_coded_space(master->volumes, &config->erasure);
    return true;
}

static void read_input(void *arg)
{
    struct page_request *request = arg;
    struct master *master = request->worker->master;
    if (request->wants_roster)
        availability_read(master, &request->read);
    request->has_offsite = offsite_route_read(master, &request->offsite) == ST_OK;
    if (request->wants_forecast)
        request->has_forecast = make_forecast(master, &request->forecast);
}

/* Runs when the job is done. If the timeout has come first, it only drops the job's reference. */
static void input_read(void *arg)
{
    struct page_request *request = arg;
    if (!request->timeout) {
        release(request);
        return;
    }

    request->references--;
    request->input = request->read;
    request->is_read = true;
    stop_waiting(request);
}

static void begin_page(struct worker *worker, struct http_request *req, bool wants_forecast,
                       void (*respond)(struct page_request *request))
{
    struct page_request *request = xmalloc(sizeof *request);
    *request = (struct page_request){
        .worker = worker,
        .req = req,
        .respond = respond,
        .references = 1,
        /* A shard that collects the parts of a status does not use the others' availability. */
        .wants_roster = !http_request_has(req, "part"),
        .wants_forecast = wants_forecast,
        .timeout = loop_timer_new(worker->loop, stop_waiting, request),
        .job = {.run = read_input, .done = input_read, .arg = request, .loop = worker->loop}};

    if (pool_submit(worker->master->pool, &request->job)) {
        request->references++;
        loop_timer_set(request->timeout, ROSTER_MS);
    } else {
        stop_waiting(request);
    }
}

/* Returns the HTTP statistics summed over all event loops. */
static struct http_server_stats sum_http_stats(const struct master *master)
{
    struct http_server_stats sum = {};
    for (size_t i = 0; i < master->worker_count; i++) {
        http_stats_add(&sum, http_server_stats(master->workers[i].server));
        if (master->workers[i].s3)
            http_stats_add(&sum, http_server_stats(master->workers[i].s3));
    }
    return sum;
}

/* --- Capacity and the total size of objects --- */

/* measure_capacity() estimates the mean object size from a sample. The sample must have at least
 * SAMPLE objects, or at least 1/SAMPLE_PART of all replicas. is_counted() remembers at most DEVICES
 * file systems. */
enum { SAMPLE = 10000, SAMPLE_PART = 10, DEVICES = 4096 };

struct capacity {
    uint64_t total, free;  /* The size and free space of the available volumes, in bytes. */
    uint64_t used, usable; /* Their space in use, and their free space without the reserves. */
    uint64_t object_bytes; /* The size of one replica of every object. It may be an estimate. */
    bool at_most;          /* `object_bytes` is an upper bound that may include unrelated files. */
    uint64_t devices[DEVICES]; /* The file systems that have been counted. */
    size_t device_count;
};

/* Returns true if a file system has been counted already. Otherwise, marks it as counted. */
static bool is_counted(struct capacity *capacity, uint64_t device)
{
    for (size_t i = 0; i < capacity->device_count; i++)
        if (capacity->devices[i] == device)
            return true;
    if (capacity->device_count < DEVICES)
        capacity->devices[capacity->device_count++] = device;
    return false;
}

/* Adds a volume's size and free space. A file system that several volumes share is counted once,
 * unless they report no device IDs. */
static void add_capacity(struct capacity *capacity, const struct volume *volume,
                         unsigned subvolumes)
{
    if (volume->subvolume_count == 0 || !volume->subvolumes[0].device) {
        capacity->total += volume->total;
        capacity->free += volume->free;
        capacity->used += volume->used;
        capacity->usable += volume->usable;
        return;
    }

    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        if (!volume_readable(disk->state) ||
            !layout_holds_objects(volume, subvolumes, disk->name) ||
            is_counted(capacity, disk->device))
            continue;
        capacity->total += disk->total;
        capacity->free += disk->free;
        capacity->used += disk->used;
        capacity->usable += disk->usable;
    }
}

/* Fills in `capacity`. Objects with no size in the index are assumed to have the mean size of a
 * sample. The sample consists of the objects written since this master started and those read by
 * the current or last scrub of each volume. A scrub reads objects in the order of their keys'
 * hashes, so even an unfinished scrub is a random sample. If the sample is too small, the used disk
 * space serves as an upper bound. */
static void measure_capacity(struct master *master, const struct census_report *census,
                             struct capacity *capacity)
{
    struct volumes *volumes = master->volumes;
    uint64_t objects;
    uint64_t bytes;
    /* The number of stored replicas, with each erasure-coded object counted once. */
    uint64_t copies = census->count.coded;
    *capacity = (struct capacity){.object_bytes = census->bytes};
    changes_sizes(master->changes, &objects, &bytes);

    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed || !volume_readable(volume->state))
            continue;
        add_capacity(capacity, volume, volumes->subvolumes);
        objects += volume->scrub_objects;
        bytes += volume->scrub_bytes;
    }
    (void)pthread_rwlock_unlock(&volumes->lock);

    for (unsigned i = 1; i <= CENSUS_REPLICAS; i++)
        copies += i * census->count.replicas[i];
    if (!copies || census->sized == census->keys)
        return;

    capacity->at_most = !objects || (objects < SAMPLE && objects < copies / SAMPLE_PART);
    if (capacity->at_most)
        capacity->object_bytes = (uint64_t)((double)(capacity->total - capacity->free) /
                                            (double)copies * (double)census->keys);
    else
        capacity->object_bytes +=
            (uint64_t)((double)bytes / (double)objects * (double)(census->keys - census->sized));
}

/* --- GET /admin/status --- */

static void add_store(struct master *master, struct store_status *status)
{
    const struct config *config = master->config;
    char id[IDENTITY_SIZE + 1];
    index_id(master->index, id);
    status->version = LARDER_VERSION;
    status->id = wire_copy(&status->memory, id);
    status->sequence = index_sequence(master->index);
    status->uptime = (loop_now_ms() - master->started_ms) / 1000;
    status->restored = trust_needs_reconciling(master);
    status->restored_made = index_restored_made_ms(master->index);
    status->takeover = index_is_takeover(master->index);
    status->replicas = config->replicas;
    status->min_replicas = config->min_replicas;
    status->subvolumes = config->subvolumes;
    status->volumes = volumes_members(master->volumes);

    SCOPED_BUF laggard = {};
    bool is_unfinished = upgrade_check(master, LARDER_VERSION, NULL, &laggard) == ST_CONFLICT;
    status->unfinished_upgrade =
        is_unfinished ? wire_copy(&status->memory, buf_text(&laggard)) : "";
}

static void add_index(struct master *master, struct store_status *status)
{
    enum status st = index_health(master->index);
    status->index = st ? status_text(st) : "ok";
    status->damaged_records = index_corrupt_count(master->index);
    status->queues.commits = index_queued(master->index);
    status->queues.pool = pool_queued(master->pool);
    status->queues.locked_keys = keylock_count(master->locks);
}

/* The event loop makes the forecast itself only if the pool was full or too slow. */
static bool get_forecast(const struct page_request *request, struct forecast *forecast)
{
    if (!request->is_read)
        return request->wants_forecast && make_forecast(request->worker->master, forecast);
    *forecast = request->forecast;
    return request->has_forecast;
}

static void add_room(const struct page_request *request, const struct census_report *census,
                     struct status_room *room)
{
    struct master *master = request->worker->master;
    struct capacity capacity;
    struct forecast forecast;
    measure_capacity(master, census, &capacity);
    *room = (struct status_room){.total = capacity.total,
                                 .free = capacity.free,
                                 .values_estimate = capacity.object_bytes,
                                 .at_most = capacity.at_most,
                                 .used = capacity.used,
                                 .usable = capacity.usable};

    if (!get_forecast(request, &forecast))
        return;
    room->has_fits = true;
    room->fits = forecast.bytes;
    room->fits_replicas = forecast.replicas;
    room->fits_in_zones = forecast.bytes_in_zones;
    room->has_fits_coded = master->config->erasure.data != 0;
    room->fits_coded = forecast.coded_bytes;
}

static void add_requests(const struct master *master, struct status_requests *requests)
{
    struct http_server_stats sum = sum_http_stats(master);
    requests->connections = sum.connections;
    requests->total = sum.requests;
    requests->refused = sum.refused;
    /* The index is the status class, from 2xx to 5xx. */
    for (int i = 2; i < 6; i++)
        requests->responses[i] = sum.responses[i];
}

static bool knows_offsite(const struct page_request *request)
{
    return request->is_read && request->has_offsite;
}

static void add_offsite(const struct page_request *request, const struct shard_statuses *shards,
                        struct store_status *status)
{
    status->offsite_unknown = !knows_offsite(request);
    if (!status->offsite_unknown)
        status->offsite = request->offsite;

    for (size_t i = 0; shards && i < shards->count; i++) {
        offsite_copies_merge(&status->offsite, &shards->list[i].offsite);
        status->offsite_unknown |= shards->list[i].offsite_unknown;
    }
}

/* Only `larder server` sends alerts, so a store without a roster is not said to lack them. */
static void add_precautions(const struct roster *roster, struct store_status *status)
{
    status->secured = secret_is_set();
    status->lacks_alerts =
        roster && !roster->options[SHARED_ALERT] && !roster->options[SHARED_HEARTBEAT];
}

/* Sends the status. `shards` is NULL to describe only this master. */
static void reply_status(const struct page_request *request, const struct shard_statuses *shards)
{
    struct master *master = request->worker->master;
    const struct config *config = master->config;
    /* With ?part, another master wants this shard's share of a combined status
     * (status_shards.h). */
    bool part = http_request_has(request->req, "part");
    SCOPED_STATUS status = {.has_shard = shards_active(master->shards)};
    SCOPED_BUF text = {};
    struct availability availability;
    struct health health;
    struct census_report census;

    if (!shards)
        janitor_counters(master->janitor, &status.work, &status.settled);
    if (shards || part)
        health_of_master(master, &health);
    else
        health_assess(master, &health);
    census_get_report(master->census, &census);
    add_room(request, &census, &status.room);
    struct survival survival = survival_assess(master, &census);

    if (shards) {
        status_fill_shards(shards, &status);
        status_sum_census(shards, &census);
        status_merge_survival(shards, &census, &survival);
        status_add_problems(shards, &health);
        webhook_status_compare(shards, &health);
        health_of_replicas(master->volumes, &census, config->replicas, &health);
    }

    health_of_returns(master, request->input.roster, &health);
    health_of_alerts(request->input.roster, &health);
    status.room.exact = census.exact;
    health_fill_status(&health, part && status.has_shard, &status);
    survival_fill_status(&survival, &census, config, &status);

    add_store(master, &status); /* The notes on availability depend on `takeover`. */
    availability_assess(&availability, master, &request->input, &census, &survival);
    availability_fill_status(&availability, &status);
    availability_free(&availability);

    add_index(master, &status);
    census_fill_status(&census, config->replicas, &status);
    erasure_status_fill(master, shards, &census, &status);
    totals_page_fill_status(master, shards, &status);
    webhook_status_fill(master, shards, &status);
    add_offsite(request, shards, &status);
    add_precautions(request->input.roster, &status);

    if (!shards)
        janitor_fill_status(master->janitor, &status);
    if (part)
        status_fill_part(master, &census, &status);
    if (status.has_shard)
        status.shard = shards_self(master->shards);
    cluster_fill_status(master->cluster, &status);
    add_requests(master, &status.requests);

    store_status_write(&status, &text);
    http_text_reply(request->req, 200, HTTP_TEXT_JSON, &text);
}

/* Responds when the shards' statuses have arrived. A master that has not joined the store yet
 * reports only its own. */
static void status_gathered(void *arg, const struct shard_responses *all)
{
    struct page_request *request = arg;
    struct shard_statuses shards;
    shard_statuses_read(&shards, all);
    reply_status(request, all->map->self ? &shards : NULL);
    shard_statuses_free(&shards);
    release(request);
}

static void gather_status(struct page_request *request)
{
    if (shards_should_broadcast(request->worker, request->req)) {
        shards_broadcast(request->worker, "GET", STATUS_PART, SHARD_MS, status_gathered, request);
    } else {
        reply_status(request, NULL);
        release(request);
    }
}

void status_page_start(struct worker *worker, struct http_request *req)
{
    begin_page(worker, req, !http_request_has(req, "part"), gather_status);
}

/* --- GET /admin/metrics --- */

struct metric {
    const char *name; /* Names of counters end in "_total". All others are gauges. */
    const char *help;
    uint64_t value;
};

/* Appends metrics in the Prometheus text format, version 0.0.4. If `shard` is not 0, each sample
 * gets it as a label, so that the samples of different shards can be added up. */
static void add_metrics(struct buf *out, unsigned shard, const struct metric *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *name = list[i].name;
        const char *type = strcmp(strrchr(name, '_'), "_total") == 0 ? "counter" : "gauge";
        buf_addf(out, "# HELP %s %s\n# TYPE %s %s\n%s", name, list[i].help, name, type, name);
        if (shard)
            buf_addf(out, "{shard=\"%u\"}", shard);
        buf_addf(out, " %" PRIu64 "\n", list[i].value);
    }
}

static void add_shard_metrics(const struct shard_view *view, struct buf *out)
{
    const struct metric store[] = {
        {"larder_shards", "Number of shards in the store.", view->count},
        {"larder_shards_away", "Other shards that are down or have an outdated index.",
         view->unavailable},
    };
    const struct metric shard[] = {
        {"larder_shard_moved_keys", "Keys this shard has sent in the current move.", view->moved},
        {"larder_shard_stalled_seconds", "Time without progress in a move.",
         view->stalled_ms / 1000},
    };
    add_metrics(out, 0, store, countof(store));
    add_metrics(out, view->name, shard, countof(shard));
}

static void add_latency_metrics(const struct master *master, struct buf *out)
{
    static const char name[] = "larder_request_duration_seconds";
    struct http_latency native = {};
    struct http_latency s3 = {};
    for (size_t i = 0; i < master->worker_count; i++) {
        http_latency_add(&native, master->workers[i].latency);
        http_latency_add(&s3, master->workers[i].s3_latency);
    }

    buf_addf(out, "# HELP %s " HTTP_LATENCY_HELP "\n# TYPE %s histogram\n", name, name);
    http_latency_metrics(&native, name, "api=\"plain\",", out);
    if (master->config->s3)
        http_latency_metrics(&s3, name, "api=\"s3\",", out);
}

/* A number that is not known is left out, so that it cannot be mistaken for 0. */
static void add_survival_metrics(struct master *master, const struct availability_input *input,
                                 const struct census_report *census, unsigned shard,
                                 struct buf *out)
{
    struct survival survival = survival_assess(master, census);
    struct availability availability;
    availability_assess(&availability, master, input, census, &survival);

    const struct metric always[] = {
        {"larder_failover_wanted", "1 if the store is meant to outlast a machine's failure.",
         availability.wanted},
        {"larder_failover_ready", "1 if the store stays available if any one machine fails.",
         availability.ready},
        {"larder_survives_known", "1 if it is known which failures the store survives.",
         !survival.unknown},
        {"larder_single_master", "1 if no other master can take over.", survival.single_master},
        {"larder_keys_crowded", "Keys in too few zones, including internal keys.",
         survival.crowded},
    };
    const struct metric if_known[] = {
        {"larder_survives_zones", "Zones that may fail without data loss.",
         (uint64_t)survival.zones},
        {"larder_survives_disks", "Disks that may fail without data loss.",
         (uint64_t)survival.disks},
        {"larder_survives_volumes", "Volumes that may fail without data loss.",
         (uint64_t)survival.volumes},
    };
    availability_free(&availability);

    add_metrics(out, shard, always, countof(always));
    for (size_t i = 0; i < countof(if_known); i++)
        /* An unknown number is -1, which the cast has turned into UINT64_MAX. */
        if (if_known[i].value != UINT64_MAX)
            add_metrics(out, shard, &if_known[i], 1);
}

static void add_erasure_metrics(const struct master *master, const struct census_report *census,
                                unsigned shard, struct buf *out)
{
    const struct census_count *clients = &census->count, *own = &census->internal;
    struct code code = master->config->erasure;
    struct conversion_report report;
    conversion_report(master, &report);

    const struct metric metrics[] = {
        {"larder_erasure_data_fragments", "K of --erasure, or 0.", code.data},
        {"larder_erasure_parity_fragments", "M of --erasure, or 0.", code.parity},
        {"larder_keys_coded", "Erasure-coded keys, including internal keys.",
         clients->coded + own->coded},
        {"larder_conversion_awaiting_keys", "Objects that await conversion.",
         clients->awaiting + own->awaiting},
        {"larder_conversion_awaiting_bytes", "Size of the objects that await conversion.",
         clients->awaiting_bytes + own->awaiting_bytes},
        {"larder_conversion_waiting", "1 if the store does not allow conversions now.",
         *report.waiting != 0},
        {"larder_conversions_total", "Objects that were converted.", report.converted},
        {"larder_conversion_written_bytes_total", "Size of the files that conversions have added.",
         report.written_bytes},
        {"larder_conversion_failures_total", "Conversions that failed.", report.failures},
        {"larder_conversion_failed_proofs_total", "Conversions whose fragments were wrong.",
         report.failed_proofs},
    };

    add_metrics(out, shard, metrics, countof(metrics));
}

static void add_store_metrics(struct master *master, const struct availability_input *input,
                              struct buf *out)
{
    unsigned wanted = master->config->replicas;
    struct health health;
    struct census_report census;
    struct capacity capacity;
    struct shard_view view;
    health_assess(master, &health);
    census_get_report(master->census, &census);
    measure_capacity(master, &census, &capacity);
    if (shards_view(master->shards, &view))
        add_shard_metrics(&view, out);

    const struct metric store[] = {
        {"larder_ready", "1 if this master accepts PUTs.", health_is_ready(&health)},
        {"larder_copies_wanted", "Number of replicas that each object should have.", wanted},
        {"larder_census_whole", "1 if all keys have been counted.", census.complete},
        {"larder_census_age_seconds", "Maximum age of the key counts.", census.age_ms / 1000},
        {"larder_room_bytes", "Total capacity of the available volumes.", capacity.total},
        {"larder_free_bytes", "Free space on the available volumes.", capacity.free},
    };
    const struct metric shard[] = {
        {"larder_keys", "Visible keys at the last count.", census.keys},
        {"larder_keys_unsized", "Keys with no size in the index.", census.keys - census.sized},
        {"larder_own_keys", "Internal keys: buckets, uploads and parts.", census.internal.keys},
        {"larder_keys_below", "Under-replicated keys, including internal keys.",
         census_below(&census.count, wanted) + census_below(&census.internal, wanted)},
        {"larder_keys_unreadable", "Keys with no available replica, including internal keys.",
         census.count.replicas[0] + census.internal.replicas[0]},
        {"larder_values_bytes", "Estimated size of one replica of every object.",
         capacity.object_bytes},
    };

    add_metrics(out, 0, store, countof(store));
    add_metrics(out, view.name, shard, countof(shard));
    add_survival_metrics(master, input, &census, view.name, out);
    add_erasure_metrics(master, &census, view.name, out);
}

static void add_master_metrics(struct master *master, struct buf *out)
{
    struct http_server_stats sum = sum_http_stats(master);
    struct index *index = master->index;
    uint64_t waiting, settled, changes, writes, hits, misses, cached;
    janitor_counters(master->janitor, &waiting, &settled);
    index_counters(index, &changes, &writes);
    index_cache_counters(index, &hits, &misses, &cached);

    const struct metric metrics[] = {
        {"larder_connections", "Open client connections.", sum.connections},
        {"larder_connections_refused_total", "Connections refused at the limit.", sum.refused},
        {"larder_received_bytes_total", "Bytes received from clients.", sum.bytes_in},
        {"larder_sent_bytes_total", "Bytes sent to clients.", sum.bytes_out},
        {"larder_index_changes_total", "Changes committed to the index.", changes},
        {"larder_index_writes_total", "Synced index writes, each of one or more changes.", writes},
        {"larder_index_recalled_total", "Reads whose record was in the cache.", hits},
        {"larder_index_read_total", "Reads whose record was not in the cache.", misses},
        {"larder_index_recalled_keys", "Records in the cache.", cached},
        {"larder_index_warming", "1 while the index is read at startup.", index_warming(index)},
        {"larder_index_queue", "Index changes waiting to be written.", index_queued(index)},
        {"larder_index_failing", "1 if the last index write failed.", index_health(index) != ST_OK},
        {"larder_index_damaged_records", "Corrupt records found since startup, at most 64.",
         index_corrupt_count(index)},
        {"larder_pool_queue", "Scans waiting for a thread.", pool_queued(master->pool)},
        {"larder_work_keys", "Keys with pending work for the janitor.", waiting},
        {"larder_work_settled_total", "Keys whose work the janitor has completed.", settled},
        {"larder_log_lines_lost_total", "Log lines that could not be written.", log_lost()},
        {"larder_access_log_changes_dropped_total", "Changes that are missing from the access log.",
         access_log_dropped(ACCESS_CHANGES)},
        {"larder_access_log_other_dropped_total",
         "Reads and refusals that are missing from the access log.",
         access_log_dropped(ACCESS_OTHER)},
        {"larder_credentials_reload_failed", "1 if the credentials file could not be reloaded.",
         atomic_load(&master->credentials_reload_failed)},
    };
    add_metrics(out, 0, metrics, countof(metrics));

    buf_adds(out, "# HELP larder_requests_total Responses by status class.\n"
                  "# TYPE larder_requests_total counter\n");
    for (int i = 2; i < 6; i++)
        buf_addf(out, "larder_requests_total{class=\"%dxx\"} %" PRIu64 "\n", i, sum.responses[i]);
}

static void reply_metrics(struct page_request *request)
{
    struct master *master = request->worker->master;
    SCOPED_BUF text = {};

    buf_adds(&text, "# HELP larder_build_info Always 1, with the version as a label.\n"
                    "# TYPE larder_build_info gauge\n"
                    "larder_build_info{version=\"" LARDER_VERSION "\"} 1\n");
    add_store_metrics(master, &request->input, &text);
    add_master_metrics(master, &text);
    add_latency_metrics(master, &text);
    http_tls_metrics("larder_", &text);
    janitor_metrics(master->janitor, &text);
    cluster_metrics(master->cluster, &text);
    volumes_metrics(master->volumes, &text);
    bucket_metrics(master, &text);
    traffic_metrics(&text);
    webhook_status_metrics(master, &text);

    buf_addf(&text,
             "# HELP larder_offsite_unknown 1 if the list of offsite copies was not read in time.\n"
             "# TYPE larder_offsite_unknown gauge\n"
             "larder_offsite_unknown %d\n",
             !knows_offsite(request));
    if (knows_offsite(request))
        offsite_route_add_metrics(&request->offsite, &text);

    http_text_reply(request->req, 200, HTTP_TEXT_METRICS, &text);
    release(request);
}

void status_page_metrics(struct worker *worker, struct http_request *req)
{
    begin_page(worker, req, false, reply_metrics);
}

static void respond_with_traffic(struct page_request *request)
{
    traffic_page_start(request->worker, request->req, request->input.roster);
    release(request);
}

void status_page_traffic(struct worker *worker, struct http_request *req)
{
    begin_page(worker, req, false, respond_with_traffic);
}
