/*
 * Sends heartbeats to the other shards, periodically and whenever this master's state changes. A
 * heartbeat is an exchange of reports: the request carries this master's report, and the response
 * carries the peer's. A master that has no shard list yet sends its heartbeats to the --join
 * address.
 *
 * An exchange goes through these steps:
 * 1. tick() starts the exchange when it is due.
 * 2. send_to() sends the request, and try_next_address() tries the shard's other addresses if it
 *    fails.
 * 3. on_response() passes the peer's report to report.c.
 * 4. on_report() adopts the volume list, if the response has one. Otherwise it sends the bucket
 *    settings, if the peer has different ones.
 *
 * tick() also wakes the key sender, and checks whether a move or a recovery can advance.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/format/network/scheme.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "master/buckets/table.h"
#include "master/shards/internal.h"
#include "master/shards/settings_copies.h"
#include "master/timed_job.h"
#include "master/volumes/volumes.h"

enum {
    TICK_MS = 50,
    PERIOD_MS = 500,   /* the base interval between heartbeats to a shard */
    PER_SHARD_MS = 20, /* added to the interval for each shard in the store */
    RESPONSE_MS = 3000,
    REDIRECTS = 4,
    /* A shard is ready to receive keys only if its index disk has this much free space, plus 1 MiB
     * for each shard. If a destination had no space to store a batch, the batch would stay in
     * flight, and clients could not use its keys. */
    SPARE_MIB = 32
};

struct exchange {
    struct heartbeat *heartbeat;
    unsigned shard; /* the peer's shard number; 0 for the master at the --join address */
    size_t tried;   /* the number of alternative addresses tried */
    unsigned redirects;
    bool has_response;                  /* true once any address has responded */
    char first[SHARD_ADDRESS];          /* the first address that was tried */
    char why[2 * SHARD_SETTINGS + 256]; /* the reason for the first failure */
    struct buf body;
    struct http_call *call;
    struct json *response;
    struct incoming_report incoming;
    struct exchange *next;
};

/* The state whose changes are announced to the other shards immediately. */
struct summary {
    /* Each member has 64 bits, so that the struct has no padding and memcmp() can compare it. */
    uint64_t number, volumes_digest, state, has_sent, sent_all, ready;
};

struct heartbeat {
    struct timed_job timed;
    struct shards *shards;
    struct exchange *exchanges;
    struct summary announced;
    uint64_t contact_ms;      /* when the next heartbeat to the --join address is due */
    char refusal[SHARDS_WHY]; /* the last error from the --join address that was logged */
    uint64_t next_check_ms;   /* when to check the disk and the map again if the shard is stable */
    struct map_change change;
    struct pool_job job;
    bool changing; /* true while `job` or `change` is in progress */
};

static void on_response(void *arg, struct http_call *call, enum status st);

/* Ends the exchange and frees it. `down` says that no address has worked. The peer is then marked
 * as down, unless it is this master's own shard. */
static void finish(struct exchange *exchange, bool down)
{
    struct heartbeat *heartbeat = exchange->heartbeat;

    (void)pthread_rwlock_wrlock(&heartbeat->shards->lock);
    struct peer *peer = shards_peer(heartbeat->shards, exchange->shard);
    down = down && (!peer || exchange->shard != heartbeat->shards->map->self);
    if (peer && down && !peer->down)
        log_event(LOG_WARN, "shards", "event=down shard=%u address=%s error=\"%s\"",
                  exchange->shard, exchange->first, exchange->why);
    if (peer) {
        peer->down |= down;
        peer->in_progress = false;
    }

    /* A shard that has stopped may return with any release. */
    if (peer && down && !exchange->has_response) {
        peer->has_responded = false;
        peer->release = RELEASE_UNKNOWN;
    }
    shards_release(heartbeat->shards);

    /* Log a failure at the --join address only if it differs from the last one. */
    if (!exchange->shard && down &&
        strncmp(heartbeat->refusal, exchange->why, SHARDS_WHY - 1) != 0) {
        log_event(LOG_WARN, "shards", "event=not-joined-yet store=%s error=\"%s\"", exchange->first,
                  exchange->why);
        memcpy(heartbeat->refusal, exchange->why, SHARDS_WHY - 1);
    }

    struct exchange **at = &heartbeat->exchanges;
    while (*at != exchange)
        at = &(*at)->next;
    *at = exchange->next;

    buf_free(&exchange->body);
    json_free(exchange->response);
    free(exchange->incoming.report.map);
    free(exchange);
}

/* Sends the heartbeat to `address`, of which any path is ignored. If the job has stopped, the
 * exchange ends without blaming the peer. */
static void send_to(struct exchange *exchange, const char *address)
{
    const struct heartbeat *heartbeat = exchange->heartbeat;
    char url[SHARD_ADDRESS + 32];
    bool joins = !exchange->shard && heartbeat->shards->wants_to_join &&
                 master_may_write(heartbeat->timed.worker->master);
    (void)snprintf(url, sizeof url, "%s%.*s" ROUTE_SHARDS "%s", url_scheme(),
                   (int)strcspn(address, "/"), address, joins ? "?join" : "");

    const struct http_call_spec spec = {.method = "PUT",
                                        .url = url,
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = exchange->body.data,
                                        .body_length = (int64_t)exchange->body.len,
                                        .done = on_response,
                                        .arg = exchange,
                                        .timeout_ms = RESPONSE_MS};

    if (heartbeat->timed.stopped)
        finish(exchange, false);
    else
        exchange->call = http_call_start(heartbeat->timed.worker->client, &spec);
}

/* Gets the next address to try: the shard's known masters, then the address that a third shard
 * reported, then the --join address. The last two may be "". Returns false if none is left. */
static bool next_address(struct exchange *exchange, char address[SHARD_ADDRESS])
{
    struct shards *shards = exchange->heartbeat->shards;
    const struct shard *shard = shard_map_find(shards_hold(shards), exchange->shard);
    size_t masters = 0, i = exchange->tried++;
    while (shard && shard_master(shard, masters, address))
        masters++;
    if (shard && !shard_master(shard, i, address))
        memcpy(address, i == masters ? shards_peer(shards, shard->name)->hint : shards->contact,
               SHARD_ADDRESS);
    shards_release(shards);
    return shard && i < masters + 2;
}

/* Handles a failure by trying the shard's next address, or marks the shard as down if none is left.
 * Only the first failure's reason is kept for the log. */
static void try_next_address(struct exchange *exchange, const char *why)
{
    char address[SHARD_ADDRESS];
    if (!exchange->why[0])
        (void)snprintf(exchange->why, sizeof exchange->why, "%.*s", (int)strcspn(why, "\"\r\n"),
                       why);

    while (next_address(exchange, address))
        if (address[0] && strcmp(address, exchange->first) != 0) {
            send_to(exchange, address);
            return;
        }
    finish(exchange, true);
}

/* A failure needs no handling, because the next response will include the volume list again. */
static void volume_list_adopted(void *exchange)
{
    finish(exchange, false);
}

/* A failure needs no handling, because the digests will still differ. */
static void settings_sent(void *exchange, enum status)
{
    finish(exchange, false);
}

/* Starts to send the bucket settings if the peer needs them, and returns whether it has. The
 * digests differ briefly during every change, so a peer in normal operation must differ twice in a
 * row. A peer that is stale or not ready gets the settings at once. */
static bool send_settings(struct exchange *exchange)
{
    struct heartbeat *heartbeat = exchange->heartbeat;
    const struct shard_report *report = &exchange->incoming.report;
    bool differs = report->buckets_digest &&
                   report->buckets_digest != heartbeat->timed.worker->master->buckets->list->digest;

    (void)pthread_rwlock_wrlock(&heartbeat->shards->lock);
    struct peer *peer = shards_peer(heartbeat->shards, exchange->shard);
    bool due = peer && (peer->settings_differ || report->stale || !report->ready);
    if (peer)
        peer->settings_differ = differs;
    shards_release(heartbeat->shards);

    if (!differs || !due || heartbeat->timed.stopped || !shards_self(heartbeat->shards))
        return false;

    enum status st =
        settings_send_all(heartbeat->timed.worker, exchange->shard, settings_sent, exchange);
    return !st;
}

static void on_report(void *arg, bool trusted)
{
    struct exchange *exchange = arg;
    struct worker *worker = exchange->heartbeat->timed.worker;
    const struct json *volumes = json_member(exchange->response, "volumes");
    if (exchange->shard && (!trusted || exchange->incoming.report.map->self != exchange->shard)) {
        try_next_address(exchange, "the master at that address does not have this shard's index");
        return;
    }

    bool may_sync = exchange->shard && master_may_write(worker->master);
    if (may_sync && volumes) {
        volume_list_adopt(worker, volumes, volume_list_adopted, exchange);
        return;
    }

    bool continues = may_sync && send_settings(exchange);
    if (!continues)
        finish(exchange, false);
}

/* Stops the master after a refusal to join that retrying cannot fix. SIGUSR2 makes main.c exit with
 * a failure. */
static void give_up(struct exchange *exchange, const char *why)
{
    log_event(LOG_ERROR, "shards", "event=join-refused store=%s error=\"%.*s\"", exchange->first,
              (int)strcspn(why, "\"\r\n"), why);
    exchange->heartbeat->contact_ms = UINT64_MAX;
    (void)kill(getpid(), SIGUSR2);
    finish(exchange, false);
}

static void note_release(struct exchange *exchange, enum release release)
{
    struct shards *shards = exchange->heartbeat->shards;
    exchange->has_response = true;

    (void)pthread_rwlock_wrlock(&shards->lock);
    struct peer *peer = shards_peer(shards, exchange->shard);
    if (peer) {
        peer->has_responded = true;
        peer->release = release;
    }
    shards_release(shards);
}

static void on_response(void *arg, struct http_call *call, enum status st)
{
    struct exchange *exchange = arg;
    size_t len;
    exchange->call = NULL;
    if (st) {
        try_next_address(exchange,
                         *http_call_why(call) ? http_call_why(call) : "it does not respond");
        return;
    }

    enum release release = release_of_server(http_call_header(call, "Server"));
    note_release(exchange, release);
    if (release == RELEASE_REFUSED) {
        try_next_address(exchange, "it " RELEASE_REFUSAL ": " RELEASE_UPGRADE_STEP);
        return;
    }

    int status = http_call_status(call);
    const char *body = http_call_body(call, &len);
    const char *location = status == 307 ? http_call_header(call, "Location") : NULL;
    const char *host = location ? strstr(location, "://") : NULL;

    json_free(exchange->response);
    free(exchange->incoming.report.map);
    exchange->response = status == 200 ? json_parse(body, len, NULL) : NULL;

    if (shard_report_read(&exchange->incoming.report, exchange->response)) {
        report_receive(exchange->heartbeat->timed.worker, &exchange->incoming);
    } else if (host && exchange->redirects < REDIRECTS) {
        exchange->redirects++;
        send_to(exchange, host + strlen("://"));
    } else if (status == 409 && !exchange->shard && !shards_self(exchange->heartbeat->shards)) {
        give_up(exchange, body);
    } else {
        try_next_address(
            exchange, status == 200 || !len ? "the server at that address is not a shard" : body);
    }
}

static void start_exchange(struct heartbeat *heartbeat, struct exchange *exchange)
{
    struct shards *shards = heartbeat->shards;
    exchange->heartbeat = heartbeat;
    exchange->incoming =
        (struct incoming_report){.is_response = true, .done = on_report, .arg = exchange};
    exchange->next = heartbeat->exchanges;
    heartbeat->exchanges = exchange;

    report_write(shards, NULL, &exchange->body);
    if (exchange->shard)
        (void)shards_address(shards, exchange->shard, exchange->first);
    else
        memcpy(exchange->first, shards->contact, SHARD_ADDRESS);

    /* A master gets the store's volume list only after it has joined, so its own list must be empty
     * until then. start.c has checked that its own index had none. If it has some now, they came
     * from a log in etcd that belongs to an existing store. */
    if (!exchange->shard && shards->wants_to_join && volumes_count(shards->master->volumes) &&
        !shards_self(shards))
        give_up(
            exchange,
            "the log in etcd already belongs to a store: give each shard its own --cluster-prefix");
    else
        send_to(exchange, exchange->first);
}

/* Returns a new exchange for a shard whose heartbeat is due, or NULL if there is none. A shard's
 * leader learns the addresses of its followers from their heartbeats. A master in a cluster
 * therefore also sends heartbeats to its own shard, until the map lists this master's address. */
static struct exchange *next_due(struct heartbeat *heartbeat, uint64_t now)
{
    struct shards *shards = heartbeat->shards;
    struct exchange *exchange = NULL;
    (void)pthread_rwlock_wrlock(&shards->lock);
    const struct shard_map *map = shards->map;
    if (!map->number && !heartbeat->exchanges && now >= heartbeat->contact_ms) {
        heartbeat->contact_ms = now + PERIOD_MS / 2;
        exchange = xcalloc(1, sizeof *exchange);
    }

    for (size_t i = 0; map->number && i < map->count && !exchange; i++) {
        struct peer *peer = &shards->peers[i];
        bool needs_none =
            map->shards[i].name == map->self && shard_has_master(&map->shards[i], shards->address);
        if (needs_none || peer->in_progress || now < peer->due_ms)
            continue;

        exchange = xcalloc(1, sizeof *exchange);
        exchange->shard = map->shards[i].name;
        peer->in_progress = true;
        peer->due_ms = now + PERIOD_MS + PER_SHARD_MS * map->count;
    }
    shards_release(shards);
    return exchange;
}

/* Makes all heartbeats due at once if the summary has changed. It also updates this master's digest
 * of the volume list. */
static void announce_changes(struct heartbeat *heartbeat)
{
    struct shards *shards = heartbeat->shards;
    const struct shard_map *map = shards_hold(shards);
    bool is_first = shard_map_first(map) == map->self;
    struct summary now = {.number = map->number,
                          .state = map->state,
                          .has_sent = map->sent[0] != 0,
                          .sent_all = shard_map_sent_all(map)};
    shards_release(shards);

    if (is_first)
        shards->volumes_digest = volume_list_digest(shards->master->volumes);
    /* If this master's shard is not the first, the digest describes the volume list that it last
     * adopted. A follower clears the digest, because its leader may adopt a different list. */
    else if (!master_may_write(shards->master))
        shards->volumes_digest = 0;
    now.volumes_digest = shards->volumes_digest;
    now.ready = report_is_ready(shards);

    if (!memcmp(&now, &heartbeat->announced, sizeof now))
        return;

    /* The state has changed, so make all heartbeats due at once. */
    heartbeat->announced = now;
    heartbeat->next_check_ms = 0;
    (void)pthread_rwlock_wrlock(&shards->lock);
    for (size_t i = 0; i < shards->map->count; i++)
        shards->peers[i].due_ms = 0;
    shards_release(shards);
}

static enum status decide(void *arg, struct shard_map *map, struct index_change *)
{
    const struct heartbeat *heartbeat = arg;
    members_advance(heartbeat->shards, map);
    return ST_OK;
}

/* A later tick retries after a failure. */
static void decided(void *arg, enum status)
{
    struct heartbeat *heartbeat = arg;
    heartbeat->changing = false;
}

static void check_free_space(void *arg)
{
    const struct heartbeat *heartbeat = arg;
    struct shards *shards = heartbeat->shards;
    const struct shard_map *map = shards_hold(shards);
    uint64_t needed = (SPARE_MIB + map->count) << 20;
    shards_release(shards);
    shards->low_on_space = !index_has_spare(shards->master->index, needed);
}

static void submit_change(void *arg)
{
    struct heartbeat *heartbeat = arg;
    map_change(heartbeat->shards, &heartbeat->change);
}

/* Returns true if this shard serves its keys, and neither a move nor a recovery is in progress. */
static bool is_stable(struct shards *shards)
{
    const struct shard_map *map = shards_hold(shards);
    bool stable = shards_serves(shards) && map->state == SHARD_NORMAL && !shard_map_is_moving(map);
    shards_release(shards);
    return stable;
}

static void tick(void *arg)
{
    struct heartbeat *heartbeat = arg;
    bool active = shards_active(heartbeat->shards);
    uint64_t now = loop_now_ms();
    loop_timer_set(heartbeat->timed.timer, active ? TICK_MS : beat_delay_ms(PERIOD_MS / 2));
    if (!active)
        return;

    announce_changes(heartbeat);
    for (struct exchange *exchange; (exchange = next_due(heartbeat, now));)
        start_exchange(heartbeat, exchange);

    /* Let a move or a recovery advance, after checking the free space on the thread pool. A stable
     * shard does that only every PERIOD_MS. */
    if (now < heartbeat->next_check_ms && is_stable(heartbeat->shards))
        return;
    key_sender_wake(heartbeat->shards->sender);
    if (!heartbeat->changing) {
        heartbeat->next_check_ms = now + PERIOD_MS;
        heartbeat->changing = true;
        heartbeat->job = (struct pool_job){.run = check_free_space,
                                           .done = submit_change,
                                           .arg = heartbeat,
                                           .loop = heartbeat->timed.worker->loop};
        pool_continue(heartbeat->timed.worker->master->pool, &heartbeat->job);
    }
}

struct heartbeat *heartbeat_new(struct worker *worker)
{
    struct heartbeat *heartbeat = timed_job_new(sizeof *heartbeat, worker, tick, 0);
    heartbeat->shards = worker->master->shards;
    heartbeat->change = (struct map_change){
        .decide = decide, .done = decided, .arg = heartbeat, .loop = worker->loop};
    return heartbeat;
}

void heartbeat_stop(struct heartbeat *heartbeat)
{
    timed_job_stop(heartbeat);
    for (struct exchange *at = heartbeat->exchanges, *next; at; at = next) {
        next = at->next;
        if (at->call) {
            http_call_cancel(at->call);
            finish(at, false);
        }
    }
}

bool heartbeat_idle(const struct heartbeat *heartbeat)
{
    return !heartbeat->exchanges && !heartbeat->changing;
}
