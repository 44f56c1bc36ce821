/* Builds the traffic report of the whole store. This master asks all other masters for their parts
 * at once, and the report names each master that sends none. */
#include "master/admin/status/traffic_page.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/format/roster.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/routes.h"
#include "master/access_log/traffic.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/shards/map/shards.h"

enum { LOOKUP_MS = 1000, PART_MS = 2000, PART_BYTES_MAX = 4 << 20 };

/* Another master's share of the report. */
struct part {
    struct page *page;
    const char *address;
    const char *why_missing; /* NULL if `report` is valid. */
    struct buf body;
    struct traffic_report report;
    struct part *next;
};

struct page {
    struct worker *worker;
    struct http_request *req;
    uint64_t minutes;
    size_t part_count, pending; /* The masters that were asked, and those yet to respond. */
    struct part *parts;
    struct traffic_report sum; /* Its memory also holds the parts. */
};

/* Returns whether the same master has also responded under another address. */
static bool is_duplicate(const struct part *part)
{
    for (const struct part *other = part->next; other; other = other->next)
        if (!other->why_missing && other->report.process == part->report.process)
            return true;
    return part->report.process == part->page->sum.process;
}

static void respond_if_complete(struct page *page)
{
    struct traffic_report *sum = &page->sum;
    SCOPED_BUF text = {};
    if (page->pending)
        return;

    sum->gaps = wire_allocate(&sum->memory, page->part_count + 1, sizeof *sum->gaps);
    for (const struct part *part = page->parts; part; part = part->next)
        if (part->why_missing)
            sum->gaps[sum->gap_count++] = (struct traffic_gap){part->address, part->why_missing};
        else if (!is_duplicate(part))
            traffic_report_add(sum, &part->report);

    traffic_report_write(sum, &text);
    http_text_reply(page->req, 200, HTTP_TEXT_JSON, &text);

    for (struct part *part = page->parts; part; part = part->next)
        wire_memory_free(&part->report.memory);
    wire_memory_free(&sum->memory);
    free(page);
}

static bool receive(void *arg, const char *data, size_t len)
{
    struct part *part = arg;
    buf_add(&part->body, data, len);
    return part->body.len <= PART_BYTES_MAX;
}

static bool parse_report(struct part *part)
{
    struct json *json = json_parse(buf_text(&part->body), part->body.len, NULL);
    return traffic_report_take(&part->report, json);
}

static void received(void *arg, struct http_call *call, enum status st)
{
    struct part *part = arg;
    int status = st ? 0 : http_call_status(call);
    if (st)
        part->why_missing = "it does not respond; see 'larder status'";
    else if (status == 404)
        part->why_missing = "its release does not count requests; upgrade it";
    else if (status == 401 || status == 403)
        part->why_missing = "it refuses other masters; give all masters the same --secret FILE";
    else if (status != 200 || !parse_report(part))
        part->why_missing = "it has not sent its counts; see its log";

    buf_free(&part->body);
    part->page->pending--;
    respond_if_complete(part->page);
}

/*
 * Requests the part of the master at `address`, unless that is this master or has been asked
 * already.
 */
static void ask(struct page *page, const char *address)
{
    struct wire_memory *memory = &page->sum.memory;
    struct cluster *cluster = page->worker->master->cluster;
    SCOPED_BUF url = {};

    bool is_known = cluster && !strcmp(address, cluster_address(cluster));
    for (const struct part *other = page->parts; other; other = other->next)
        is_known |= !strcmp(address, other->address);

    if (is_known)
        return;

    struct part *part = wire_allocate(memory, 1, sizeof *part);
    *part = (struct part){.page = page, .address = wire_copy(memory, address), .next = page->parts};
    page->parts = part;
    page->part_count++;

    url_begin(&url, address, ROUTE_TRAFFIC "?part");
    url_put_uint(&url, "minutes", page->minutes);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .write = receive,
                                        .done = received,
                                        .arg = part,
                                        .name_timeout_ms = LOOKUP_MS,
                                        .timeout_ms = PART_MS};
    http_call_start(page->worker->client, &spec);
    page->pending++;
}

/* The roster says which masters should be running. Without one, etcd remembers those that were. */
static void ask_cluster(struct page *page, struct cluster *cluster, const struct roster *roster)
{
    struct cluster_master other;
    for (size_t i = 0; cluster_running_master(cluster, i, &other); i++)
        ask(page, other.address);
    for (size_t i = 0; roster && i < roster->count; i++)
        if (roster_runs_master(roster, &roster->machines[i]))
            ask(page, roster->machines[i].address);
    for (size_t i = 0; !roster && cluster_known_master(cluster, i, other.address); i++)
        ask(page, other.address);
}

static void ask_shards(struct page *page, struct shards *shards)
{
    char address[SHARD_ADDRESS];
    const struct shard_map *held = shards_hold(shards);
    struct shard_map *map = shard_map_copy(held, held->count);
    shards_release(shards);

    for (size_t i = 0; i < map->count; i++) {
        if (map->shards[i].name == map->self)
            continue;
        for (size_t n = 0; shard_master(&map->shards[i], n, address); n++)
            ask(page, address);
    }
    free(map);
}

void traffic_page_start(struct worker *worker, struct http_request *req,
                        const struct roster *roster)
{
    struct master *master = worker->master;
    SCOPED_BUF text = {};
    uint64_t minutes = TRAFFIC_MINUTES;
    if (http_request_has(req, "minutes") &&
        (input_text(req, "minutes", &text) || !decimal_parse(buf_text(&text), &minutes) ||
         minutes > TRAFFIC_MINUTES)) {
        http_reply_status(req, ST_BAD_REQUEST, "minutes must be a number from 0 to 60");
        return;
    }

    struct page *page = xmalloc(sizeof *page);
    *page = (struct page){.worker = worker, .req = req, .minutes = minutes};
    traffic_read(&page->sum, (unsigned)minutes, loop_wall_ms());

    bool asks_others = !http_request_has(req, "part");
    if (asks_others && master->cluster)
        ask_cluster(page, master->cluster, roster);
    if (asks_others && shards_active(master->shards))
        ask_shards(page, master->shards);
    respond_if_complete(page);
}
