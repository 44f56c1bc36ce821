/*
 * Works through a batch (delete_batch.h) in rounds, each of which has these steps:
 *
 * 1. start_round() chooses the items, and starts an edit that only holds the key's lock.
 * 2. share_lock() starts the items' edits together under that lock. An edit that would change the
 *    key's own record, such as that of the newest version, declines (`shares_lock` in edit.h).
 * 3. continue_round() runs the remaining items one after the other, each with its own lock. That is
 *    all of them if the key could not be locked, for example because another shard has it.
 */
#include "master/objects/delete_batch.h"

#include "master/config.h"
#include "master/context.h"

enum {
    ROUND_MAX = 128, /* This limits how long the key stays locked. */
    /* The pause after every ROUND_MAX items. An edit that waits for the key retries within it. */
    PAUSE_MS = 10
};

static void start_round(void *arg);
static void continue_round(void *arg);

static void end_item(struct batch_item *item, enum status st, const char *why)
{
    item->ended = true;
    item->batch->each(item->batch->arg, item, st, why);
}

/* Submits the edit of one item. Calls `done` even if `submit` refuses it. */
static void submit_eager(struct delete_batch *batch, struct batch_item *item, edit_done *done)
{
    struct edit_operation op = item->op;
    op.shares_lock = batch->holder != NULL;
    op.result = &item->result;
    op.done = done;
    op.arg = item;
    item->batch = batch;

    enum status st = batch->submit(batch->arg, &op);
    if (st)
        done(item, st, NULL, "");
}

/* --- One after the other --- */

static void ended_alone(void *arg, enum status st, const char *why, const char *)
{
    struct batch_item *item = arg;
    struct delete_batch *batch = item->batch;
    end_item(item, st, why);
    batch->message = (struct loop_message){.fn = continue_round, .arg = batch};
    if (batch->next == batch->count)
        continue_round(batch);
    else /* Edits that end at once must not nest. */
        loop_post(batch->worker->loop, &batch->message);
}

/* Starts the next round after PAUSE_MS. */
static void start_pause(struct delete_batch *batch)
{
    if (!batch->pause)
        batch->pause = loop_timer_new(batch->worker->loop, start_round, batch);
    loop_timer_set(batch->pause, PAUSE_MS);
}

static void continue_round(void *arg)
{
    struct delete_batch *batch = arg;
    while (batch->next < batch->end && batch->items[batch->next].ended)
        batch->next++;

    if (batch->next < batch->end) {
        submit_eager(batch, &batch->items[batch->next++], ended_alone);
        return;
    }
    if (batch->end == batch->count) {
        loop_timer_free(batch->pause);
        batch->done(batch->arg);
        return;
    }

    if (batch->end % ROUND_MAX == 0)
        start_pause(batch);
    else
        start_round(batch);
}

/* --- Together --- */

static void unlocked(void *arg, enum status, const char *, const char *)
{
    struct delete_batch *batch = arg;
    batch->holder = NULL;
    continue_round(batch);
}

/* Ends one use of the shared lock. After the last, it ends the *holder*, which is the edit that has
 * the lock. The holder does not end with ST_OK, because that would count as a write (trust.h). */
static void stop_sharing(struct delete_batch *batch)
{
    if (!--batch->sharing)
        edit_end(batch->holder, ST_CONDITION, "");
}

/* ST_CONFLICT means that the edit has declined to share the lock, so continue_round() runs it
 * again. */
static void ended_together(void *arg, enum status st, const char *why, const char *)
{
    struct batch_item *item = arg;
    if (st != ST_CONFLICT)
        end_item(item, st, why);
    stop_sharing(item->batch);
}

static void share_lock(void *arg)
{
    struct edit *holder = arg;
    struct delete_batch *batch = holder->op.arg;
    batch->holder = holder;

    /* The extra count keeps the lock until all edits have been submitted. */
    batch->sharing = batch->end - batch->next + 1;
    for (size_t i = batch->next; i < batch->end; i++)
        submit_eager(batch, &batch->items[i], ended_together);
    stop_sharing(batch);
}

static enum status check_nothing(void *)
{
    return ST_OK;
}

static const struct edit_flow holder_flow = {
    .size = sizeof(struct edit), .check = check_nothing, .begin = share_lock};

/* Returns true if the item at `end` may run before the round's other items, because its result does
 * not depend on theirs. With --protect, deleting a marker can make an older version protected. */
static bool may_join_round(const struct delete_batch *batch)
{
    const struct edit_operation *previous = &batch->items[batch->end - 1].op;
    bool may_promote =
        previous->version.kind != VERSION_OBJECT && !(previous->seen && previous->seen->noncurrent);
    struct version_id id = batch->items[batch->end].op.version;
    if (previous->version.kind == VERSION_NONE || id.kind == VERSION_NONE ||
        (may_promote && batch->worker->master->config->protect))
        return false;

    for (size_t i = batch->next; i < batch->end; i++)
        if (version_id_equal(batch->items[i].op.version, id))
            return false;
    return true;
}

static void start_round(void *arg)
{
    struct delete_batch *batch = arg;
    const struct edit_operation *first = &batch->items[batch->end++].op;
    while (batch->end < batch->count && batch->end % ROUND_MAX && may_join_round(batch))
        batch->end++;

    if (batch->end - batch->next == 1 || !batch->key) {
        continue_round(batch);
        return;
    }

    const struct edit_operation hold = {.request_id = first->request_id,
                                        .exclusive = first->exclusive,
                                        .done = unlocked,
                                        .arg = batch};
    edit_submit(batch->worker, batch->key, &holder_flow, &hold);
}

void delete_batch_start_eager(struct delete_batch *batch)
{
    start_round(batch);
}
