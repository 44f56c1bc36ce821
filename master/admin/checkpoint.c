/*
 * This file handles GET /admin/checkpoint. A checkpoint is a copy of the whole index at one
 * sequence number, streamed in blocks from a snapshot. A client can resume an interrupted download
 * with the parameters id, after, entries, bytes and chain, because the snapshot is kept for a while
 * after a disconnection.
 *
 * Only one block is in memory at a time, so the client sets the pace. After each block, the master
 * pauses for as long as that block took, which leaves CPU time for other clients.
 *
 * A snapshot has a maximum age (snapshots.h), which is checked only between blocks. A client that
 * stalls within a block could therefore hold the snapshot forever. To prevent that, the master
 * disconnects a client that takes longer than BLOCK_MS for one block.
 *
 * The steps are:
 *
 * 1. checkpoint_start() parses the request.
 * 2. checkpoint_read() opens the snapshot if necessary and reads a block, on the thread pool.
 * 3. checkpoint_block_read() sends the block.
 * 4. checkpoint_block_sent() starts the pause.
 * 5. checkpoint_due() returns to step 2 after the pause, or handles a send timeout.
 * 6. checkpoint_finish() releases the snapshot.
 *
 * To resume, `after` is the last key of the last complete block, `entries` and `bytes` are the
 * totals up to there, and `chain` is the CHAIN checksum at the end of that block. The response is
 * 410 if the snapshot is gone, and the client must then start over. It is 503 if SNAPSHOTS_MAX
 * snapshots are already being read.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/pool.h"
#include "common/base/text.h"
#include "common/checkpoint/checkpoint.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "master/admin/admin.h"
#include "master/admin/snapshots.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index_cursor.h"
#include "master/shards/map/shards.h"

/* The timeout for sending one block. To meet it, a client must read at least about 4 KiB per
 * second. */
enum { BLOCK_MS = 60 * 1000 };

struct checkpoint {
    struct worker *worker;
    struct http_request *req;
    struct pool_job job;
    struct loop_timer *timer;
    bool sending; /* A block is being sent, so `timer` is the send timeout and not the pause. */
    uint64_t block_start_ms;    /* The time at which the current block was started. */
    char id[IDENTITY_SIZE + 1]; /* The ID of the snapshot to resume, or "" to take a new one. */
    struct snapshot *snapshot;
    struct checkpoint_position point; /* The totals and the checksum of the blocks so far. */
    struct buf after;                 /* The last key that was read. */
    struct buf entries;               /* The encoded entries of the current block. */
    uint64_t count;                   /* The number of entries in the current block. */
    struct buf block;                 /* The bytes to send next. */
    /* The checkpoint includes the INDEX_DISKS entries: what this master last saw of the disks. */
    bool with_disks;
    bool started; /* The response headers have been sent. */
    bool last;    /* The current block is the last one. */
    enum status st;
};

static void checkpoint_read(void *arg);
static void checkpoint_block_read(void *arg);
static void checkpoint_block_sent(void *arg, bool alive);
static void checkpoint_due(void *arg);
static void checkpoint_finish(struct checkpoint *checkpoint, bool complete);

/* --- Parsing the request --- */

/* Parses ?disks and, if the request has an id, the position at which to resume. */
static enum status parse(struct checkpoint *checkpoint)
{
    const struct http_request *req = checkpoint->req;
    size_t len;
    const char *query = http_request_query(req, &len);
    char chain[2 * MD5_SIZE + 1];

    checkpoint->with_disks = http_request_has(req, "disks");

    long n = key_query(query, len, "id", checkpoint->id, sizeof checkpoint->id);
    if (n == -1)
        return ST_OK;
    if (n != IDENTITY_SIZE || !input_number(req, "entries", &checkpoint->point.entries) ||
        !input_number(req, "bytes", &checkpoint->point.bytes) ||
        key_query(query, len, "chain", chain, sizeof chain) != sizeof chain - 1)
        return ST_BAD_REQUEST;

    for (size_t i = 0; i < MD5_SIZE; i++) {
        int high = hex_value(chain[2 * i]);
        int low = hex_value(chain[2 * i + 1]);
        if (high < 0 || low < 0)
            return ST_BAD_REQUEST;
        checkpoint->point.chain[i] = (unsigned char)(high << 4 | low);
    }
    return input_text(req, "after", &checkpoint->after);
}

void checkpoint_start(struct worker *worker, struct http_request *req)
{
    bool is_for_one_shard = http_request_has(req, "own") || http_request_has(req, "id");
    if (shards_active(worker->master->shards) && !is_for_one_shard) {
        http_reply_status(req, ST_CONFLICT,
                          "the store has shards. Back them all up with a current 'larder backup', "
                          "or add ?own for this shard only");
        return;
    }

    struct checkpoint *checkpoint = xcalloc(1, sizeof *checkpoint);
    checkpoint->worker = worker;
    checkpoint->req = req;
    checkpoint->timer = loop_timer_new(worker->loop, checkpoint_due, checkpoint);
    checkpoint->job = (struct pool_job){.run = checkpoint_read,
                                        .done = checkpoint_block_read,
                                        .arg = checkpoint,
                                        .loop = worker->loop};
    checkpoint->block_start_ms = loop_now_ms();

    enum status st = parse(checkpoint);
    if (!st) {
        if (pool_submit(worker->master->pool, &checkpoint->job))
            return; /* The thread pool now owns `checkpoint`. */
        st = ST_BUSY;
    }
    checkpoint->st = st;
    checkpoint_finish(checkpoint, false);
}

/* --- Reading blocks, on the thread pool --- */

static enum status open_snapshot(struct checkpoint *checkpoint)
{
    struct snapshots *snapshots = checkpoint->worker->master->snapshots;
    if (checkpoint->id[0])
        return snapshots_resume(snapshots, checkpoint->id, &checkpoint->snapshot);
    enum status st = snapshots_take(snapshots, &checkpoint->snapshot);
    if (!st)
        st =
            checkpoint_begin(&checkpoint->block, &checkpoint->snapshot->header, &checkpoint->point);
    return st;
}

/*
 * Adds an index entry to the current block. If the block is full, it returns false to end the scan,
 * and clears `last`, because this entry is left for another block.
 */
static bool add_entry(void *arg, const char *key, size_t key_len, const char *value,
                      size_t value_len)
{
    struct checkpoint *checkpoint = arg;

    /* Skip INDEX_DISKS and INDEX_CLOCK unless the request has ?disks. They change without a commit,
     * so they could make two checkpoints with the same sequence number differ. */
    if (!checkpoint->with_disks && (text_begins_with(key, key_len, INDEX_DISKS) ||
                                    text_begins_with(key, key_len, INDEX_CLOCK)))
        return true;
    /* Skip the audit's progress, because no copy of the index continues this audit. */
    if (text_begins_with(key, key_len, INDEX_AUDIT))
        return true;

    if (checkpoint->entries.len >= CHECKPOINT_BLOCK) {
        checkpoint->last = false;
        return false;
    }

    checkpoint_add(&checkpoint->entries, key, key_len, value, value_len);
    checkpoint->count++;
    buf_clear(&checkpoint->after);
    buf_add(&checkpoint->after, key, key_len);
    return true;
}

static enum status read_block(struct checkpoint *checkpoint)
{
    buf_clear(&checkpoint->entries);
    checkpoint->count = 0;
    checkpoint->last = true;
    if (snapshots_expired(checkpoint->snapshot))
        return ST_GONE;

    /* A copy, because add_entry() changes checkpoint->after during the scan. */
    SCOPED_BUF after = {};
    buf_add(&after, checkpoint->after.data, checkpoint->after.len);
    enum status st =
        index_snapshot_scan(checkpoint->snapshot->index, &after, add_entry, checkpoint);

    if (!st && checkpoint->count)
        st = checkpoint_block(&checkpoint->block, &checkpoint->entries, checkpoint->count,
                              &checkpoint->point);
    if (!st && checkpoint->last)
        st = checkpoint_end(&checkpoint->block, &checkpoint->point);
    return st;
}

static void checkpoint_read(void *arg)
{
    struct checkpoint *checkpoint = arg;
    buf_clear(&checkpoint->block);
    checkpoint->st = ST_OK;
    if (!checkpoint->snapshot)
        checkpoint->st = open_snapshot(checkpoint);
    if (!checkpoint->st)
        checkpoint->st = read_block(checkpoint);
}

/* --- Sending blocks, on the event loop --- */

static void checkpoint_block_read(void *arg)
{
    struct checkpoint *checkpoint = arg;
    if (checkpoint->st) {
        checkpoint_finish(checkpoint, false);
        return;
    }

    if (!checkpoint->started) {
        const struct checkpoint_header *head = &checkpoint->snapshot->header;
        http_reply_header(checkpoint->req, "Content-Type", "application/octet-stream");
        http_reply_header(checkpoint->req, HEADER_CHECKPOINT, head->id);
        http_reply_headerf(checkpoint->req, HEADER_SEQUENCE, "%" PRIu64, head->sequence);
        http_reply_start(checkpoint->req, 200);
        checkpoint->started = true;
    }

    checkpoint->sending = true;
    loop_timer_set(checkpoint->timer, BLOCK_MS);
    http_reply_piece(checkpoint->req, checkpoint->block.data, checkpoint->block.len,
                     checkpoint_block_sent, checkpoint);
}

static void checkpoint_block_sent(void *arg, bool alive)
{
    struct checkpoint *checkpoint = arg;
    checkpoint->sending = false;
    if (!alive || checkpoint->last || snapshots_stopped(checkpoint->worker->master->snapshots))
        checkpoint_finish(checkpoint, alive && checkpoint->last);
    else
        loop_timer_set(checkpoint->timer, loop_now_ms() - checkpoint->block_start_ms + 1);
}

static void checkpoint_due(void *arg)
{
    struct checkpoint *checkpoint = arg;
    if (checkpoint->sending) {
        log_event(LOG_WARN, "checkpoint",
                  "request=%s error=\"the client was too slow and was disconnected\"",
                  http_request_id(checkpoint->req));
        checkpoint_finish(checkpoint, false);
        return;
    }

    checkpoint->block_start_ms = loop_now_ms();
    pool_continue(checkpoint->worker->master->pool, &checkpoint->job);
}

/* Ends the response and frees `checkpoint`. `complete` is true if every block was sent. If not, an
 * unexpired snapshot is kept so that the client can resume. */
static void checkpoint_finish(struct checkpoint *checkpoint, bool complete)
{
    enum status st = checkpoint->st;
    if (checkpoint->started)
        http_reply_end(checkpoint->req, complete);
    else if (st == ST_GONE)
        http_reply_status(checkpoint->req, st, "this checkpoint has expired; start over");
    else if (st == ST_BUSY)
        http_reply_status(checkpoint->req, st, "too many checkpoints or scans; try again later");
    else
        http_reply_status(checkpoint->req, st, NULL);

    if (checkpoint->snapshot)
        snapshots_release(checkpoint->worker->master->snapshots, checkpoint->snapshot,
                          !complete && st != ST_GONE);
    loop_timer_free(checkpoint->timer);
    buf_free(&checkpoint->after);
    buf_free(&checkpoint->entries);
    buf_free(&checkpoint->block);
    free(checkpoint);
}
