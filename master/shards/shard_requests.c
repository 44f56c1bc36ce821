/*
 * Handles PUT and POST /admin/shards, and creates new shard lists on the first shard.
 * shards_posted() receives three kinds of request:
 * - A heartbeat is passed to report.c.
 * - For ?join, probe_joiner() checks that the new master is reachable, and decide_join() adds it.
 * - For ?remove, decide_removal() starts to move the shard's keys away.
 *
 * members_advance() ends a move when all keys have arrived, and a leaving shard has delivered its
 * notifications. A new move starts only when all shards have the current list, so that no shard
 * skips a version.
 */
#include "master/shards/shard_requests.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/network/scheme.h"
#include "common/format/placement/placement.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_request.h"
#include "common/protocol/routes.h"
#include "master/shards/internal.h"
#include "master/shards/route.h"
#include "master/volumes/volumes.h"

enum { PROBE_MS = 2000 };

struct shards_request {
    struct worker *worker;
    struct shards *shards;
    struct http_request *req;
    struct incoming_report incoming;
    char leaving[SHARD_ADDRESS]; /* the shard to remove: its name, or a master's address */
    struct map_change change;
    char why[2 * SHARD_SETTINGS + 256];
};

PRINTF_LIKE(3, 4)
static enum status refuse(struct shards_request *request, enum status st, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(request->why, sizeof request->why, format, args);
    va_end(args);
    return st;
}

static void respond(void *arg, enum status st)
{
    struct shards_request *request = arg;
    const struct shard_report *requester = &request->incoming.report;
    if (st)
        http_reply_status(request->req, st, request->why[0] ? request->why : NULL);
    else
        report_reply(request->shards, request->req, requester->map ? requester : NULL);
    free(requester->map);
    free(request);
}

static void on_report(void *request, bool)
{
    respond(request, ST_OK);
}

/* --- creating the next shard list --- */

unsigned shards_awaited(struct shards *shards)
{
    bool ready = report_is_ready(shards);
    const struct shard_map *map = shards_hold(shards);
    unsigned laggard = shards_laggard(shards);
    if (!laggard && !ready)
        laggard = map->self;
    shards_release(shards);
    return laggard;
}

/*
 * Starts the next version of the shard list, and updates `since_ms`.
 *
 * A shard never removes a file as an orphan if the file is older than that shard's
 * index_owning_ms(). The file must stay protected after its key has moved to another shard.
 * `since_ms`, which all shards observe, is therefore raised to the latest index_owning_ms() of any
 * shard.
 */
static void next_list(struct shards *shards, struct shard_map *map, unsigned joins, unsigned leaves)
{
    uint64_t since_ms = index_owning_ms(shards->master->index);
    size_t count = shards_hold(shards)->count;
    for (size_t i = 0; i < count; i++)
        if (shards->peers[i].status.owning_ms > since_ms)
            since_ms = shards->peers[i].status.owning_ms;
    shards_release(shards);

    map->since_ms = since_ms > map->since_ms ? since_ms : map->since_ms;
    shard_map_begin(map, map->number + 1, joins, leaves);
}

/* Ends the move. `gone` is the shard to drop from the list, or 0. */
static void end_move(struct shards *shards, struct shard_map *map, unsigned gone)
{
    size_t kept = 0;
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].name != gone)
            map->shards[kept++] = map->shards[i];
    map->count = kept;
    next_list(shards, map, 0, 0);
}

/* Starts a move in which the shard `joins` joins, or `leaves` leaves. The other one is 0. It fails
 * unless all shards are ready and have the current volume list. */
static enum status begin_move(struct shards_request *request, struct shard_map *map, unsigned joins,
                              unsigned leaves)
{
    struct shards *shards = request->shards;
    char why[SHARDS_WHY];
    if (shard_map_is_moving(map) || shard_map_first(map) != map->self)
        return refuse(request, ST_SHARD_UNAVAILABLE,
                      "keys are moving, and only one shard can join or leave at a time");

    unsigned awaited = shards_awaited(shards);
    if (!awaited)
        awaited = shards_with_old_volumes(shards, true);
    if (awaited)
        return refuse(request, ST_SHARD_UNAVAILABLE, "all shards must be up, but %s",
                      shards_why(shards, awaited, why));

    next_list(shards, map, joins, leaves);
    return ST_OK;
}

/* Adds the requester to the map as a new shard. A refusal with ST_CONFLICT is final, and stops the
 * joining master. After ST_SHARD_UNAVAILABLE, that master tries again. */
static enum status decide_join(void *arg, struct shard_map *map, struct index_change *)
{
    struct shards_request *request = arg;
    const struct shard_report *report = &request->incoming.report;

    for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++) {
        bool same = !strcmp(shard->id, report->id);
        if (same && shard->name == map->joins)
            return ST_OK; /* a repeated request, whose first response was lost */
        if (same || shard_has_master(shard, report->address))
            return refuse(
                request, ST_CONFLICT,
                "%s is shard %u of the store, but does not have that shard's index: is --db right? "
                "If the index is lost, run 'larder rebuild --join URL --shard %u'",
                report->address, shard->name, shard->name);
    }

    if (strcmp(report->settings, request->shards->settings) != 0)
        return refuse(request, ST_CONFLICT,
                      "the store runs with '%s', but this master with '%s': they must be the same",
                      request->shards->settings, report->settings);

    char volume[VOLUME_NAME_MAX + 1];
    if (volumes_lack_shards(request->worker->master->volumes, volume))
        return refuse(
            request, ST_CONFLICT,
            "the volume %s cannot serve shards: allow GET, PUT and DELETE of all files in "
            "/.larder/ there, and restart the store's master",
            volume);
    if (map->count == SHARDS_MAX)
        return refuse(request, ST_CONFLICT, "a store can have at most %d shards", SHARDS_MAX);

    /* A shard name must never be reused. After a rebuild of the whole store, the map no longer
     * knows the old names, so also consider the highest name that the volume servers have
     * reported. */
    unsigned last = request->worker->master->last_shard;
    map->last = last > map->last ? last : map->last;
    enum status st = begin_move(request, map, map->last + 1, 0);
    if (st)
        return st;

    /* At the first join, shard 1 takes the current time as its incarnation. The store may have had
     * shards before it was rebuilt as a whole, and shard 1 needs a higher incarnation than any that
     * it had then. */
    if (map->number == 1)
        map->shards[0].incarnation = loop_wall_ms();

    struct shard *shard = &map->shards[map->count++];
    *shard = (struct shard){.name = ++map->last, .incarnation = loop_wall_ms()};
    memcpy(shard->id, report->id, sizeof shard->id);
    shard_add_master(shard, report->address, false);
    return ST_OK;
}

static void on_probe(void *arg, struct http_call *call, enum status st)
{
    struct shards_request *request = arg;
    const struct shard_report *report = &request->incoming.report;
    size_t len;
    const char *body = st ? http_call_why(call) : http_call_body(call, &len);
    SCOPED_JSON *json = st ? NULL : json_parse(body, len, NULL);

    if (!st && release_of_server(http_call_header(call, "Server")) == RELEASE_REFUSED) {
        respond(request, refuse(request, ST_CONFLICT,
                                "the master %s " RELEASE_REFUSAL ": upgrade it", report->address));
        return;
    }

    if (!st && http_call_status(call) == 200 && !strcmp(string_member(json, "id"), report->id)) {
        request->change.decide = decide_join;
        map_change(request->shards, &request->change);
        return;
    }

    if (!st && http_call_status(call) == 200)
        body = "a different server responds there";
    respond(request, refuse(request, ST_SHARD_UNAVAILABLE,
                            "the store cannot reach the new master at %s (%.*s): are --listen and "
                            "--advertise right?",
                            report->address, (int)strcspn(body, "\r\n"), body));
}

/* Checks that the joining master is reachable at the address in its report. An unreachable shard
 * would make every listing of the store fail. */
static void probe_joiner(struct shards_request *request)
{
    char url[SHARD_ADDRESS + 32];
    (void)snprintf(url, sizeof url, "%s%s" ROUTE_SHARDS, url_scheme(),
                   request->incoming.report.address);
    const struct http_call_spec spec = {
        .method = "GET", .url = url, .done = on_probe, .arg = request, .timeout_ms = PROBE_MS};
    http_call_start(request->worker->client, &spec);
}

/* Returns true if the join can still be cancelled, which requires that no shard has sent keys to
 * the joining shard. Only the first shard may cancel a join. The other sources wait until the first
 * shard has started sending, so none of them can start during the cancellation. */
static bool may_cancel_join(struct shards *shards, const struct shard_map *map)
{
    bool allowed = shard_map_first(map) == map->self && map->state == SHARD_NORMAL && !map->sent[0];
    const struct shard_map *now = shards_hold(shards);
    for (size_t i = 0; i < now->count; i++) {
        const struct peer_status *news = &shards->peers[i].status;
        if (now->shards[i].name != map->self && now->shards[i].name != map->joins)
            allowed = allowed && news->number == map->number && !news->stale && !news->sent[0];
    }
    shards_release(shards);
    return allowed;
}

/* Starts to remove the shard that the request names. If that shard is still joining and has
 * received no keys, the join is cancelled instead. */
static enum status decide_removal(void *arg, struct shard_map *map, struct index_change *)
{
    struct shards_request *request = arg;
    for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", shard->name);
        if (strcmp(name, request->leaving) != 0 && !shard_has_master(shard, request->leaving))
            continue;

        if (map->count == 1)
            return refuse(request, ST_CONFLICT,
                          "cannot remove the only shard: its keys have nowhere to go");
        if (shard->name == map->joins && may_cancel_join(request->shards, map)) {
            end_move(request->shards, map, map->joins);
            return ST_OK;
        }
        if (shard->name == map->leaves)
            return ST_OK; /* The shard is already leaving. */
        return begin_move(request, map, 0, shard->name);
    }

    return refuse(request, ST_NOT_FOUND,
                  "the store has no such shard; 'larder status' lists the shards");
}

static void begin_removal(struct shards_request *request, const struct buf *body)
{
    char text[SHARD_ADDRESS];
    (void)snprintf(text, sizeof text, "%s", buf_text(body));
    const char *name = text_trim(text);

    /* Normalize an address. Text that is not a valid address is used as it is. */
    if (placement_volume_name(name, strlen(name), request->leaving))
        memcpy(request->leaving, name, strlen(name) + 1);

    request->change.decide = decide_removal;
    map_change(request->shards, &request->change);
}

static enum status read_report(struct shards_request *request, const struct buf *body)
{
    SCOPED_JSON *json = json_parse(buf_text(body), body->len, NULL);
    if (!shard_report_read(&request->incoming.report, json))
        return refuse(
            request, ST_BAD_REQUEST,
            "the body is not a master's report; to add a shard, run 'larder-master --join URL'");

    if (http_request_has(request->req, "join"))
        probe_joiner(request);
    else
        report_receive(request->worker, &request->incoming);
    return ST_OK;
}

void shards_posted(struct worker *worker, struct http_request *req, enum status st,
                   const struct buf *body, int)
{
    bool removes = http_request_has(req, "remove");
    if (st) {
        http_reply_status(req, st, NULL);
        return;
    }
    if (removes || http_request_has(req, "join")) {
        if (route_to_first(worker, req))
            return;
    }

    struct shards_request *request = xmalloc(sizeof *request);
    *request =
        (struct shards_request){.worker = worker,
                                .shards = worker->master->shards,
                                .req = req,
                                .incoming = {.done = on_report, .arg = request},
                                .change = {.done = respond, .arg = request, .loop = worker->loop}};

    if (removes) {
        begin_removal(request, body);
        return;
    }

    st = read_report(request, body);
    if (st)
        respond(request, st);
}

void shards_show(struct worker *worker, struct http_request *req)
{
    report_reply(worker->master->shards, req, NULL);
}

/* --- acting on the status of the other shards --- */

/* Returns true if all shards have sent their keys under the current list, and a leaving shard has
 * no notifications left to deliver. news[i] is the status of map->shards[i]. */
static bool is_move_complete(const struct shard_map *map, const struct peer_status *news)
{
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].name != map->self &&
            (news[i].number != map->number || !news[i].sent_all || news[i].has_events))
            return false;
    return shard_map_sent_all(map) && shard_map_received_all(map);
}

void members_advance(struct shards *shards, struct shard_map *map)
{
    bool ends =
        map->state == SHARD_NORMAL && shard_map_is_moving(map) && shard_map_first(map) == map->self;
    if (!ends && map->state != SHARD_SEEKING)
        return;

    struct peer_status *news = xcalloc(map->count, sizeof *news);
    (void)shards_hold(shards);
    for (size_t i = 0; i < map->count; i++) {
        const struct peer *peer = shards_peer(shards, map->shards[i].name);
        if (peer)
            news[i] = peer->status;
    }
    shards_release(shards);

    /* shard_map_recover_positions() returns 0 if it has succeeded. */
    if (ends) {
        if (is_move_complete(map, news))
            end_move(shards, map, map->leaves);
    } else if (!shard_map_recover_positions(map, news)) {
        map->state = SHARD_PLACED;
    }
    free(news);
}

/* --- recovering a restored index --- */

struct seeking {
    struct map_change change;
    void (*done)(void *arg, enum status st);
    void *arg;
};

static enum status decide_seeking(void *, struct shard_map *map, struct index_change *)
{
    struct shard *self = shard_map_find(map, map->self);
    uint64_t now = loop_wall_ms();
    if (!self || !map->number)
        return ST_SHARD_UNAVAILABLE;
    if (map->state == SHARD_STALE) {
        map->state = SHARD_SEEKING;
        self->incarnation = now > self->incarnation ? now : self->incarnation + 1;
    }
    return ST_OK;
}

static void seek_committed(void *arg, enum status st)
{
    struct seeking *seeking = arg;
    seeking->done(seeking->arg, st);
    free(seeking);
}

void shards_seek(struct worker *worker, void (*done)(void *arg, enum status st), void *arg)
{
    struct seeking *seeking = xmalloc(sizeof *seeking);
    *seeking = (struct seeking){
        {.decide = decide_seeking, .done = seek_committed, .arg = seeking, .loop = worker->loop},
        done,
        arg};
    map_change(worker->master->shards, &seeking->change);
}
