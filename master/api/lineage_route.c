/*
 * Serves GET /PREFIX?list&lineage[&epoch=ID], from which a client can tell whether a key that has
 * vanished from the listing was deleted, or may have been lost. The response has one item for each
 * shard, with the members of struct lineage (master/index/lineage.h):
 *
 *     {"lineage":[{"shard":N,"store":ID,"index":ID,"reconciled":MS,"epoch":ID,"sequence":N,
 *                  "created":MS,"restored":BOOLEAN,"reached":N},...]}
 *
 * "created" is when the index was created or rebuilt.
 *
 * "reached" is the last sequence number of the earlier epoch that the query names. It is absent if
 * the index never had that epoch. "restored" is true while the index awaits reconciliation.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/pool.h"
#include "common/format/objects/key.h"
#include "common/format/owner.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "master/api/api.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/lineage.h"
#include "master/index/trust.h"
#include "master/shards/broadcast.h"

enum { BROADCAST_MS = 4000 };

/* Responds with `items` as the elements of the array "lineage", and frees `items`. */
static void respond(struct http_request *req, struct buf *items)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "{\"lineage\":[%s]}\n", buf_text(items));
    http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
    buf_free(items);
}

/* Joins the items of all shards into one response. If a shard has sent no item, the array is left
 * empty. */
static void shards_responded(void *req, const struct shard_responses *responses)
{
    if (!responses->agree) {
        http_reply_status(req, ST_SHARD_UNAVAILABLE,
                          *responses->why ? responses->why : "the shards are changing; try again");
        return;
    }

    struct buf items = {};
    for (size_t i = 0; i < responses->map->count; i++) {
        const struct json *item = json_item(json_member(responses->list[i].json, "lineage"), 0);
        if (!item) {
            buf_clear(&items);
            break;
        }
        buf_adds(&items, i ? "," : "");
        json_add_value(&items, item);
    }
    respond(req, &items);
}

/* A read of this shard's lineage, which runs on the thread pool. */
struct reading {
    struct master *master;
    struct http_request *req;
    struct pool_job job;
    /* The earlier epoch that the query names, or "". If `had_epoch` is set, `reached` is its last
     * sequence number. */
    char epoch[IDENTITY_SIZE + 1];
    struct lineage lineage;
    uint64_t reached;
    bool had_epoch, is_restored;
    enum status st;
};

static void read_index(void *arg)
{
    struct reading *reading = arg;
    reading->is_restored = trust_needs_reconciling(reading->master);
    reading->st = lineage_read(reading->master->index, &reading->lineage);
    if (reading->st || !*reading->epoch)
        return;

    enum status st = index_epoch_last(reading->master->index, reading->epoch, &reading->reached);
    reading->had_epoch = !st;
    reading->st = st == ST_NOT_FOUND ? ST_OK : st;
}

static void index_was_read(void *arg)
{
    struct reading *reading = arg;
    if (reading->st) {
        http_reply_status(reading->req, reading->st, NULL);
    } else {
        struct buf item = {};
        unsigned shard = shards_self(reading->master->shards);

        json_begin(&item);
        json_put_uint(&item, "shard", shard ? shard : 1);
        json_put_text(&item, "store", reading->lineage.store);
        json_put_text(&item, "index", reading->lineage.index);
        json_put_uint(&item, "reconciled", reading->lineage.reconciled_ms);
        json_put_text(&item, "epoch", reading->lineage.epoch);
        json_put_uint(&item, "sequence", reading->lineage.sequence);
        json_put_uint(&item, "created", index_created_ms(reading->master->index));
        json_put_bool(&item, "restored", reading->is_restored);
        if (reading->had_epoch)
            json_put_uint(&item, "reached", reading->reached);
        json_close_object(&item);

        respond(reading->req, &item);
    }
    free(reading);
}

static void start_reading(struct worker *worker, struct http_request *req, const char *epoch)
{
    struct reading *reading = xmalloc(sizeof *reading);
    *reading = (struct reading){
        .master = worker->master,
        .req = req,
        .job = {.run = read_index, .done = index_was_read, .arg = reading, .loop = worker->loop}};
    memcpy(reading->epoch, epoch, sizeof reading->epoch);

    if (!pool_submit(worker->master->pool, &reading->job)) {
        http_reply_status(req, ST_BUSY, NULL);
        free(reading);
    }
}

/* Returns true if this master has become the leader, but has no epoch yet. It must not report its
 * lineage then, because it may apply changes that the recorded end of the previous epoch will not
 * include. */
static bool is_between_epochs(struct master *master)
{
    struct epoch epoch;
    return master_may_write(master) && !index_epoch(master->index, &epoch) &&
           !trust_needs_reconciling(master);
}

void lineage_route_start(struct worker *worker, struct http_request *req)
{
    char epoch[IDENTITY_SIZE + 1] = "", why[TRUST_WHY], path[128];
    size_t len;
    const char *query = http_request_query(req, &len);

    if (key_query(query, len, "epoch", epoch, sizeof epoch) < -1 ||
        epoch[strspn(epoch, "0123456789abcdef")]) {
        http_reply_status(req, ST_BAD_REQUEST, "epoch= must be the ID of an epoch");
    } else if (shards_should_broadcast(worker, req)) {
        (void)snprintf(path, sizeof path, "/?list&limit=1&own&lineage&epoch=%s", epoch);
        shards_broadcast(worker, "GET", path, BROADCAST_MS, shards_responded, req);
    } else if (!trust_may_read(worker->master)) {
        http_reply_status(req, ST_LAGGING, trust_why(worker->master, why));
    } else if (is_between_epochs(worker->master)) {
        http_reply_status(req, ST_UNAVAILABLE, "the leader has just changed; try again");
    } else {
        start_reading(worker, req, epoch);
    }
}
