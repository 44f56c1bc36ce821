/*
 * Handles PUT /admin/take, which delivers a batch of keys from a source shard.
 *
 * One synced write commits both the batch's index entries and the new position, which records how
 * far the move from that source has got (shard_map.h). This shard owns the keys as soon as that
 * write is committed.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/planted.h"
#include "common/format/entry.h"
#include "common/http/server/http_request.h"
#include "common/protocol/headers.h"
#include "master/index/index_notifications.h"
#include "master/repair/janitor.h"
#include "master/shards/internal.h"
#include "master/shards/shard_requests.h"

struct batch {
    struct master *master;
    struct http_request *req;
    /* `number` is the version of the shard list. */
    uint64_t number, source_incarnation, dest_incarnation;
    /* The number of the source's newest event when it sent the batch. A watch delivers the source's
     * events up to this number before any later event of this shard (merged_watch.h). */
    uint64_t after;
    unsigned source, self;
    /* the batch covers the keys from `begin` up to `end` */
    char begin[SHARD_POSITION], end[SHARD_POSITION];
    struct buf ops;
    bool was_last;   /* true if no more batches will come from any source */
    const char *why; /* the reason for a refusal, or NULL */
    struct map_change change;
};

static bool is_in_range(const struct batch *batch, const struct entry_op *op)
{
    size_t len = op->key_len;
    const char *key = moved_key(op->key, &len);
    return key && !shard_is_before(key, len, batch->begin) && shard_is_before(key, len, batch->end);
}

/* Reads the request into `batch`. Every entry must have a value, and belong to a key within the
 * batch's range. */
static enum status parse(struct batch *batch, const struct buf *body)
{
    char query[160];
    size_t len;
    struct entry entry;
    struct entry_op op;
    const char *raw = http_request_query(batch->req, &len);
    const char *range = http_request_header(batch->req, HEADER_BATCH);

    (void)snprintf(query, sizeof query, "%.*s", (int)len, raw);
    int fields = sscanf(
        query, "list=%19" SCNu64 "&from=%9u.%19" SCNu64 "&to=%9u.%19" SCNu64 "&after=%19" SCNu64,
        &batch->number, &batch->source, &batch->source_incarnation, &batch->self,
        &batch->dest_incarnation, &batch->after);
    if (fields < 5) /* The last parameter is optional. */
        return ST_BAD_REQUEST;

    if (!range || key_query(range, strlen(range), "begin", batch->begin, SHARD_POSITION) < 0 ||
        key_query(range, strlen(range), "end", batch->end, SHARD_POSITION) < 0)
        return ST_BAD_REQUEST;
    if (strcmp(batch->begin, batch->end) > 0 || strcmp(batch->end, SHARD_END) > 0)
        return ST_BAD_REQUEST;

    if (entry_decode(&entry, buf_text(body), body->len))
        return ST_BAD_REQUEST;
    for (const char *at = entry.ops; entry_next_op(&at, entry.ops + entry.ops_len, &op);)
        if (!op.value || !is_in_range(batch, &op))
            return ST_BAD_REQUEST;

    buf_add(&batch->ops, entry.ops, entry.ops_len);
    return ST_OK;
}

/* Applies the batch only if it is the next one from its source. Applying a duplicate or late batch
 * would undo what clients have written since. A duplicate of the latest batch succeeds without
 * changing anything, and any other batch is refused. */
static enum status decide(void *arg, struct shard_map *map, struct index_change *change)
{
    struct batch *batch = arg;
    struct epoch epoch;
    struct shard *source = shard_map_find(map, batch->source);
    const struct shard *self = shard_map_find(map, map->self);

    /* planted() is true only in tests, which use it to prove that they notice a batch that is
     * applied twice. */
    if (!source || !self || batch->self != map->self || batch->number != map->number ||
        !shard_map_sends(map, batch->source, map->self))
        batch->why = "the batch does not belong to this shard's current move";
    else if (source->incarnation != batch->source_incarnation ||
             self->incarnation != batch->dest_incarnation || map->state != SHARD_NORMAL)
        batch->why = "the index of one of the two shards is out of date; see 'larder status'";
    else if (!strcmp(source->taken, batch->end) && !planted("take-twice"))
        return ST_OK;
    else if (strcmp(source->taken, batch->begin) != 0 && !planted("take-twice"))
        batch->why = "the batch is not the next one";
    /* The numbers that are skipped below must not count as part of the previous epoch. */
    else if (!index_epoch(batch->master->index, &epoch))
        batch->why = "the shard's leader has only just taken over";
    if (batch->why)
        return ST_SHARD_UNAVAILABLE;

    /* Raise the sequence number above the source's, so that the events of a moved key keep rising
     * numbers. Even an empty batch needs this, because its range may cover keys that were
     * deleted. */
    index_skip_to(batch->master->index, batch->after);
    buf_add(&change->ops, buf_text(&batch->ops), batch->ops.len);

    /* Add the marker at which a watch waits for the source's events (merged_watch.h). */
    struct key mark;
    mark.len = (size_t)snprintf(mark.bytes, sizeof mark.bytes, " %u %" PRIu64, batch->source,
                                batch->after);
    index_change_event(change, CHANGES_MARK, &mark, 0, "");

    memcpy(source->taken, batch->end, SHARD_POSITION);
    batch->was_last = shard_map_received_all(map);
    return ST_OK;
}

static void respond(void *arg, enum status st)
{
    struct batch *batch = arg;
    /* After the last batch, scan the index again for keys that need repair (sweep.h). Both shards'
     * earlier scans may have missed a key that moved. That happens if the source's scan had not
     * reached the key yet, and this shard's scan had already passed it. */
    if (!st && batch->was_last)
        janitor_request_sweep(batch->master->janitor);

    if (st)
        http_reply_status(batch->req, st, batch->why);
    else
        http_reply(batch->req, 204, NULL, 0);
    buf_free(&batch->ops);
    free(batch);
}

void shards_receive_batch(struct worker *worker, struct http_request *req, enum status st,
                          const struct buf *body, int)
{
    struct batch *batch = xmalloc(sizeof *batch);
    *batch = (struct batch){
        .master = worker->master,
        .req = req,
        .change = {.decide = decide, .done = respond, .arg = batch, .loop = worker->loop}};

    if (!st)
        st = parse(batch, body);
    if (st)
        respond(batch, st);
    else
        map_change(worker->master->shards, &batch->change);
}
