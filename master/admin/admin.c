/*
 * The handlers of the /admin/ routes that are too small for a file of their own. router.c has the
 * table of all routes.
 *
 * The server reserves some connections for /admin/ (ADMIN_RESERVE in server.c), so that an
 * overloaded master can still be inspected. These handlers do not block the event loop, except to
 * wait for the lock on the volume table.
 *
 * The digest of /admin/digest covers the whole index except the entries that begin with "!m", which
 * may differ between the masters of a cluster.
 */
#include "master/admin/admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/idle.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/base/text.h"
#include "common/format/objects/name.h"
#include "common/http/http_tls.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/cluster/peer_check.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/http/readiness.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/repair/census/census.h"
#include "master/repair/flag.h"
#include "master/repair/janitor.h"
#include "master/shards/broadcast.h"
#include "master/shards/map/shards.h"
#include "master/shards/route.h"
#include "master/shards/shard_requests.h"
#include "master/shards/view.h"
#include "master/volumes/checks/probe.h"
#include "master/volumes/undeclared.h"
#include "master/volumes/volumes.h"
#include "master/webhooks/webhooks.h"

enum { BROADCAST_MS = 4000 };

static bool is_authentic(struct http_request *req)
{
    return !secret_is_set() || secret_has_signed(http_request_head(req));
}

/*
 * Tells a checking master that it must fail its readiness probe (one_machine_uploads.h). If it has
 * been warned before, its check says for how long it has been failing.
 */
static void warn_of_one_machine_upload(struct http_request *req)
{
    const char *reply = http_request_header(req, HEADER_CROWDING);
    uint64_t failing_ms;
    if (reply && decimal_parse(reply, &failing_ms))
        one_machine_note_reply(failing_ms);
    http_reply_header(req, HEADER_CROWDING, "1");
}

/*
 * Responds with 200 while the process runs. The masters of a cluster also use this route to check
 * each other (peer_check.h). Such a check has a large padding header, which the response repeats,
 * so that large packets are tested in both directions.
 */
void admin_health(struct worker *worker, struct http_request *req)
{
    const char *padding = http_request_header(req, HEADER_PADDING);
    const char *checker = padding ? http_request_header(req, HEADER_CHECKER) : NULL;
    if (checker && worker->master->cluster && is_authentic(req)) {
        peer_check_note(worker->master->cluster, checker);
        if (one_machine_warns(worker->master, checker))
            warn_of_one_machine_upload(req);
    }

    if (padding) {
        char generation[24];
        (void)snprintf(generation, sizeof generation, "%" PRIu64, http_tls_generation());
        http_reply_header(req, HEADER_CERTIFICATE, generation);
        http_reply_header(req, HEADER_PADDING, padding);
    }

    /* Tell `larder server` that this master is idle, so that it can check less often. */
    if (http_request_header(req, HEADER_ROUTINE) && idle_now() && is_authentic(req))
        http_reply_header(req, HEADER_IDLE, "1");

    http_reply_status(req, ST_OK, NULL);
}

/* Responds with 200 if this master would accept a PUT, and with 503 otherwise, as before it has
 * joined its store. If another shard is down or this shard has been removed, the status is 200 and
 * the body mentions the problem. Load balancers use this route. */
void admin_ready(struct worker *worker, struct http_request *req)
{
    readiness_respond(worker->master, req);
}

/* Lists the volumes. If this master's shard has been removed from the store, its own list would
 * show every volume as read-only. It therefore redirects the request to the first shard. */
void admin_volumes(struct worker *worker, struct http_request *req)
{
    SCOPED_BUF text = {};
    struct shard_view view;
    bool is_removed = shards_should_broadcast(worker, req) &&
                      shards_view(worker->master->shards, &view) && view.removed;
    if (is_removed && route_to_first(worker, req))
        return;

    if (http_request_has(req, "wake"))
        probe_wake_disks();
    volumes_json(worker->master->volumes, undeclared_are_refused(worker->master), &text);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
}

static void broadcast_done(void *req, const struct shard_responses *responses)
{
    if (responses->why[0])
        http_reply_status(req, ST_SHARD_UNAVAILABLE, responses->why);
    else
        http_reply(req, 204, NULL, 0);
}

/* Starts a job of this master's janitor. If the request is meant for all shards, this sends
 * `local_path` to each shard instead. Those requests use PUT, which the routes also accept. */
static void start_janitor_job(struct worker *worker, struct http_request *req,
                              const char *local_path, void (*begin)(struct janitor *janitor))
{
    if (shards_should_broadcast(worker, req)) {
        shards_broadcast(worker, "PUT", local_path, BROADCAST_MS, broadcast_done, req);
        return;
    }
    begin(worker->master->janitor);
    http_reply(req, 204, NULL, 0);
}

/* Starts a sweep of the index (sweep.h), which finds the keys that need repair, such as those with
 * a replica on a lost, drained or removed volume. */
void admin_repair(struct worker *worker, struct http_request *req)
{
    /* `larder repair --wait` watches the number of under-replicated keys, so make the background
     * count of the keys (census.h) run faster. */
    census_hurry(worker->master->census);
    start_janitor_job(worker, req, ROUTE_REPAIR "?own", janitor_request_sweep);
}

/* Starts an audit, which compares the index with the volumes and repairs any differences. */
void admin_scrub(struct worker *worker, struct http_request *req)
{
    start_janitor_job(worker, req, ROUTE_SCRUB "?own", janitor_request_audit);
}

/*
 * --- GET /admin/digest ---
 *
 * Responds with a digest of the index and the sequence number at which it was computed. This allows
 * the indexes of the members of a master cluster to be compared.
 */

struct digest {
    struct index *index;
    struct http_request *req;
    struct pool_job job;
    uint64_t sequence, keys;
    char text[MD5_HEX + 1];
    enum status st;
};

/* Runs on the thread pool, because it reads the entire index. That takes about a second for a few
 * million keys. */
static void digest_read(void *arg)
{
    struct digest *digest = arg;
    digest->st = index_digest(digest->index, &digest->sequence, &digest->keys, digest->text);
}

static void digest_reply(void *arg)
{
    struct digest *digest = arg;
    SCOPED_BUF text = {};
    json_begin(&text);
    json_put_uint(&text, "sequence", digest->sequence);
    json_put_uint(&text, "keys", digest->keys);
    json_put_text(&text, "digest", digest->text);
    json_close_object(&text);
    json_break(&text);

    if (digest->st)
        http_reply_status(digest->req, digest->st, NULL);
    else
        http_text_reply(digest->req, 200, HTTP_TEXT_JSON, &text);
    free(digest);
}

void admin_digest(struct worker *worker, struct http_request *req)
{
    struct digest *digest = xmalloc(sizeof *digest);
    *digest = (struct digest){
        .index = worker->master->index,
        .req = req,
        .job = {.run = digest_read, .done = digest_reply, .arg = digest, .loop = worker->loop}};
    if (!pool_submit(worker->master->pool, &digest->job)) {
        http_reply_status(req, ST_BUSY, NULL);
        free(digest);
    }
}

/*
 * --- POST /admin/damaged ---
 *
 * A volume server reports a corrupt file that it has quarantined. The version is derived from
 * the file's name, its record is flagged as suspect, and the janitor later checks all of its
 * replicas and fragments.
 *
 * A report only triggers that check. It can therefore do no harm, whoever sends it, and it need not
 * name the replica's location. The response is sent when the flag is durable. The volume server
 * repeats the report until it gets that response.
 */

#define DAMAGE_BODY "expected {\"path\":\"aa/bb/NAME\"}"

static void damage_flagged(void *arg, enum status st)
{
    struct http_request *req = arg;
    log_event(LOG_WARN, "damage", "request=%s peer=%s event=reported", http_request_id(req),
              http_request_peer(req));
    http_reply_outcome(req, st);
}

/* A report that waits for its key's shard to be found. */
struct damage {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    uint64_t generation;
    enum naming naming;
};

/*
 * Flags the record. If another shard has the key, or the shard is unknown, route_to_shard()
 * responds instead. `shard` is 0 for this shard.
 */
static void damage_located(void *arg, enum status st, unsigned shard)
{
    struct damage *damage = arg;
    if (st || shard)
        route_to_shard(damage->worker, damage->req, shard);
    else
        flag_file(damage->worker, &damage->key, damage->generation, damage->naming, damage_flagged,
                  damage->req);
    free(damage);
}

/* Fills in the version that the body names. Returns false if the body is malformed. */
static bool damage_parse(struct damage *damage, const struct buf *text)
{
    SCOPED_JSON *json = json_parse(buf_text(text), text->len, NULL);
    const char *path = json_text(json_member(json, "path"));
    if (!path)
        return false;

    struct label label; /* It does not matter, because the repair checks every file. */
    return !name_parse(path, strlen(path), &damage->key, &damage->generation, &damage->naming,
                       &label);
}

static void damage_read(struct worker *worker, struct http_request *req, enum status st,
                        const struct buf *text, int)
{
    struct damage *damage = xmalloc(sizeof *damage);
    if (st == ST_TOO_LARGE || (!st && !damage_parse(damage, text)))
        st = ST_BAD_REQUEST;
    if (st) {
        http_reply_status(req, st, st == ST_BAD_REQUEST ? DAMAGE_BODY : NULL);
        free(damage);
        return;
    }

    damage->worker = worker;
    damage->req = req;
    shards_locate_eager(worker, &damage->key, damage_located, damage);
}

void admin_damaged(struct worker *worker, struct http_request *req)
{
    if (!trust_may_maintain(worker->master))
        http_reply_status(req, ST_BUSY,
                          "repairs are disabled until the restored index has been verified. Send "
                          "the report again later");
    else
        input_body(worker, req, 4096, damage_read, 0, DAMAGE_BODY);
}

/* --- The list of shards, and key moves --- */

void admin_shards(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, SHARDS_BODY_MAX, shards_posted, 0,
               "the request needs a body; to remove a shard, use ?remove and send the URL of its "
               "master");
}

/* Lets a shard leave although its webhook targets are stuck. Only a shard that has sent away all
 * its keys drops anything. */
void admin_drop_events(struct worker *worker, struct http_request *req)
{
    struct shard_view view;
    if (shards_should_broadcast(worker, req)) {
        shards_broadcast(worker, "PUT", ROUTE_DROP_EVENTS "?own", BROADCAST_MS, broadcast_done,
                         req);
        return;
    }

    if (shards_view(worker->master->shards, &view) && view.name && view.emptied)
        webhooks_give_up(worker->master->webhooks);
    http_reply(req, 204, NULL, 0);
}

void admin_take(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, SHARDS_BODY_MAX, shards_receive_batch, 0,
               "this route expects a batch of keys from another shard");
}
