#include "master/volumes/reach.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/scheme.h"
#include "common/http/http_batch_format.h"
#include "common/http/http_client.h"
#include "master/index/index.h"
#include "master/shards/map/shards.h"

static void add(struct reach *reach, const char *field)
{
    if (field)
        reach->fields[reach->count++] = field;
}

const char *reach_shard(const struct master *master, char field[REACH_SHARD_HEADER])
{
    unsigned self = shards_active(master->shards) ? shards_self(master->shards) : 0;
    if (!self)
        return NULL;
    (void)snprintf(field, REACH_SHARD_HEADER, "Larder-Shard: %u", self);
    return field;
}

/* The term is for volumes that know of no turns, and so of no shards: they would take that of
 * another shard for the first one's. */
static void add_writer(struct master *master, struct reach *reach)
{
    struct epoch turn;
    add(reach, reach_shard(master, reach->shard));
    if (shards_self(master->shards) == 1)
        add(reach, master_term_header(master, reach->term));
    if (!index_epoch(master->index, &turn))
        return;
    (void)snprintf(reach->turn, sizeof reach->turn, "Larder-Turn: %s %" PRIu64, turn.id,
                   turn.number);
    add(reach, reach->turn);
}

void reach_leader(struct master *master, struct reach *reach)
{
    reach->count = 0;
    add_writer(master, reach);
}

struct http_call *reach_call(struct worker *worker, const char *place, const char *path,
                             const struct http_call_spec *spec)
{
    struct master *master = worker->master;
    struct http_call_spec own = *spec;
    struct http_call *call = NULL;
    struct reach reach = {.count = 0};
    struct buf url = BUF_INIT;
    const char *fields[1 + REACH_OWN + REACH_HEADERS + 1] = {"Larder-Internal: 1"};
    char batch_url[sizeof "https://" + VOLUME_NAME_MAX + sizeof HTTP_BATCH_PATH];
    size_t count = 1, batch_base;
    bool reads = strcmp(spec->method, "GET") == 0 || strcmp(spec->method, "HEAD") == 0;
    buf_adds(&url, url_scheme());
    add(&reach, volumes_reach(master->volumes, place, &url, reach.identity, &batch_base));
    add_writer(master, &reach);
    buf_adds(&url, path);
    for (size_t i = 0; spec->fields && spec->fields[i] && i < REACH_OWN; i++)
        fields[count++] = spec->fields[i];
    for (size_t i = 0; i < reach.count; i++)
        fields[count++] = reach.fields[i];
    own.url = buf_text(&url);
    own.fields = fields;
    if (batch_base && buf_ok(&url)) {
        (void)stpcpy(mempcpy(batch_url, url.data, batch_base), HTTP_BATCH_PATH);
        own.batch_url = batch_url;
    }
    if (buf_ok(&url) && (reads || (master_may_write(master) && shards_self(master->shards))))
        call = http_call_start(worker->client, &own);
    buf_free(&url);
    return call;
}
