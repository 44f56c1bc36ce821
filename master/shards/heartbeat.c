/*
 * Every master greets every other shard, again and again, and at once when it has news: it posts
 * its report, and gets the other's. That is all the talk there is, beside batches.
 *
 * The path: tick → greet → (send → answered → heard) for each address that the shard may have →
 * volume_list_adopted → finish. A master that has no list yet greets the one of --join in the same
 * way.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "master/shards/parts.h"
#include "master/volumes/volumes.h"

enum {
    TICK_MS = 50,
    PERIOD_MS = 500, /* between two greetings of a shard, */
    EACH_MS = 20,    /* and so much more for each shard of the store */
    ANSWER_MS = 3000,
    REDIRECTS = 4,
    SPARE_MIB =
        32 /* for a move, and one for each shard: a batch that finds no room stays in flight */
};

struct greeting {
    struct heartbeat *greeter;
    unsigned shard; /* 0: whoever is at --join */
    size_t tried;   /* addresses */
    unsigned redirects;
    char first[SHARD_ADDRESS];          /* that was tried */
    char why[2 * SHARD_SETTINGS + 256]; /* it has failed there */
    struct buf body;
    struct http_call *call;
    struct json *answer;
    struct hearing hearing;
    struct greeting *next;
};

/* What the others are to hear of at once. */
struct headline {
    uint64_t number, roll, standing, has_sent, has_given, ready;
};

struct heartbeat {
    struct worker *worker;
    struct shards *shards;
    struct loop_timer *timer;
    struct greeting *greetings;
    struct headline told;
    uint64_t contact_ms;      /* when --join is greeted next */
    char refusal[SHARDS_WHY]; /* the last one from there that was logged */
    uint64_t rest_ms;         /* while nothing happens, disk and map are not looked at before */
    struct map_change change;
    struct pool_job job;
    bool changing, stopped;
};

static void answered(void *arg, struct http_call *call, enum status st);

static void finish(struct greeting *greeting, bool down)
{
    struct heartbeat *greeter = greeting->greeter;
    (void)pthread_rwlock_wrlock(&greeter->shards->lock);
    struct peer *peer = shards_peer(greeter->shards, greeting->shard);
    down = down && (!peer || greeting->shard != greeter->shards->map->self);
    if (peer && down && !peer->down)
        log_event(LOG_WARN, "shards", "event=down shard=%u address=%s error=\"%s\"",
                  greeting->shard, greeting->first, greeting->why);
    if (peer) {
        peer->down |= down;
        peer->greeted = false;
    }
    shards_release(greeter->shards);
    if (!greeting->shard && down && strncmp(greeter->refusal, greeting->why, SHARDS_WHY - 1) != 0) {
        log_event(LOG_WARN, "shards", "event=not-joined-yet store=%s error=\"%s\"", greeting->first,
                  greeting->why);
        memcpy(greeter->refusal, greeting->why, SHARDS_WHY - 1);
    }
    struct greeting **at = &greeter->greetings;
    while (*at != greeting)
        at = &(*at)->next;
    *at = greeting->next;
    buf_free(&greeting->body);
    json_free(greeting->answer);
    free(greeting->hearing.report.map);
    free(greeting);
}

static void send_to(struct greeting *greeting, const char *address)
{
    const struct heartbeat *greeter = greeting->greeter;
    char url[SHARD_ADDRESS + 32];
    bool joins =
        !greeting->shard && greeter->shards->applies && master_may_write(greeter->worker->master);
    (void)snprintf(url, sizeof url, "%s%.*s/admin/shards%s", url_scheme(),
                   (int)strcspn(address, "/"), address, joins ? "?join" : "");
    /* PUT is sent again where a kept connection turns out to be closed. */
    const struct http_call_spec spec = {.method = "PUT",
                                        .url = url,
                                        .has_body = true,
                                        .body = greeting->body.data,
                                        .body_length = (int64_t)greeting->body.len,
                                        .done = answered,
                                        .arg = greeting,
                                        .timeout_ms = ANSWER_MS};
    if (greeter->stopped || !buf_ok(&greeting->body) ||
        !(greeting->call = http_call_start(greeter->worker->client, &spec)))
        finish(greeting, false);
}

/* Its masters, then where a third shard has it, then --join. False: there are no more. */
static bool next_address(struct greeting *greeting, char address[SHARD_ADDRESS])
{
    struct shards *shards = greeting->greeter->shards;
    const struct shard *shard = shard_map_find(shards_hold(shards), greeting->shard);
    size_t masters = 0, i = greeting->tried++;
    while (shard && shard_master(shard, masters, address))
        masters++;
    if (shard && !shard_master(shard, i, address))
        memcpy(address, i == masters ? shards_peer(shards, shard->name)->hint : shards->contact,
               SHARD_ADDRESS);
    shards_release(shards);
    return shard && i < masters + 2;
}

static void failed(struct greeting *greeting, const char *why)
{
    char address[SHARD_ADDRESS];
    if (!greeting->why[0])
        (void)snprintf(greeting->why, sizeof greeting->why, "%.*s", (int)strcspn(why, "\"\r\n"),
                       why);
    while (next_address(greeting, address))
        if (address[0] && strcmp(address, greeting->first) != 0) {
            send_to(greeting, address);
            return;
        }
    finish(greeting, true);
}

/* After an error the next answer has the volumes again. */
static void volume_list_adopted(void *greeting)
{
    finish(greeting, false);
}

static void heard(void *arg, bool believed)
{
    struct greeting *greeting = arg;
    struct worker *worker = greeting->greeter->worker;
    const struct json *volumes = json_member(greeting->answer, "volumes");
    if (greeting->shard && (!believed || greeting->hearing.report.map->self != greeting->shard))
        failed(greeting, "the master there has not the index of this shard");
    else if (!greeting->shard || !volumes || !master_may_write(worker->master) ||
             !volume_list_adopt(worker, volumes, volume_list_adopted, greeting))
        finish(greeting, false);
}

/* Asking again would not help: the master ends. */
static void give_up(struct greeting *greeting, const char *why)
{
    log_event(LOG_ERROR, "shards", "event=join-refused store=%s error=\"%.*s\"", greeting->first,
              (int)strcspn(why, "\"\r\n"), why);
    greeting->greeter->contact_ms = UINT64_MAX;
    (void)kill(getpid(), SIGUSR2);
    finish(greeting, false);
}

static void answered(void *arg, struct http_call *call, enum status st)
{
    struct greeting *greeting = arg;
    size_t len;
    greeting->call = NULL;
    if (st) {
        failed(greeting, *http_call_why(call) ? http_call_why(call) : "it does not answer");
        return;
    }
    int status = http_call_status(call);
    const char *body = http_call_body(call, &len);
    const char *location = status == 307 ? http_call_header(call, "Location") : NULL;
    const char *host = location ? strstr(location, "://") : NULL;
    json_free(greeting->answer);
    free(greeting->hearing.report.map);
    greeting->answer = status == 200 ? json_parse(body, len, NULL) : NULL;
    if (shard_report_read(&greeting->hearing.report, greeting->answer))
        report_hear(greeting->greeter->worker, &greeting->hearing);
    else if (host && greeting->redirects++ < REDIRECTS)
        send_to(greeting, host + strlen("://"));
    else if (status == 409 && !greeting->shard && !shards_self(greeting->greeter->shards))
        give_up(greeting, body);
    else
        failed(greeting, status == 200 || !len ? "what answers there is no shard" : body);
}

static void greet(struct heartbeat *greeter, struct greeting *greeting)
{
    struct shards *shards = greeter->shards;
    greeting->greeter = greeter;
    greeting->hearing = (struct hearing){.answers = true, .heard = heard, .arg = greeting};
    greeting->next = greeter->greetings;
    greeter->greetings = greeting;
    report_write(shards, NULL, &greeting->body);
    if (greeting->shard)
        (void)!shards_address(shards, greeting->shard, greeting->first);
    else
        memcpy(greeting->first, shards->contact, SHARD_ADDRESS);
    /* Volumes are learnt only as a shard: these have come through a log. */
    if (!greeting->shard && shards->applies && volumes_count(shards->master->volumes) &&
        !shards_self(shards))
        give_up(
            greeting,
            "the log in etcd is that of a store: give each shard a --cluster-prefix of its own");
    else
        send_to(greeting, greeting->first);
}

/* NULL: nobody's time has come. Its own shard is greeted by one of several until it is known there.
 */
static struct greeting *next_due(struct heartbeat *greeter, uint64_t now)
{
    struct shards *shards = greeter->shards;
    struct greeting *greeting = NULL;
    (void)pthread_rwlock_wrlock(&shards->lock);
    const struct shard_map *map = shards->map;
    if (!map->number && !greeter->greetings && now >= greeter->contact_ms) {
        greeter->contact_ms = now + PERIOD_MS / 2;
        greeting = calloc(1, sizeof *greeting);
    }
    for (size_t i = 0; map->number && i < map->count && !greeting; i++) {
        struct peer *peer = &shards->peers[i];
        if ((map->shards[i].name == map->self &&
             shard_has_master(&map->shards[i], shards->address)) ||
            peer->greeted || now < peer->due_ms || !(greeting = calloc(1, sizeof *greeting)))
            continue;
        greeting->shard = map->shards[i].name;
        peer->greeted = true;
        peer->due_ms = now + PERIOD_MS + EACH_MS * map->count;
    }
    shards_release(shards);
    return greeting;
}

static void look_for_news(struct heartbeat *greeter)
{
    struct shards *shards = greeter->shards;
    const struct shard_map *map = shards_hold(shards);
    bool is_first = shard_map_first(map) == map->self;
    struct headline now = {.number = map->number,
                           .standing = map->standing,
                           .has_sent = map->sent[0] != 0,
                           .has_given = shard_map_has_given(map)};
    shards_release(shards);
    if (is_first)
        shards->roll = volume_list_digest(shards->master->volumes);
    else if (!master_may_write(shards->master)) /* another's writes may have changed them */
        shards->roll = 0;
    now.roll = shards->roll;
    now.ready = report_is_ready(shards);
    if (!memcmp(&now, &greeter->told, sizeof now))
        return;
    greeter->told = now;
    greeter->rest_ms = 0;
    (void)pthread_rwlock_wrlock(&shards->lock);
    for (size_t i = 0; i < shards->map->count; i++)
        shards->peers[i].due_ms = 0;
    shards_release(shards);
}

static enum status decide(void *arg, struct shard_map *map, struct index_change *change UNUSED)
{
    const struct heartbeat *greeter = arg;
    return members_go_on(greeter->shards, map);
}

/* What has failed is tried again by a later tick. */
static void decided(void *arg, enum status st UNUSED)
{
    struct heartbeat *greeter = arg;
    greeter->changing = false;
}

static void look_at_room(void *arg)
{
    const struct heartbeat *greeter = arg;
    struct shards *shards = greeter->shards;
    const struct shard_map *map = shards_hold(shards);
    uint64_t needed = (SPARE_MIB + map->count) << 20;
    shards_release(shards);
    shards->lacks_room = !index_has_spare(shards->master->index, needed);
}

static void go_on(void *arg)
{
    struct heartbeat *greeter = arg;
    map_change(greeter->shards, &greeter->change);
}

static bool is_at_rest(struct shards *shards)
{
    const struct shard_map *map = shards_hold(shards);
    bool rests = shards_serves(shards) && map->standing == SHARD_WHOLE && !shard_map_moves(map);
    shards_release(shards);
    return rests;
}

static void tick(void *arg)
{
    struct heartbeat *greeter = arg;
    bool active = shards_active(greeter->shards);
    uint64_t now = loop_now_ms();
    loop_timer_set(greeter->timer, active ? TICK_MS : PERIOD_MS / 2);
    if (!active)
        return;
    look_for_news(greeter);
    for (struct greeting *greeting; (greeting = next_due(greeter, now));)
        greet(greeter, greeting);
    if (now < greeter->rest_ms && is_at_rest(greeter->shards))
        return;
    key_sender_wake(greeter->shards->giver);
    if (!greeter->changing) {
        greeter->rest_ms = now + PERIOD_MS;
        greeter->changing = true;
        greeter->job = (struct pool_job){
            .run = look_at_room, .done = go_on, .arg = greeter, .loop = greeter->worker->loop};
        pool_continue(greeter->worker->master->pool, &greeter->job);
    }
}

struct heartbeat *heartbeat_new(struct worker *worker)
{
    struct heartbeat *greeter = calloc(1, sizeof *greeter);
    if (!greeter || !(greeter->timer = loop_timer_new(worker->loop, tick, greeter))) {
        free(greeter);
        return NULL;
    }
    greeter->worker = worker;
    greeter->shards = worker->master->shards;
    greeter->change = (struct map_change){
        .decide = decide, .done = decided, .arg = greeter, .loop = worker->loop};
    loop_timer_set(greeter->timer, 0);
    return greeter;
}

void heartbeat_stop(struct heartbeat *greeter)
{
    greeter->stopped = true;
    loop_timer_clear(greeter->timer);
    for (struct greeting *at = greeter->greetings, *next; at; at = next) {
        next = at->next;
        if (at->call) {
            http_call_cancel(at->call);
            finish(at, false);
        }
    }
}

bool heartbeat_idle(const struct heartbeat *greeter)
{
    return !greeter->greetings && !greeter->changing;
}

void heartbeat_free(struct heartbeat *greeter)
{
    if (greeter)
        loop_timer_free(greeter->timer);
    free(greeter);
}
