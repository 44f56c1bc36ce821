/*
 * This file builds the URL and the headers of requests to volumes. Larder-Turn carries the epoch,
 * which keeps a former leader or an outdated master from changing a volume.
 */
#include "master/volumes/volume_request.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/index/index.h"
#include "master/shards/map/shards.h"

/* The headers of one request. Up to four are added to those of the caller. */
struct headers {
    /* The "Name: value" lines, followed by NULL. */
    const char *lines[VOLUME_REQUEST_HEADERS + 4 + 1];
    size_t count;
    char shard[32], epoch[72]; /* Storage for lines. */
};

static void add(struct headers *headers, const char *line)
{
    if (line)
        headers->lines[headers->count++] = line;
}

/* Fills the zeroed `headers` with the caller's `lines` and those that identify the sender. */
static void add_all(struct headers *headers, struct master *master, const char *const *lines,
                    const char *identity, enum request_sender sender)
{
    struct epoch epoch;
    add(headers, HEADER_INTERNAL ": 1");
    for (size_t i = 0; lines && lines[i] && i < VOLUME_REQUEST_HEADERS; i++)
        add(headers, lines[i]);
    add(headers, identity);

    unsigned self = shards_active(master->shards) ? shards_self(master->shards) : 0;
    if (self && sender != SEND_ANONYMOUSLY) {
        (void)snprintf(headers->shard, sizeof headers->shard, HEADER_SHARD ": %u", self);
        add(headers, headers->shard);
    }

    if (sender == SEND_AS_OWNER && index_epoch(master->index, &epoch)) {
        (void)snprintf(headers->epoch, sizeof headers->epoch, HEADER_TURN ": %s %" PRIu64, epoch.id,
                       epoch.number);
        add(headers, headers->epoch);
    }
}

/* Starts a request to a replica location. Returns NULL if the request is a change that this master
 * may not make now. */
static struct http_call *call_location(struct worker *worker, const char *location,
                                       const char *path, enum request_sender sender,
                                       const struct http_call_spec *spec)
{
    struct master *master = worker->master;
    struct http_call_spec full = *spec;
    struct headers headers = {.count = 0};
    SCOPED_BUF url = {};
    char line[VOLUMES_HEADER];
    char batch_url[sizeof "https://" + VOLUME_NAME_MAX + sizeof ROUTE_BATCH];
    size_t batch_base;
    bool reads = strcmp(spec->method, "GET") == 0 || strcmp(spec->method, "HEAD") == 0;

    buf_adds(&url, url_scheme());
    const char *identity = volumes_reach(master->volumes, location, &url, line, &batch_base);
    buf_adds(&url, path);

    add_all(&headers, master, spec->headers, identity, sender);
    full.url = buf_text(&url);
    full.headers = headers.lines;

    unsigned spin_up_ms = volumes_spin_up_ms(master->volumes, location);
    full.timeout_ms += full.timeout_ms ? spin_up_ms : 0;
    full.stall_ms += full.stall_ms ? spin_up_ms : 0;

    /* A PUT, DELETE or UNLINK may be repeated, because the master holds the key's lock until the
     * call ends, and a member list carries its version. */
    full.repeatable = spec->repeatable || strcmp(spec->method, "POST") != 0;
    if (batch_base) {
        (void)stpcpy(mempcpy(batch_url, url.data, batch_base), ROUTE_BATCH);
        full.batch_url = batch_url;
    }

    bool may_send = reads || sender == SEND_ANONYMOUSLY ||
                    (master_may_write(master) && shards_self(master->shards));
    if (!may_send)
        return NULL;
    return http_call_start(worker->client, &full);
}

struct http_call *volume_request(struct worker *worker, const char *location, const char *path,
                                 const struct http_call_spec *spec)
{
    return call_location(worker, location, path, SEND_AS_OWNER, spec);
}

struct http_call *volume_request_deposit(struct worker *worker, const char *location,
                                         const char *path, const struct http_call_spec *spec)
{
    return call_location(worker, location, path, SEND_ANONYMOUSLY, spec);
}

struct http_call *volume_request_at(struct worker *worker, const char *address, const char *path,
                                    enum request_sender sender, const struct http_call_spec *spec)
{
    struct http_call_spec full = *spec;
    struct headers headers = {.count = 0};
    SCOPED_BUF url = {};

    url_begin(&url, address, path);
    add_all(&headers, worker->master, spec->headers, NULL, sender);
    full.url = buf_text(&url);
    full.headers = headers.lines;
    return http_call_start(worker->client, &full);
}
