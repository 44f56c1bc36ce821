/*
 * The edit that moves an object's replicas to the locations that placement chooses for its key.
 * After edit.c has locked the key, it has these steps:
 *
 * 1. rebalance_begin() starts to copy the replicas (replicas/place_replicas.h).
 * 2. rebalance_placed() commits the record, which lists the surplus replicas as garbage. The
 *    janitor removes them after the grace period.
 * 3. rebalance_committed() reports the result.
 *
 * An object that awaits conversion is converted first. The edit unlocks the key for that, and then
 * starts over. If the conversion has failed, the files are still placed, so that a drain or a
 * repair does not depend on it.
 */
#include "master/config.h"
#include "master/context.h"
#include "master/objects/edit.h"
#include "master/objects/stored.h"
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/erasure/convert_key.h"
#include "master/replicas/evidence.h"
#include "master/replicas/place_replicas.h"
#include "master/volumes/forms.h"

struct rebalance {
    struct edit edit;
    bool tried_conversion;
    struct conversion_result conversion;
};

static void rebalance_placed(void *arg, enum status st, size_t replicas, uint64_t bytes);
static void rebalance_committed(void *arg, enum status st);

static enum status rebalance_check(void *arg)
{
    const struct edit *edit = arg;
    bool exists = edit->rec.state == KEY_LIVE || edit->rec.state == KEY_UNLINKED;
    return exists ? ST_OK : ST_NOT_FOUND;
}

static void rebalance_converted(void *arg, const struct conversion_result *result)
{
    struct rebalance *rebalance = arg;
    rebalance->tried_conversion = true;
    rebalance->conversion = *result;
    rebalance->edit.op.rebalance->bytes = result->bytes;
    /* If the edit took the lock back at once, the client would have to wait for it again. */
    if (result->is_contended)
        edit_end(&rebalance->edit, ST_CONFLICT, NULL);
    else
        edit_restart(&rebalance->edit);
}

static void rebalance_begin(void *arg)
{
    struct rebalance *rebalance = arg;
    struct edit *edit = &rebalance->edit;
    if (!rebalance->tried_conversion &&
        conversion_wants(edit->worker->master, &edit->key, &edit->rec)) {
        edit_release(edit);
        convert_key_start(edit->worker, edit->op.request_id, &edit->key, rebalance_converted,
                          rebalance);
        return;
    }

    enum status st = place_replicas_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec,
                                          rebalance_placed, edit);
    if (st)
        edit_end(edit, st, NULL);
}

const struct edit_flow rebalance_flow = {.size = sizeof(struct rebalance),
                                         .check = rebalance_check,
                                         .begin = rebalance_begin,
                                         .is_maintenance = true};

/* After a failure, any files that were written are covered by the intent, so the janitor removes
 * them. */
static void rebalance_placed(void *arg, enum status st, size_t replicas, uint64_t bytes)
{
    struct edit *edit = arg;
    edit->op.rebalance->replicas = replicas;
    edit->op.rebalance->bytes += bytes;

    /* If no replica could be copied from, report ST_UNAVAILABLE rather than a 404, because the key
     * exists. A corrupt replica causes ST_NOT_FOUND if its own volume detects the corruption, and
     * ST_CORRUPT if the destination does. Both are reported as ST_UNAVAILABLE. */
    if (st == ST_NOT_FOUND || (st == ST_CORRUPT && record_bad_bits(&edit->rec)))
        edit_end(edit, ST_UNAVAILABLE, STORED_UNAVAILABLE);
    else if (st)
        edit_end(edit, st, NULL);
    else
        edit_commit(edit, false, rebalance_committed);
}

/* Returns whether the object lacks a complete form. Only readable, intact files count, because a
 * replica on a volume that is down stays in the record until --down-after has passed. */
static bool is_under_replicated(const struct edit *edit)
{
    const struct master *master = edit->worker->master;
    uint64_t available = evidence_files_on(master->volumes, &edit->rec, volume_readable);
    available &= ~record_bad_bits(&edit->rec);
    return !forms_best(master->volumes, FILES_OF(&edit->rec), available, master->config->replicas)
                .complete;
}

/* If the object still awaits conversion, reports why, and whether another rebalance may succeed. */
static void report_conversion(const struct rebalance *rebalance)
{
    const struct edit *edit = &rebalance->edit;
    enum conversion_outcome outcome = rebalance->conversion.outcome;
    if (!conversion_wants(edit->worker->master, &edit->key, &edit->rec))
        return;

    edit->op.rebalance->unconverted =
        outcome ? rebalance->conversion.why : "the object changed meanwhile";
    /* The outcomes are ordered by seriousness, and those up to CONVERSION_YIELDED are no failures.
     * CONVERSION_UNREACHABLE may be temporary, because a new volume is unreachable until the other
     * volume servers have learned of it. */
    edit->op.rebalance->may_retry = outcome <= CONVERSION_YIELDED ||
                                    outcome == CONVERSION_REFUSED ||
                                    outcome == CONVERSION_UNREACHABLE;
}

static void rebalance_committed(void *arg, enum status st)
{
    struct edit *edit = arg;
    edit->op.rebalance->committed = !st;
    edit->op.rebalance->under_replicated = !st && is_under_replicated(edit);
    if (!st)
        report_conversion(arg);
    edit_end(edit, st, NULL);
}
