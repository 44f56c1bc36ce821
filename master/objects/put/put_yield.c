/*
 * Lets a PUT yield its key while its source pauses.
 *
 * If a connection hangs, an S3 client abandons it and sends the object again on a new one. The
 * hanging PUT must not block that retry by keeping the key locked. A PUT that is not exclusive
 * therefore yields its key: it unlocks the key while its source pauses. If both PUTs complete, the
 * one that finishes last must win. The steps are:
 *
 * 1. put_paused() gives the intent a due time. The janitor does not remove the intent's files
 *    before that time, even though the key is unlocked.
 * 2. put_yielded() unlocks the key. No volume can complete the object meanwhile, because its last
 *    byte is held back.
 * 3. put_request_lock() runs when the source continues.
 * 4. put_relocked() runs when the key is locked again and the conditions still hold. It checks that
 *    the intent is unchanged.
 * 5. Another write may have used a later generation meanwhile. To win, this PUT needs the highest
 *    generation. put_to_next_generation() then chooses a new one, and the volumes copy the finished
 *    files to it.
 *
 * If the PUT fails after step 1, put_failed.c clears the due time.
 */
#include <stdlib.h>

#include "master/config.h"
#include "master/context.h"
#include "master/objects/put/put_state.h"
#include "master/shards/map/shards.h"

enum {
    PAUSE_MS = 1000, /* A PUT unlocks its key after this long without data. */
    /* If a shard move is waiting for the key, the PUT yields only after this many consecutive
     * periods of PAUSE_MS without data. */
    MOVE_PAUSES = 5,
    RELOCK_MS = 60000 /* the time that a yielded PUT's intent allows for locking the key again */
};

/* Returns a number that grows whenever the source makes progress. */
static uint64_t progress(const struct put *put)
{
    return put->received + (put->op.arrived ? *put->op.arrived : 0);
}

static void put_yielded(void *arg, enum status st)
{
    struct put *put = arg;
    put_move(put, PUT_YIELDED);
    edit_yield(&put->edit);
    if (st || put->failure)
        put_end(put, st ? st : put->failure);
    else if (put->wants_lock)
        put_request_lock(put);
}

/*
 * Yields the key if the source has stalled.
 *
 * If a shard move is waiting for the key, yielding would let the key move to another shard, and the
 * PUT would fail. In that case the PUT waits for MOVE_PAUSES periods instead of one, and does not
 * count periods in which the volumes held up the data.
 */
static void put_paused(void *arg)
{
    struct put *put = arg;
    bool stays = shards_may_change(put->edit.worker->master->shards, &put->edit.key);
    bool stalled = progress(put) == put->received_before && (stays || !put->backpressure);
    put->pauses = stalled ? put->pauses + 1 : 0;

    if (put->pauses < (stays ? 1 : MOVE_PAUSES)) {
        put_watch_pauses(put);
    } else if (!put->ended) {
        (void)put_set_due(put, loop_wall_ms() + put->edit.worker->master->config->upload_pause_ms +
                                   RELOCK_MS);
        put->saved_due = put->due;
        put_move(put, PUT_YIELDING);
        put->wants_lock = false;
        edit_commit(&put->edit, true, put_yielded);
    }
}

/* Starts the next period of PAUSE_MS. */
void put_watch_pauses(struct put *put)
{
    put->received_before = progress(put);
    if (!put->pause)
        put->pause = loop_timer_new(put->edit.worker->loop, put_paused, put);
    loop_timer_set(put->pause, PAUSE_MS);
}

void put_request_lock(struct put *put)
{
    put->wants_lock = true;
    if (put->state == PUT_YIELDED) {
        put_move(put, PUT_RELOCKING);
        edit_restart(&put->edit);
    }
}

void put_relocked(struct put *put)
{
    const struct record *rec = &put->edit.rec;
    bool deleted_meanwhile =
        naming_is_null(put->naming) && rec->has_tombstone && rec->tombstone >= put->generation;
    bool intact = false;
    if (loop_wall_ms() < put->due) {
        size_t entries = put_set_due(put, 0);
        intact = entries == put->candidate_count && !deleted_meanwhile;
    }

    uint64_t next = 0;

    /* The PUT was overtaken if its own generation is no longer the highest. The time 0 keeps the
     * clock out of that comparison. */
    enum status st = put_next_generation(put, 0, &next);
    put_move(put, next > put->generation + 1 ? PUT_OVERTAKEN : PUT_WRITING);
    if (!put->failure)
        put->failure = st;

    if (put->failure) {
        put_end(put, put->failure);
    } else if (!intact) {
        put_end(put, ST_CONFLICT);
    } else if (rec->state == KEY_LIVE && !put->op.overwrite) {
        put_end(put, ST_EXISTS);
    } else if (put->ended) {
        put_end_replicas(put);
    } else {
        put_watch_pauses(put);
        put_resume(put);
    }
}

/* Starts over with a new generation. The volumes copy its files from those just written, which stay
 * on the garbage list. WebDAV volumes cannot make such a copy, so the PUT fails if too few larder
 * volumes have the object. */
void put_to_next_generation(struct put *put)
{
    buf_addf(&put->part, "%s ", replicate_md5(put->rep));
    enum status st =
        name_path(&put->part, &put->edit.key, put->generation, put->naming, REPLICA_LABEL);
    for (size_t i = 0; i < put->candidate_count && !st; i++)
        if (replicate_result(put->rep, i) == REPLICA_STORED)
            st = record_add_file(&put->part_at, replica_at(put->candidates[i]));

    replicate_free(put->rep);
    free(put->ranked);
    put->rep = NULL;
    put->ranked = NULL;
    put->candidate_count = 0;

    put_move(put, PUT_WRITING);
    put->overtaken_id = version_id_of(put->generation, put->naming);
    put->length = (int64_t)put->received;
    put->op.parts = put->part.data;
    put->op.parts_at = &put->part_at;

    if (!st)
        st = put_choose_candidates(put);
    put_save_intent(put, st);
}
