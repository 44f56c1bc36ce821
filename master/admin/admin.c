/*
 * What is below /admin/, apart from the keys: a table of pages, and those of them that need no file
 * of their own. A path is exactly one of the table's; anything else there is 404, also for keys
 * (routes.c), so a page that comes later takes nobody's key away.
 *
 * Some connections are kept for these requests (ADMIN_RESERVE in server.c): a master that is full
 * can still be looked at. Nothing here blocks the loop but the lock of the volumes' table.
 */
#include "master/admin/admin.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/md5.h"
#include "common/base/pool.h"
#include "common/format/name.h"
#include "common/http/http_server.h"
#include "common/http/http_text.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/objects/health.h"
#include "master/repair/census.h"
#include "master/repair/flag.h"
#include "master/repair/janitor.h"
#include "master/shards/broadcast.h"
#include "master/shards/members.h"
#include "master/shards/route.h"
#include "master/shards/view.h"
#include "master/volumes/volumes.h"

void admin_health(struct worker *worker UNUSED, struct http_request *req)
{
    http_reply_status(req, ST_OK, NULL);
}

/* For load balancers: ready is a master that would accept a PUT. */
void admin_ready(struct worker *worker, struct http_request *req)
{
    struct health health;
    char text[HEALTH_TEXT];
    health_assess(worker->master, &health);
    health_sentence(&health, text);
    http_reply_status(req, health_is_ready(&health) ? ST_OK : ST_UNAVAILABLE, text);
}

/* To a shard that was removed they all look read-only. */
void admin_volumes(struct worker *worker, struct http_request *req)
{
    struct buf text = BUF_INIT;
    struct shard_view view;
    if (shards_are_meant(worker, req) && shards_view(worker->master->shards, &view) &&
        view.removed && route_to_first(worker, req))
        return;
    volumes_json(worker->master->volumes, &text);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
    buf_free(&text);
}

static void broadcast_done(void *req, const struct shard_answers *responses)
{
    if (!responses)
        http_reply_status(req, ST_NO_MEMORY, NULL);
    else if (responses->why[0])
        http_reply_status(req, ST_SHARD_UNAVAILABLE, responses->why);
    else
        http_reply(req, 204, NULL, 0);
}

/* Of this janitor, or by `own_path` of each shard's. PUT is sent again where a kept connection
 * turns out to be closed. */
static void start_janitor_job(struct worker *worker, struct http_request *req,
                              const char *local_path, void (*begin)(struct janitor *janitor))
{
    enum { TIMEOUT_MS = 4000 };
    if (shards_are_meant(worker, req)) {
        shards_broadcast(worker, "PUT", local_path, TIMEOUT_MS, broadcast_done, req);
        return;
    }
    begin(worker->master->janitor);
    http_reply(req, 204, NULL, 0);
}

/* A sweep of the index now: keys with copies on volumes that no longer count are found and
 * repaired. */
void admin_repair(struct worker *worker, struct http_request *req)
{
    census_hurry(worker->master->census); /* `larder repair --wait` waits for the count. */
    start_janitor_job(worker, req, "/admin/repair?own", janitor_demand_sweep);
}

/* An audit now: index and volumes are compared, and what differs is repaired. */
void admin_scrub(struct worker *worker, struct http_request *req)
{
    start_janitor_job(worker, req, "/admin/scrub?own", janitor_demand_audit);
}

/* --- GET /admin/digest: a digest of this index at one moment, with its sequence, by which those of
 * several masters are compared: digest_start → digest_read (pool) → digest_known --- */

struct digest {
    struct index *index;
    struct http_request *req;
    struct pool_job job;
    uint64_t sequence, keys;
    char text[MD5_HEX + 1];
    enum status st;
};

/* All of the index: a second for a few million keys. */
static void digest_read(void *arg)
{
    struct digest *digest = arg;
    digest->st = index_digest(digest->index, &digest->sequence, &digest->keys, digest->text);
}

static void digest_reply(void *arg)
{
    struct digest *digest = arg;
    struct buf text = BUF_INIT;
    buf_addf(&text, "{\"sequence\":%" PRIu64 ",\"keys\":%" PRIu64 ",\"digest\":\"%s\"}\n",
             digest->sequence, digest->keys, digest->text);
    if (digest->st)
        http_reply_status(digest->req, digest->st, NULL);
    else
        http_text_reply(digest->req, 200, HTTP_TEXT_JSON, &text);
    buf_free(&text);
    free(digest);
}

void admin_digest(struct worker *worker, struct http_request *req)
{
    struct digest *digest = malloc(sizeof *digest);
    if (digest)
        *digest = (struct digest){
            .index = worker->master->index,
            .req = req,
            .job = {.run = digest_read, .done = digest_reply, .arg = digest, .loop = worker->loop}};
    if (!digest || !pool_submit(worker->master->pool, &digest->job)) {
        http_reply_status(req, digest ? ST_BUSY : ST_NO_MEMORY, NULL);
        free(digest);
    }
}

/* --- POST /admin/damaged: a volume tells of a value that it found damaged and has laid aside. The
 * path: damage_start → damage_read (the file's name tells the key) → damage_flagged: the key is
 * suspect now, and the janitor looks at its copies.
 *
 * The volume is believed that there is something to look at, and no more: what is asked of the
 * copies afterwards decides. So a report can do no harm, whoever sends it, and need not name the
 * place. It is answered when the flag is durable; until then the volume reports it again. --- */

#define DAMAGE_BODY "expected {\"path\":\"aa/bb/NAME\"}"

static void damage_flagged(void *arg, enum status st)
{
    struct http_request *req = arg;
    log_event(LOG_WARN, "damage", "request=%s peer=%s event=reported", http_request_id(req),
              http_request_peer(req));
    if (st)
        http_reply_status(req, st, NULL);
    else
        http_reply(req, 204, NULL, 0);
}

static void damage_flag(struct worker *worker, struct http_request *req, const struct key *key)
{
    if (!flag_start(worker, key, FLAG_SUSPECT, damage_flagged, req))
        http_reply_status(req, ST_NO_MEMORY, NULL);
}

static void damage_read(struct worker *worker, struct http_request *req, enum status st,
                        const struct buf *text, int context UNUSED)
{
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct json *json = st ? NULL : json_parse(buf_text(text), text->len, NULL);
    const char *path = json_text(json_member(json, "path"));
    if (st == ST_TOO_LARGE ||
        (!st && (!path || name_parse(path, strlen(path), &key, &generation, &naming))))
        st = ST_BAD_REQUEST;
    json_free(json);
    if (st)
        http_reply_status(req, st, st == ST_BAD_REQUEST ? DAMAGE_BODY : NULL);
    else
        route_by_key(worker, req, &key, damage_flag);
}

void admin_damaged(struct worker *worker, struct http_request *req)
{
    if (index_restored(worker->master->index))
        http_reply_status(req, ST_BUSY,
                          "repairs are disabled until the restored index has been verified. Send "
                          "the report again later");
    else
        input_body(worker, req, 4096, damage_read, 0, DAMAGE_BODY);
}

/* --- of shards --- */

void admin_shards(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, SHARDS_BODY_MAX, shards_posted, 0,
               "send the URL of a shard's master, with ?remove");
}

void admin_take(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, SHARDS_BODY_MAX, shards_take, 0,
               "this route expects a batch of keys from another shard");
}
