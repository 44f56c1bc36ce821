/*
 * A scan goes in rounds, in each of which every shard is asked for its share of the rows:
 *   begin_round   by the list as it is now
 *   ask           those who give keys, then those who take them: what the first have no more, the
 *                 second have by then. So nothing of an answer is kept for a later round
 *   answered      with a later list: the round is begun again, when this master has that too
 *   merge_rows    on the pool: as far as all answers reach
 */
#include "master/shards/merge.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/pool.h"
#include "common/http/http_client.h"
#include "master/context.h"

enum {
    ROUND_ROWS = 8000,
    ANSWER_MAX = 64 * 1024 * 1024,
    ANSWER_MS = 3600 * 1000, /* few rows may take a scan of all keys */
    LOOK_MS = 250,           /* … so it is looked whether their shards still live */
    LIST_LOOK_MS = 5,
    LIST_MS = 5000 /* for a later list to come here */
};

struct answer {
    struct scan *scan;
    unsigned shard;
    bool second; /* it is asked when the others have answered */
    char address[SHARD_ADDRESS];
    struct http_call *call;
    struct buf body;
    struct entry_op row; /* the first that is not merged, */
    const char *rest;    /* … and what is behind it */
};

struct scan {
    struct merge *merge;
    struct shards *shards;
    struct buf start;
    struct loop_timer *timer;
    struct pool_job job;
    uint64_t later, later_ms; /* the number of a list that is waited for; until when */
    enum status st;
    char why[SHARDS_WHY];
    /* The round: */
    uint64_t number;
    struct answer *answers;
    size_t count, unanswered;
    bool second;
};

static void ask(struct scan *scan, bool second);

void merge_add_key(struct buf *path, const char *name, const struct buf *bytes)
{
    buf_addf(path, "&%s=", name);
    key_encode(path, buf_text(bytes), bytes->len <= KEY_CAPACITY ? bytes->len : KEY_CAPACITY + 1);
}

static void end_round(struct scan *scan)
{
    for (size_t i = 0; i < scan->count; i++) {
        if (scan->answers[i].call)
            http_call_cancel(scan->answers[i].call);
        buf_free(&scan->answers[i].body);
    }
    free(scan->answers);
    scan->answers = NULL;
    scan->count = scan->unanswered = 0;
}

static void finish(struct scan *scan, enum status st, const char *why)
{
    end_round(scan);
    loop_timer_free(scan->timer);
    buf_free(&scan->merge->path);
    buf_free(&scan->start);
    scan->merge->done(scan->merge->arg, st, why);
    free(scan);
}

static void await_list(struct scan *scan, uint64_t number)
{
    end_round(scan);
    scan->later = number;
    scan->later_ms = loop_now_ms() + LIST_MS;
    loop_timer_set(scan->timer, 0);
}

/* It may have left the store meanwhile. */
static void miss_shard(struct scan *scan, unsigned shard)
{
    uint64_t number = shards_hold(scan->shards)->number;
    shards_release(scan->shards);
    if (number > scan->number)
        await_list(scan, number);
    else
        finish(scan, ST_SHARD_UNAVAILABLE, shards_why(scan->shards, shard, scan->why));
}

static void begin_round(struct scan *scan)
{
    end_round(scan);
    const struct shard_map *map = shards_hold(scan->shards);
    scan->number = map->number;
    scan->merge->last = map->last;
    scan->merge->leaves = map->leaves;
    scan->answers = map->number >= scan->later ? calloc(map->count, sizeof *scan->answers) : NULL;
    scan->count = scan->answers ? map->count : 0;
    for (size_t i = 0; i < scan->count; i++) {
        unsigned name = map->shards[i].name;
        bool takes = shard_map_takes(map, name);
        scan->answers[i] = (struct answer){
            .scan = scan, .shard = name, .second = takes != scan->merge->takers_first};
    }
    shards_release(scan->shards);
    if (scan->count)
        ask(scan, false);
    else if (scan->number >= scan->later)
        finish(scan, ST_NO_MEMORY, NULL);
    else if (loop_now_ms() < scan->later_ms)
        loop_timer_set(scan->timer, LIST_LOOK_MS);
    else
        finish(scan, ST_SHARD_UNAVAILABLE,
               scan->number ? NULL : shards_why(scan->shards, 0, scan->why));
}

/* --- merging --- */

static void next_row(struct answer *answer)
{
    if (!entry_next_op(&answer->rest, buf_text(&answer->body) + answer->body.len, &answer->row))
        answer->scan->st = ST_SHARD_UNAVAILABLE;
}

/* An empty key is behind all others. */
static int compare(const struct entry_op *a, const struct entry_op *b)
{
    if (!a->key_len || !b->key_len)
        return !a->key_len - !b->key_len;
    return key_order(a->key, a->key_len, b->key, b->key_len);
}

/* Of rows with one key the end of an answer counts, else the one that was read later. */
static struct entry_op least_row(const struct scan *scan)
{
    struct entry_op least = scan->answers[0].row;
    for (const struct answer *at = scan->answers + 1; at < scan->answers + scan->count; at++) {
        int order = compare(&at->row, &least);
        if (order < 0 || (!order && least.value && (!at->row.value || at->second)))
            least = at->row;
    }
    return least;
}

/* Leaves `start` empty where no other round is needed. */
static void merge_rows(void *arg)
{
    struct scan *scan = arg;
    buf_clear(&scan->start);
    while (!scan->st) {
        struct entry_op row = least_row(scan);
        if (!row.value && row.key_len) {
            buf_adds(&scan->start, "&start=");
            key_encode(&scan->start, row.key, row.key_len);
        }
        if (!row.value || !scan->merge->take(scan->merge->arg, &row))
            break;
        for (size_t i = 0; i < scan->count; i++)
            if (!compare(&scan->answers[i].row, &row))
                next_row(&scan->answers[i]);
    }
    if (!buf_ok(&scan->start))
        scan->st = ST_NO_MEMORY;
}

static void merged(void *arg)
{
    struct scan *scan = arg;
    if (scan->st || !scan->start.len)
        finish(scan, scan->st, NULL);
    else
        begin_round(scan);
}

/* --- asking --- */

static void go_on(struct scan *scan)
{
    if (scan->unanswered)
        return;
    loop_timer_clear(scan->timer);
    if (scan->second)
        pool_continue(scan->merge->worker->master->pool, &scan->job);
    else
        ask(scan, true);
}

static bool received(void *arg, const char *data, size_t len)
{
    struct answer *answer = arg;
    buf_add(&answer->body, data, len);
    return buf_ok(&answer->body) && answer->body.len <= ANSWER_MAX;
}

static void answered(void *arg, struct http_call *call, enum status st)
{
    struct answer *answer = arg;
    struct scan *scan = answer->scan;
    const char *body = buf_text(&answer->body);
    uint64_t number = st ? 0 : shards_answered(call, answer->shard);
    answer->call = NULL;
    if (!number) {
        miss_shard(scan, answer->shard);
    } else if (number > scan->number) {
        await_list(scan, number);
    } else if (http_call_status(call) != 200) {
        int len = 0;
        if (strncmp(body, "shard ", strlen("shard ")) != 0)
            len =
                snprintf(scan->why, SHARDS_WHY, "shard %u (%s): ", answer->shard, answer->address);
        (void)snprintf(scan->why + len, SHARDS_WHY - (size_t)len, "%.*s",
                       (int)strcspn(body, "\r\n"), body);
        finish(scan, ST_SHARD_UNAVAILABLE, scan->why);
    } else {
        answer->rest = body;
        next_row(answer);
        scan->unanswered--;
        go_on(scan);
    }
}

/* A little more than an even share, so that one round is enough as a rule. */
static uint64_t share_of(const struct scan *scan)
{
    uint64_t rows = scan->merge->expected < ROUND_ROWS ? scan->merge->expected + 1 : ROUND_ROWS;
    uint64_t share = rows * 9 / 8 / scan->count + 8;
    return share < rows ? share : rows;
}

static void ask(struct scan *scan, bool second)
{
    struct buf url = BUF_INIT;
    unsigned shard = 0;
    buf_addf(&url, "%s&own&rows%s&limit=%" PRIu64, buf_text(&scan->merge->path),
             buf_text(&scan->start), share_of(scan));
    enum status st = buf_ok(&url) ? ST_OK : ST_NO_MEMORY;
    scan->second = second;
    for (struct answer *at = scan->answers; at < scan->answers + scan->count && !st; at++) {
        if (at->second != second)
            continue;
        const struct http_call_spec spec = {.method = "GET",
                                            .url = url.data,
                                            .write = received,
                                            .done = answered,
                                            .arg = at,
                                            .timeout_ms = ANSWER_MS};
        shard = at->shard;
        (void)!shards_address(scan->shards, shard, at->address);
        at->call = shards_call(scan->merge->worker, shard, &spec, &st);
        scan->unanswered++;
    }
    buf_free(&url);
    loop_timer_set(scan->timer, LOOK_MS);
    if (st == ST_SHARD_UNAVAILABLE)
        miss_shard(scan, shard);
    else if (st)
        finish(scan, st, NULL);
    else
        go_on(scan);
}

static void look(void *arg)
{
    struct scan *scan = arg;
    char address[SHARD_ADDRESS];
    for (size_t i = 0; i < scan->count; i++) {
        const struct answer *at = &scan->answers[i];
        if (at->call && (!shards_address(scan->shards, at->shard, address) ||
                         strcmp(address, at->address) != 0)) {
            miss_shard(scan, at->shard);
            return;
        }
    }
    if (scan->count)
        loop_timer_set(scan->timer, LOOK_MS);
    else
        begin_round(scan);
}

static void begin_scan(void *arg)
{
    struct merge *merge = arg;
    struct worker *worker = merge->worker;
    struct scan *scan = malloc(sizeof *scan);
    if (!scan) {
        buf_free(&merge->path);
        merge->done(merge->arg, ST_NO_MEMORY, NULL);
        return;
    }
    *scan =
        (struct scan){.merge = merge,
                      .shards = worker->master->shards,
                      .timer = loop_timer_new(worker->loop, look, scan),
                      .job = {.run = merge_rows, .done = merged, .arg = scan, .loop = worker->loop},
                      .later = 1,
                      .later_ms = loop_now_ms() + SHARDS_WAIT_MS};
    if (merge->start)
        merge_add_key(&scan->start, "start", merge->start);
    if (scan->timer && buf_ok(&merge->path) && buf_ok(&scan->start))
        begin_round(scan);
    else
        finish(scan, ST_NO_MEMORY, NULL);
}

void merge_start(struct merge *merge)
{
    merge->message = (struct loop_message){.fn = begin_scan, .arg = merge};
    loop_post(merge->worker->loop, &merge->message);
}
