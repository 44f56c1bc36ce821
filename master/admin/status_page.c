/* GET /admin/status and /admin/metrics. Both come from parts that any thread may ask, one after the
 * other: a page is not of one instant. */
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/base/version.h"
#include "common/http/http_latency.h"
#include "common/http/http_server.h"
#include "common/http/http_text.h"
#include "master/admin/status_shards.h"
#include "master/api/flows.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/keylock.h"
#include "master/objects/health.h"
#include "master/repair/census.h"
#include "master/repair/janitor.h"
#include "master/shards/view.h"
#include "master/volumes/layout.h"
#include "master/volumes/volumes_state.h"

enum { SHARD_MS = 1500 }; /* for a shard to tell its part of the status */

/* Of all loops together. */
static struct http_server_stats add_requests(const struct master *master)
{
    struct http_server_stats sum = {0};
    for (size_t i = 0; i < master->worker_count; i++) {
        http_stats_add(&sum, http_server_stats(master->workers[i].server));
        if (master->workers[i].s3)
            http_stats_add(&sum, http_server_stats(master->workers[i].s3));
    }
    return sum;
}

/* --- how full the store is, and how much its values take --- */

/* SAMPLE: values whose mean is good enough for any store; of a smaller one it takes one of
 * SAMPLE_PART copies. DEVICES: file systems that are told apart. */
enum { SAMPLE = 10000, SAMPLE_PART = 10, DEVICES = 4096 };

struct capacity {
    uint64_t total, free; /* bytes, of the volumes that are within reach and tell them */
    uint64_t values;      /* bytes of all values, one copy of each; estimated where not known */
    bool at_most;         /* … which may have counted what others keep on these disks */
    uint64_t devices[DEVICES]; /* that were counted */
    size_t device_count;
};

static bool is_counted(struct capacity *capacity, uint64_t device)
{
    for (size_t i = 0; i < capacity->device_count; i++)
        if (capacity->devices[i] == device)
            return true;
    if (capacity->device_count < DEVICES)
        capacity->devices[capacity->device_count++] = device;
    return false;
}

/* Each file system once, also where several volumes stand on it. Of a volume that does not tell
 * them apart only the sum is known. */
static void add_room(struct capacity *capacity, const struct volume *volume, unsigned subvolumes)
{
    if (volume->subvolume_count == 0 || !volume->subvolumes[0].device) {
        capacity->total += volume->total;
        capacity->free += volume->free;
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
    }
}

/* Values whose size the index lacks are taken to be of the mean size of those that were put since
 * the start of this master, and those that the volumes' scrubs have read in this round or the last,
 * which come in the order of digests. Until there were enough of them, the room that is taken on
 * the disks is all there is to go by. */
static void look_at_room(struct master *master, const struct census_report *census,
                         struct capacity *capacity)
{
    struct volumes *volumes = master->volumes;
    uint64_t values;
    uint64_t bytes;
    uint64_t copies = 0;
    *capacity = (struct capacity){.values = census->bytes};
    changes_sizes(master->changes, &values, &bytes);
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed || !volume_readable(volume->state))
            continue;
        add_room(capacity, volume, volumes->subvolumes);
        values += volume->scrub_values;
        bytes += volume->scrub_bytes;
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    for (unsigned i = 1; i <= CENSUS_COPIES; i++)
        copies += i * census->count.copies[i];
    if (!copies || census->sized == census->keys)
        return;
    capacity->at_most = !values || (values < SAMPLE && values < copies / SAMPLE_PART);
    if (capacity->at_most)
        capacity->values = (uint64_t)((double)(capacity->total - capacity->free) / (double)copies *
                                      (double)census->keys);
    else
        capacity->values +=
            (uint64_t)((double)bytes / (double)values * (double)(census->keys - census->sized));
}

/* --- GET /admin/status --- */

/* `all`: NULL where it is of this master alone. `part`: see STATUS_PART. */
static void write_status(struct master *master, const struct shard_answers *all, bool part,
                         struct buf *out)
{
    struct http_server_stats sum = add_requests(master);
    const struct config *config = master->config;
    uint64_t waiting;
    uint64_t settled;
    char id[IDENTITY_SIZE + 1];
    struct health verdict;
    struct census_report census;
    struct capacity capacity;
    janitor_counters(master->janitor, &waiting, &settled);
    index_id(master->index, id);
    (all || part ? health_of_master : health_assess)(master, &verdict);
    census_look(master->census, &census);
    look_at_room(master, &census, &capacity);
    if (all) {
        waiting = status_fold(all, NULL, "work", STATUS_SUM);
        settled = status_fold(all, NULL, "settled", STATUS_SUM);
        /* What goes by the room that is taken is of all shards already. */
        capacity.at_most = status_fold(all, "room", "at_most", STATUS_MOST);
        capacity.values = status_fold(all, "room", "values_estimate",
                                      capacity.at_most ? STATUS_MOST : STATUS_SUM);
        status_sum_census(all, &census);
        status_add_problems(all, &verdict);
        health_of_copies(master->volumes, &census, config->replicas, &verdict);
    }
    buf_addc(out, '{');
    health_json(&verdict, out);
    buf_addf(out,
             "\"version\":\"%s\",\"id\":\"%s\",\"sequence\":%" PRIu64 ",\"uptime\":%" PRIu64
             ",\"restored\":%s,\"restored_made\":%" PRIu64
             ",\n\"replicas\":%u,\"min_replicas\":%u,\"subvolumes\":%u,\"volumes\":"
             "%zu,\n",
             LARDER_VERSION, id, index_sequence(master->index),
             (loop_now_ms() - master->started_ms) / 1000,
             index_restored(master->index) ? "true" : "false",
             index_restored_made_ms(master->index), config->replicas, config->min_replicas,
             config->subvolumes, volumes_members(master->volumes));
    buf_addf(out,
             "\"index\":\"%s\",\"damaged_records\":%" PRIu64
             ",\"queues\":{\"commits\":%zu,\"pool\":%zu,\"locked_keys\":%zu},\n"
             "\"work\":%" PRIu64 ",\"settled\":%" PRIu64 ",\n",
             index_health(master->index) ? status_text(index_health(master->index)) : "ok",
             index_damaged(master->index), index_queued(master->index), pool_queued(master->pool),
             keylock_count(master->locks), waiting, settled);
    census_json(&census, config->replicas, out);
    buf_addf(out,
             "\"room\":{\"total\":%" PRIu64 ",\"free\":%" PRIu64 ",\"values_estimate\":%" PRIu64
             ",\"at_most\":%s,\"exact\":%s},\n",
             capacity.total, capacity.free, capacity.values, capacity.at_most ? "true" : "false",
             census.exact ? "true" : "false");
    if (all)
        status_write_shards(all, out);
    else
        janitor_json(master->janitor, out);
    if (part)
        status_write_part(master, &census, out);
    if (shards_active(master->shards))
        buf_addf(out, "\"shard\":%u,", shards_self(master->shards));
    cluster_json(master->cluster, out);
    buf_addf(out,
             "\"requests\":{\"connections\":%" PRIu64 ",\"total\":%" PRIu64 ",\"refused\":%" PRIu64
             ",\"2xx\":%" PRIu64 ",\"3xx\":%" PRIu64 ",\"4xx\":%" PRIu64 ",\"5xx\":%" PRIu64 "}}\n",
             sum.connections, sum.requests, sum.refused, sum.answers[2], sum.answers[3],
             sum.answers[4], sum.answers[5]);
}

static void reply_status(struct master *master, struct http_request *req,
                         const struct shard_answers *all)
{
    struct buf text = BUF_INIT;
    write_status(master, all, http_request_has(req, "part"), &text);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
    buf_free(&text);
}

struct status_request {
    struct master *master;
    struct http_request *req;
};

/* A master that has not joined yet knows of no shards. */
static void status_gathered(void *arg, const struct shard_answers *all)
{
    struct status_request *request = arg;
    if (all)
        reply_status(request->master, request->req, all->map->self ? all : NULL);
    else
        http_reply_status(request->req, ST_NO_MEMORY, NULL);
    free(request);
}

void status_page_start(struct worker *worker, struct http_request *req)
{
    struct status_request *request;
    if (!shards_are_meant(worker, req)) {
        reply_status(worker->master, req, NULL);
    } else if ((request = malloc(sizeof *request))) {
        *request = (struct status_request){worker->master, req};
        shards_broadcast(worker, "GET", STATUS_PART, SHARD_MS, status_gathered, request);
    } else {
        http_reply_status(req, ST_NO_MEMORY, NULL);
    }
}

/* --- GET /admin/metrics --- */

/* Prometheus' text format, version 0.0.4. */
static void add_metric(struct buf *out, const char *name, const char *type, const char *help,
                       uint64_t value)
{
    buf_addf(out, "# HELP %s %s\n# TYPE %s %s\n%s %" PRIu64 "\n", name, help, name, type, name,
             value);
}

/* Of one shard's keys: where there are shards it has a label, by which they can be added up. */
static void add_shard_gauge(struct buf *out, unsigned shard, const char *name, const char *help,
                            uint64_t value)
{
    if (shard)
        buf_addf(out, "# HELP %s %s\n# TYPE %s gauge\n%s{shard=\"%u\"} %" PRIu64 "\n", name, help,
                 name, name, shard, value);
    else
        add_metric(out, name, "gauge", help, value);
}

static void add_shard_metrics(const struct shard_view *view, struct buf *out)
{
    add_metric(out, "larder_shards", "gauge", "Shards of the store.", view->count);
    add_metric(out, "larder_shards_away", "gauge", "Others that are down or restored.", view->away);
    add_shard_gauge(out, view->name, "larder_shard_moved_keys",
                    "Keys that have left this shard in the move under way.", view->moved);
    add_shard_gauge(out, view->name, "larder_shard_stalled_seconds",
                    "Since it last gave keys, while it has some to give.", view->still_ms / 1000);
}

static void add_request_metrics(const struct http_server_stats *sum, struct buf *out)
{
    add_metric(out, "larder_connections", "gauge", "Open connections of clients.",
               sum->connections);
    add_metric(out, "larder_connections_refused_total", "counter", "Connections over the limit.",
               sum->refused);
    buf_adds(out, "# HELP larder_requests_total Answers by class.\n"
                  "# TYPE larder_requests_total counter\n");
    for (int i = 2; i < 6; i++)
        buf_addf(out, "larder_requests_total{class=\"%dxx\"} %" PRIu64 "\n", i, sum->answers[i]);
    add_metric(out, "larder_received_bytes_total", "counter", "Bytes from clients.", sum->bytes_in);
    add_metric(out, "larder_sent_bytes_total", "counter", "Bytes to clients.", sum->bytes_out);
}

static void add_recall_metrics(struct index *index, struct buf *out)
{
    uint64_t hits;
    uint64_t misses;
    uint64_t keys;
    index_recalled(index, &hits, &misses, &keys);
    add_metric(out, "larder_index_recalled_total", "counter", "GETs whose record was in memory.",
               hits);
    add_metric(out, "larder_index_read_total", "counter", "GETs whose record was not.", misses);
    add_metric(out, "larder_index_recalled_keys", "gauge", "Records in memory.", keys);
    add_metric(out, "larder_index_warming", "gauge",
               "1 while all of the index is read, at the start.", index_warming(index));
}

static void add_latency_metrics(const struct master *master, struct buf *out)
{
    static const char name[] = "larder_request_duration_seconds";
    struct http_latency plain = {0};
    struct http_latency s3 = {0};
    for (size_t i = 0; i < master->worker_count; i++) {
        http_latency_add(&plain, master->workers[i].latency);
        http_latency_add(&s3, master->workers[i].s3_latency);
    }
    buf_addf(out, "# HELP %s " HTTP_LATENCY_HELP "\n# TYPE %s histogram\n", name, name);
    http_latency_metrics(&plain, name, "api=\"plain\",", out);
    if (master->config->s3)
        http_latency_metrics(&s3, name, "api=\"s3\",", out);
}

static void add_census_metrics(const struct census_report *census, unsigned shard, unsigned wanted,
                               struct buf *out)
{
    add_shard_gauge(out, shard, "larder_keys", "Keys that readers see, as last counted.",
                    census->keys);
    add_shard_gauge(out, shard, "larder_keys_unsized", "Keys whose size the index lacks.",
                    census->keys - census->sized);
    add_shard_gauge(out, shard, "larder_own_keys", "The store's own: buckets, uploads, parts.",
                    census->own.keys);
    add_metric(out, "larder_copies_wanted", "gauge", "Copies that each value should have.", wanted);
    add_shard_gauge(out, shard, "larder_keys_below",
                    "Keys with fewer copies within reach than are wanted, the store's own too.",
                    census_below(&census->count, wanted) + census_below(&census->own, wanted));
    add_shard_gauge(out, shard, "larder_keys_unreadable", "Those without any.",
                    census->count.copies[0] + census->own.copies[0]);
    add_metric(out, "larder_census_whole", "gauge", "0 while only some keys were counted.",
               census->whole);
    add_metric(out, "larder_census_age_seconds", "gauge", "How old the count may be.",
               census->age_ms / 1000);
}

static void add_store_metrics(struct master *master, struct buf *out)
{
    struct health verdict;
    struct census_report census;
    struct capacity capacity;
    health_assess(master, &verdict);
    census_look(master->census, &census);
    look_at_room(master, &census, &capacity);
    struct shard_view view;
    if (shards_view(master->shards, &view))
        add_shard_metrics(&view, out);
    add_metric(out, "larder_ready", "gauge", "1 where this master takes PUTs.",
               health_is_ready(&verdict));
    add_census_metrics(&census, view.name, master->config->replicas, out);
    add_metric(out, "larder_room_bytes", "gauge", "Room of the volumes within reach.",
               capacity.total);
    add_metric(out, "larder_free_bytes", "gauge", "What of it is free.", capacity.free);
    add_shard_gauge(out, view.name, "larder_values_bytes",
                    "All values, one copy of each; estimated for larder_keys_unsized.",
                    capacity.values);
}

static void write_metrics(struct master *master, struct buf *out)
{
    struct http_server_stats sum = add_requests(master);
    uint64_t waiting;
    uint64_t settled;
    uint64_t changes;
    uint64_t writes;
    janitor_counters(master->janitor, &waiting, &settled);
    index_counters(master->index, &changes, &writes);
    buf_adds(out, "# HELP larder_build_info 1, with the version as a label.\n"
                  "# TYPE larder_build_info gauge\n"
                  "larder_build_info{version=\"" LARDER_VERSION "\"} 1\n");
    add_store_metrics(master, out);
    add_request_metrics(&sum, out);
    add_latency_metrics(master, out);
    add_metric(out, "larder_index_changes_total", "counter", "Changes of the index.", changes);
    add_metric(out, "larder_index_writes_total", "counter", "Synced writes that carried them.",
               writes);
    add_recall_metrics(master->index, out);
    add_metric(out, "larder_index_queue", "gauge", "Changes that wait for a write.",
               index_queued(master->index));
    add_metric(out, "larder_index_failing", "gauge", "1 where the last write of the index failed.",
               index_health(master->index) != ST_OK);
    add_metric(out, "larder_index_damaged_records", "gauge",
               "Records that could not be understood, met since the start; 64 at most.",
               index_damaged(master->index));
    add_metric(out, "larder_pool_queue", "gauge", "Scans that wait for a thread.",
               pool_queued(master->pool));
    add_metric(out, "larder_work_keys", "gauge", "Keys with work for the janitor.", waiting);
    add_metric(out, "larder_work_settled_total", "counter", "Keys that the janitor has settled.",
               settled);
    add_metric(out, "larder_log_lines_lost_total", "counter",
               "Lines of the log that standard error did not take.", log_lost());
    janitor_metrics(master->janitor, out);
    cluster_metrics(master->cluster, out);
    volumes_metrics(master->volumes, out);
}

void status_page_metrics(struct worker *worker, struct http_request *req)
{
    struct buf text = BUF_INIT;
    write_metrics(worker->master, &text);
    http_text_reply(req, 200, HTTP_TEXT_METRICS, &text);
    buf_free(&text);
}
