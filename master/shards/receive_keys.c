/*
 * PUT /admin/take: a batch of another shard's keys. Its entries and the position behind them are
 * one synced write, and that alone makes them ours. The path: shards_take → decide → taken.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/planted.h"
#include "common/format/entry.h"
#include "common/http/http_request.h"
#include "master/repair/janitor.h"
#include "master/shards/members.h"
#include "master/shards/parts.h"

struct take {
    struct master *master;
    struct http_request *req;
    uint64_t number, source_incarnation, our_incarnation;
    uint64_t after; /* the giver's events of these keys have no higher numbers */
    unsigned giver, self;
    char begin[SHARD_POSITION], end[SHARD_POSITION];
    struct buf ops;
    bool was_last; /* of all givers' */
    const char *why;
    struct map_change change;
};

static bool is_within(const struct take *take, const struct entry_op *op)
{
    size_t len = op->key_len;
    const char *key = moved_key(op->key, &len);
    return key && !shard_is_before(key, len, take->begin) && shard_is_before(key, len, take->end);
}

static enum status parse(struct take *take, const struct buf *body)
{
    char query[160];
    size_t len;
    struct entry entry;
    struct entry_op op;
    const char *raw = http_request_query(take->req, &len);
    const char *range = http_request_header(take->req, "Larder-Batch");
    (void)snprintf(query, sizeof query, "%.*s", (int)len, raw);
    if (sscanf(query,
               "list=%19" SCNu64 "&from=%9u.%19" SCNu64 "&to=%9u.%19" SCNu64 "&after=%19" SCNu64,
               &take->number, &take->giver, &take->source_incarnation, &take->self,
               &take->our_incarnation, &take->after) < 5 ||
        !range || key_query(range, strlen(range), "begin", take->begin, SHARD_POSITION) < 0 ||
        key_query(range, strlen(range), "end", take->end, SHARD_POSITION) < 0 ||
        strcmp(take->begin, take->end) > 0 || strcmp(take->end, SHARD_END) > 0 ||
        entry_decode(&entry, buf_text(body), body->len))
        return ST_BAD_REQUEST;
    for (const char *at = entry.ops; entry_next_op(&at, entry.ops + entry.ops_len, &op);)
        if (!op.value || !is_within(take, &op))
            return ST_BAD_REQUEST;
    buf_add(&take->ops, entry.ops, entry.ops_len);
    return buf_ok(&take->ops) ? ST_OK : ST_NO_MEMORY;
}

/* A batch that came twice or late would undo what clients have written since. */
static enum status decide(void *arg, struct shard_map *map, struct index_change *change)
{
    struct take *take = arg;
    struct shard *giver = shard_map_find(map, take->giver);
    const struct shard *self = shard_map_find(map, map->self);
    if (!giver || !self || take->self != map->self || take->number != map->number ||
        !shard_map_gives(map, take->giver, map->self))
        take->why = "the batch is of another move than this master knows";
    else if (giver->life != take->source_incarnation || self->life != take->our_incarnation ||
             map->standing != SHARD_WHOLE)
        take->why = "the index of one of the two shards is out of date; see 'larder status'";
    else if (!strcmp(giver->taken, take->end) && !planted("take-twice"))
        return ST_OK;
    else if (strcmp(giver->taken, take->begin) != 0 && !planted("take-twice"))
        take->why = "the batch is not the next one";
    if (take->why)
        return ST_SHARD_UNAVAILABLE;
    buf_add(&change->ops, buf_text(&take->ops), take->ops.len);
    struct key mark;
    mark.len =
        (size_t)snprintf(mark.bytes, sizeof mark.bytes, " %u %" PRIu64, take->giver, take->after);
    index_change_event(change, CHANGES_MARK, &mark, 0, "");
    memcpy(giver->taken, take->end, SHARD_POSITION);
    take->was_last = shard_map_has_taken(map);
    return ST_OK;
}

static void taken(void *arg, enum status st)
{
    struct take *take = arg;
    /* Our sweep may have passed where keys have come that their giver's had not reached. */
    if (!st && take->was_last)
        janitor_demand_sweep(take->master->janitor);
    if (st)
        http_reply_status(take->req, st, take->why);
    else
        http_reply(take->req, 204, NULL, 0);
    buf_free(&take->ops);
    free(take);
}

void shards_take(struct worker *worker, struct http_request *req, enum status st,
                 const struct buf *body, int what UNUSED)
{
    struct take *take = malloc(sizeof *take);
    if (!take) {
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    *take = (struct take){
        .master = worker->master,
        .req = req,
        .change = {.decide = decide, .done = taken, .arg = take, .loop = worker->loop}};
    if (st || (st = parse(take, body)))
        taken(take, st);
    else
        map_change(worker->master->shards, &take->change);
}
