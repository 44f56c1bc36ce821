/* The path: shards_broadcast → (ask → answered) for each shard that takes no keys → go_on → the
 * same for the others → go_on. */
#include "master/shards/broadcast.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "common/http/http_request.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/shards/members.h"

enum { KNOWN_MS = 4000, KNOWN_LOOK_MS = 20 };

struct asking {
    struct worker *worker;
    struct http_call_spec spec;
    struct loop_message start;
    shards_asked *asked;
    void *arg;
    unsigned turns; /* that have begun, of two */
    size_t open;    /* calls */
    struct shard_answers answers;
    struct asking *slots[SHARDS_MAX]; /* the `arg` of a call: its place tells the shard */
    char path[];
};

static void go_on(void *arg);

static void answered(void *arg, struct http_call *call, enum status st)
{
    struct asking **slot = arg, *asking = *slot;
    struct shard_answers *answers = &asking->answers;
    struct shard_answer *answer = &answers->list[slot - asking->slots];
    unsigned name = answers->map->shards[slot - asking->slots].name;
    uint64_t number = st ? 0 : shards_answered(call, name);
    size_t len = 0;
    const char *body = number ? http_call_body(call, &len) : "";
    if (number && http_call_status(call) / 100 == 2) {
        answer->number = number;
        answer->json = json_parse(body, len, NULL);
    } else if (len) {
        (void)snprintf(answers->why, SHARDS_WHY, "shard %u (%s): %.*s", name, answer->address,
                       (int)strcspn(body, "\r\n"), body);
    }
    asking->open--;
    go_on(asking);
}

static void ask(struct asking *asking, size_t i)
{
    struct master *master = asking->worker->master;
    const struct shard_map *map = asking->answers.map;
    char *address = asking->answers.list[i].address;
    char writer[CLUSTER_ADDRESS_MAX];
    struct buf url = BUF_INIT;
    if (!map->self || !shards_address(master->shards, map->shards[i].name, address))
        return;
    if (map->shards[i].name == map->self && master->cluster &&
        cluster_leader(master->cluster, writer))
        (void)snprintf(address, SHARD_ADDRESS, "%.*s", SHARD_ADDRESS - 1, writer);
    buf_addf(&url, "%s%s%s", url_scheme(), address, asking->path);
    asking->slots[i] = asking;
    asking->spec.url = buf_text(&url);
    asking->spec.arg = &asking->slots[i];
    asking->open += buf_ok(&url) && http_call_start(asking->worker->client, &asking->spec);
    buf_free(&url);
}

static void finish(struct asking *asking, const struct shard_answers *answers)
{
    asking->asked(asking->arg, answers);
    for (size_t i = 0; answers && i < answers->map->count; i++)
        json_free(answers->list[i].json);
    free(asking->answers.list);
    free(asking->answers.map);
    free(asking);
}

static void go_on(void *arg)
{
    struct asking *asking = arg;
    struct shard_answers *answers = &asking->answers;
    const struct shard_map *map = answers->map;
    if (!map || !answers->list) {
        finish(asking, NULL);
        return;
    }
    for (; !asking->open && asking->turns < 2; asking->turns++)
        for (size_t i = 0; i < map->count; i++)
            if (shard_map_takes(map, map->shards[i].name) == (asking->turns == 1))
                ask(asking, i);
    if (asking->open)
        return;
    answers->agree = true;
    for (size_t i = 0; i < map->count; i++) {
        uint64_t number = answers->list[i].number;
        answers->agree &= number && number == map->number;
        if (!number && !answers->why[0])
            (void)shards_why(asking->worker->master->shards, map->shards[i].name, answers->why);
    }
    finish(asking, answers);
}

void shards_broadcast(struct worker *worker, const char *method, const char *path,
                      unsigned timeout_ms, shards_asked *asked, void *arg)
{
    struct asking *asking = malloc(sizeof *asking + strlen(path) + 1);
    if (!asking) {
        asked(arg, NULL);
        return;
    }
    const struct shard_map *map = shards_hold(worker->master->shards);
    *asking =
        (struct asking){.worker = worker,
                        .spec = {.method = method, .done = answered, .timeout_ms = timeout_ms},
                        .start = {.fn = go_on, .arg = asking},
                        .asked = asked,
                        .arg = arg,
                        .answers = {.map = shard_map_copy(map, map->count),
                                    .list = calloc(map->count, sizeof(struct shard_answer))}};
    shards_release(worker->master->shards);
    memcpy(asking->path, path, strlen(path) + 1);
    loop_post(worker->loop, &asking->start);
}

bool shards_are_meant(struct worker *worker, const struct http_request *req)
{
    return shards_active(worker->master->shards) && !http_request_has(req, "own");
}

/* --- news of the volumes, which greetings spread --- */

struct reply {
    struct shards *shards;
    struct http_request *req;
    struct loop_timer *timer;
    uint64_t until_ms;
    struct buf text;
};

static void reply_due(void *arg)
{
    struct reply *reply = arg;
    if (reply->timer && loop_now_ms() < reply->until_ms && shards_unaware(reply->shards, false)) {
        loop_timer_set(reply->timer, KNOWN_LOOK_MS);
        return;
    }
    unsigned unaware = shards_unaware(reply->shards, true);
    if (unaware)
        buf_addf(&reply->text, "\nShard %u does not know yet; it is told when it answers", unaware);
    http_reply_status(reply->req, ST_OK, buf_text(&reply->text));
    loop_timer_free(reply->timer);
    buf_free(&reply->text);
    free(reply);
}

void shards_reply_when_known(struct worker *worker, struct http_request *req, const char *text)
{
    struct shards *shards = worker->master->shards;
    struct reply *reply = shards_active(shards) ? malloc(sizeof *reply) : NULL;
    if (!reply) {
        http_reply_status(req, ST_OK, text);
        return;
    }
    *reply = (struct reply){.shards = shards,
                            .req = req,
                            .timer = loop_timer_new(worker->loop, reply_due, reply),
                            .until_ms = loop_now_ms() + KNOWN_MS};
    buf_adds(&reply->text, text);
    reply_due(reply);
}
