/*
 * The edit that moves an object's replicas to the locations that placement chooses for its key.
 * After edit.c has locked the key, it has these steps:
 *
 * 1. rebalance_begin() starts to copy the replicas (copies/place_copies.h).
 * 2. rebalance_placed() commits the record, which lists the surplus replicas as garbage. The
 *    janitor removes them after the grace period.
 * 3. rebalance_committed() reports the result.
 */
#include "master/config.h"
#include "master/context.h"
#include "master/copies/place_copies.h"
#include "master/objects/edit.h"
#include "master/objects/stored.h"
#include "master/volumes/volumes.h"

static void rebalance_placed(void *arg, enum status st, size_t replicas, uint64_t bytes);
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
    enum status st = place_copies_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec,
                                        rebalance_placed, edit);
    if (st)
        edit_end(edit, st, NULL);
}

const struct edit_flow rebalance_flow = {.size = sizeof(struct edit),

                                         .check = rebalance_check,
                                         .begin = rebalance_begin};

/* After a failure, any files that were written are covered by the intent, so the janitor removes
 * them. */
static void rebalance_placed(void *arg, enum status st, size_t replicas, uint64_t bytes)
{
    struct edit *edit = arg;
    edit->op.rebalance->replicas = replicas;
    edit->op.rebalance->bytes = bytes;
    /* If no replica could be copied from, report ST_UNAVAILABLE rather than a 404, because the key
     * exists. A corrupt replica causes ST_NOT_FOUND if its own volume detects the corruption, and
     * ST_CORRUPT if the destination does. Both are reported as ST_UNAVAILABLE. */
    if (st == ST_NOT_FOUND || (st == ST_CORRUPT && edit->rec.bad.corrupt))
        edit_end(edit, ST_UNAVAILABLE, STORED_UNAVAILABLE);
    else if (st)
        edit_end(edit, st, NULL);
    else
        edit_commit(edit, false, rebalance_committed);
}

/* Counts only readable, intact replicas, because a replica on a volume that is down stays in the
 * record until --down-after has passed. */
static bool is_under_replicated(const struct edit *edit)
{
    const struct master *master = edit->worker->master;
    size_t available = 0;
    for (size_t i = 0; i < edit->rec.location_count; i++)
        available += volume_readable(volumes_state(master->volumes, edit->rec.locations[i])) &&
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
