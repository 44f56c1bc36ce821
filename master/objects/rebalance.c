/*
 * REBALANCE /key: its copies go where placement wants them. The path, behind edit.c:
 *   rebalance_begin
 *   rebalance_placed     the copies are where they should be; the record says what is left over
 *   rebalance_committed  the index says so; the janitor removes the old copies after the grace time
 */
#include "master/config.h"
#include "master/context.h"
#include "master/copies/place_copies.h"
#include "master/objects/edit.h"
#include "master/objects/stored.h"
#include "master/volumes/volumes.h"

static void rebalance_placed(void *arg, enum status st, uint64_t moved);
static void rebalance_committed(void *arg, enum status st);

static enum status rebalance_check(void *arg)
{
    const struct edit *edit = arg;
    bool exists = edit->rec.state == KEY_LIVE || edit->rec.state == KEY_UNLINKED;
    return exists ? ST_OK : ST_NOT_FOUND;
}

static void rebalance_begin(void *arg)
{
    struct edit *edit = arg;
    enum status st = place_copies_start(edit->worker, edit->op.request, &edit->key, &edit->rec,
                                        rebalance_placed, edit);
    if (st)
        edit_end(edit, st, NULL);
}

const struct edit_flow rebalance_flow = {.size = sizeof(struct edit),

                                         .check = rebalance_check,
                                         .begin = rebalance_begin};

/* Where it has failed, what was begun is in the intent. */
static void rebalance_placed(void *arg, enum status st, uint64_t moved)
{
    struct edit *edit = arg;
    edit->op.rebalance->moved = moved;
    /* The key itself is known, so this is not a 404. Corruption gets the same response whether
     * the source volume notices it first or the destination does. */
    if (st == ST_NOT_FOUND || (st == ST_CORRUPT && edit->rec.bad.corrupt))
        edit_end(edit, ST_UNAVAILABLE, STORED_OUT_OF_REACH);
    else if (st)
        edit_end(edit, st, NULL);
    else
        edit_commit(edit, false, rebalance_committed);
}

/* A replica on a volume that is down stays in the record until --down-after has passed. */
static bool is_under_replicated(const struct edit *edit)
{
    const struct master *master = edit->worker->master;
    size_t available = 0;
    for (size_t i = 0; i < edit->rec.place_count; i++)
        available += volume_readable(volumes_state(master->volumes, edit->rec.places[i])) &&
                     !(record_bad_bits(&edit->rec) >> i & 1);
    return available < master->config->replicas;
}

static void rebalance_committed(void *arg, enum status st)
{
    struct edit *edit = arg;
    edit->op.rebalance->committed = !st;
    edit->op.rebalance->under_replicated = !st && is_under_replicated(edit);
    edit_end(edit, st, NULL);
}
