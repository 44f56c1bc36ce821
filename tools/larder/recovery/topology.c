/*
 * Collects the reports of a store's shards from /admin/shards. For `larder rebuild --join`, it also
 * acts as the lost shard, and sends heartbeats in its name to find out which keys that shard owns.
 * See larder-shard-protocol(7).
 */
#include "tools/larder/recovery/topology.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/format/owner.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

enum {
    TIMEOUT_MS = 5000,
    FIND_MS = 5000, /* The longest wait for newly started shards to find each other. */
    ANNOUNCE_MS = 30000,
    RETRY_MS = 200
};

static void clear_report(struct shard_report *report)
{
    free(report->map);
    report->map = NULL;
}

void topology_free(struct topology *topology)
{
    for (size_t i = 0; topology->reports && i < SHARDS_MAX; i++)
        clear_report(&topology->reports[i]);
    free(topology->reports);
    free(topology->map);
    json_free(topology->volume_list);
    *topology = (struct topology){.map = NULL};
}

/* Fetches the report of the shard at position `i` from the master at `address`. Sends `heartbeat`
 * with the request, unless it is NULL. Returns NULL on success, or otherwise a reason that is valid
 * until the fetcher's next request. */
static const char *fetch_report(struct topology *topology, struct http_fetcher *fetcher, size_t i,
                                const char *address, const struct buf *heartbeat)
{
    SCOPED_BUF url = {};
    size_t len;
    struct shard_report *report = &topology->reports[i];
    url_begin(&url, address, ROUTE_SHARDS);

    const struct http_call_spec spec = {.method = heartbeat ? "PUT" : "GET",
                                        .url = buf_text(&url),
                                        .has_body = heartbeat != NULL,
                                        .body = heartbeat ? heartbeat->data : NULL,
                                        .body_length = heartbeat ? (int64_t)heartbeat->len : 0,
                                        .timeout_ms = TIMEOUT_MS};
    if (http_fetch(fetcher, &spec))
        return http_fetch_why(fetcher);

    const char *body = http_fetch_body(fetcher, &len);
    if (proxy_sent_error(fetcher))
        return "no connection (" HTTP_PROXY_FAULT "it responded with an error)";
    if (http_fetch_status(fetcher) != 200)
        return body;

    /* Only a report from the leader of the expected shard and store counts. */
    struct json *json = json_parse(body, len, NULL);
    bool matches = shard_report_read(report, json) && report->map->number &&
                   report->map->self == topology->map->shards[i].name &&
                   !strcmp(report->store, topology->store);
    if (!matches || !report->is_leader)
        clear_report(report);

    if (report->map && json_member(json, "volumes")) {
        json_free(topology->volume_list);
        topology->volume_list = json;
    } else {
        json_free(json);
    }

    if (report->map)
        return NULL;
    return matches ? "none of its masters is the leader"
                   : "the master there does not have this shard's index";
}

/* Fetches the reports of all shards, trying each shard's masters in turn. If a report has a newer
 * shard list, it adopts that list and starts over. With a `heartbeat`, it skips the shard that this
 * command is acting as. */
static enum status fetch_reports(struct topology *topology, const struct buf *heartbeat)
{
    struct shard_map *map = topology->map;
    struct http_fetcher *fetcher = response_fetcher_new();
    if (!fetcher)
        return ST_IO;

    for (size_t next = 0; next < map->count && !interrupt_seen();) {
        char address[SHARD_ADDRESS];
        const char *why = "its address is not known";
        enum http_fault fault = HTTP_FAULT_NONE;
        size_t i = next++;
        struct shard *shard = &map->shards[i];
        struct shard_report *report = &topology->reports[i];
        clear_report(report);
        if (i == 0)
            topology->why[0] = 0;
        if (heartbeat && shard->name == map->self)
            continue;

        for (size_t j = 0; why && shard_master(shard, j, address); j++) {
            why = fetch_report(topology, fetcher, i, address, heartbeat);
            fault = proxy_sent_error(fetcher) ? HTTP_FAULT_PROXY : http_fetch_fault(fetcher);
        }
        if (why && !topology->why[0]) {
            topology->fault = fault;
            (void)snprintf(topology->why, sizeof topology->why, "shard %u (%.100s): %.*s",
                           shard->name, shard->masters, (int)strcspn(why, "\r\n"), why);
        }
        if (!report->map)
            continue;

        /* A shard is stale if it runs an index that has been replaced; see next_incarnation().
         * Adopt whatever is newer in its report. */
        const struct shard *itself = shard_map_find(report->map, shard->name);
        report->stale |= itself && itself->incarnation < shard->incarnation;
        if (itself && itself->incarnation > shard->incarnation)
            *shard = *itself;
        if (report->map->number > map->number) {
            shard_map_adopt(map, report->map);
            next = 0;
        }
    }

    http_fetcher_free(fetcher);
    return interrupt_seen() ? ST_CLOSED : ST_OK;
}

/* Every response from a shard has a Larder-Shard header, including the response that client_new()
 * received. A store without shards therefore needs no request here. */
enum status topology_fetch(struct topology *topology, struct client *client)
{
    struct shard_report report;
    bool sharded = topology->map || client_header(client, HEADER_SHARD);
    topology_free(topology);
    if (!sharded)
        return ST_OK;

    enum status st = client_request(client, "GET", ROUTE_SHARDS);
    SCOPED_JSON *json = st ? NULL : client_json(client);
    bool valid = shard_report_read(&report, json);
    if (!valid) {
        client_explain(client, st, "list the shards", NULL);
        return st ? st : ST_PEER;
    }

    memcpy(topology->store, report.store, sizeof topology->store);
    topology->map = shard_map_copy(report.map, SHARDS_MAX);
    topology->reports = xcalloc(SHARDS_MAX, sizeof *topology->reports);
    free(report.map);
    return fetch_reports(topology, NULL);
}

enum status topology_require_all(struct topology *topology, struct client *client,
                                 const char *doing)
{
    uint64_t until = loop_now_ms() + FIND_MS;
    enum status st = topology_fetch(topology, client);
    while (!st && topology->why[0] && loop_now_ms() < until) {
        interrupt_sleep(RETRY_MS);
        st = topology_fetch(topology, client);
    }
    if (st || !topology->why[0])
        return st;

    if (!topology->map->number)
        output_error("could not %s: this master has not joined the store yet; use another one",
                     doing);
    else if (topology->fault == HTTP_FAULT_PROXY || http_fault_is_rejection(topology->fault))
        output_error("could not %s, which requires all shards: %s%s", doing, topology->why,
                     proxy_advice(topology->fault));
    else
        output_error("could not %s, which requires all shards: %s. Start its master. If its index "
                     "is lost, use 'larder restore' or 'larder rebuild --join URL'%s",
                     doing, topology->why, proxy_advice(topology->fault));
    return ST_SHARD_UNAVAILABLE;
}

/*
 * The masters' shard list must not be older than the list on the volumes. Otherwise, the masters
 * would take over the keys of any shard that joined later. The check allows two harmless
 * exceptions:
 *
 * - The volumes' list is one version ahead, but has the same number of shards. That version only
 *   started or ended a move of keys, and neither added nor removed a shard. The masters will create
 *   it themselves.
 * - The master has no shard map, and the volumes' list contains only shard 1.
 */
enum status topology_check(const struct topology *topology, const struct owner_list *list)
{
    const struct shard_map *map = topology->map;
    if (!list->count)
        return ST_OK;

    /* The comparison of the counts adds 1 for the first exception. */
    if (map && list->number && list->number <= map->number + (list->count == map->count))
        return ST_OK;
    if (!map && list->count == 1 && !owner_has_left(list, 1))
        return ST_OK;

    output_error(
        "the volumes show that shards have joined or left, but this master has no record of that. "
        "Restart it with --join URL of a current shard. If there is none, stop all masters and run "
        "'larder rebuild --volumes' to create one index for the whole store");
    return ST_CONFLICT;
}

const struct shard_report *topology_report(const struct topology *topology, unsigned shard)
{
    for (size_t i = 0; i < topology->map->count; i++)
        if (topology->map->shards[i].name == shard && topology->reports[i].map)
            return &topology->reports[i];
    return NULL;
}

const struct shard_report *topology_best_source(const struct topology *topology)
{
    const struct shard_report *best = topology_report(topology, shard_map_first(topology->map));
    for (size_t i = 0; i < topology->map->count; i++) {
        const struct shard_report *report = &topology->reports[i];
        if (report->map && (!best || (!topology_is_current(best) && topology_is_current(report))))
            best = report;
    }
    return best;
}

/* --- Acting as a lost shard --- */

void topology_act_as(struct topology *topology, unsigned shard, const char *id)
{
    struct shard_map *map = topology->map;
    map->self = shard;
    map->state = SHARD_STALE;
    shard_map_begin(map, map->number, map->joins, map->leaves);
    memcpy(shard_map_find(map, shard)->id, id, IDENTITY_SIZE + 1);
}

/* Sends a heartbeat in the name of `self` to all other shards, and collects their reports. */
static enum status send_heartbeats(struct topology *topology, const struct shard *self)
{
    SCOPED_BUF text = {};
    struct shard_report report = {.map = topology->map, .is_leader = true, .stale = true};
    memcpy(report.store, topology->store, sizeof report.store);
    memcpy(report.id, self->id, sizeof report.id);

    json_begin(&text);
    shard_report_write(&report, &text);
    json_close_object(&text);
    return fetch_reports(topology, &text);
}

/* Returns a new incarnation for this shard. An incarnation is a number that must increase whenever
 * the shard's index is replaced. The result is the current time in milliseconds, or one more than
 * the shard's highest known incarnation if that is higher. */
static uint64_t next_incarnation(const struct topology *topology)
{
    uint64_t incarnation = loop_wall_ms();
    for (size_t i = 0; i < topology->map->count; i++) {
        const struct shard_map *theirs = topology->reports[i].map;
        const struct shard *self =
            shard_map_find(theirs ? theirs : topology->map, topology->map->self);
        if (self && self->incarnation >= incarnation)
            incarnation = self->incarnation + 1;
    }
    return incarnation;
}

enum status topology_announce(struct topology *topology)
{
    struct shard_map *map = topology->map;
    struct shard *self = shard_map_find(map, map->self);
    struct peer_status *peers = xcalloc(SHARDS_MAX, sizeof *peers);
    enum status st = ST_OK;
    uint64_t until = loop_now_ms() + ANNOUNCE_MS;
    self->incarnation = next_incarnation(topology);

    /*
     * Repeat the heartbeats until all shards have acknowledged the new index. `awaited` is one that
     * has not, or 0.
     */
    while (!st) {
        st = send_heartbeats(topology, self);
        if (st)
            break;

        shard_map_begin(map, map->number, map->joins, map->leaves);
        for (size_t i = 0; i < map->count; i++) {
            peers[i].number = 0;
            if (topology_is_current(&topology->reports[i]))
                peer_status_from_report(&peers[i], &topology->reports[i], map->self);
        }

        unsigned awaited = shard_map_recover_positions(map, peers);
        self = shard_map_find(map, map->self);
        if (!self) {
            output_error("shard %u has just left the store, so it no longer needs an index",
                         map->self);
            st = ST_GONE;
        } else if (!awaited) {
            map->state = SHARD_NORMAL;
            break;
        } else if (loop_now_ms() > until) {
            output_error("shard %u has not acknowledged the new index%s%s; check 'larder status', "
                         "and try again",
                         awaited, topology->why[0] ? ": " : "", topology->why);
            st = ST_SHARD_UNAVAILABLE;
        }
        interrupt_sleep(RETRY_MS);
    }

    free(peers);
    return st;
}
