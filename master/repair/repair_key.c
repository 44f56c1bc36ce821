/*
 * The path:
 *
 *   repair_key_start  from the janitor's loop to the worker's
 *   locked            … or not, where somebody else has the key; the record is read
 *   cleared           garbage that could be removed is gone
 *   placed            there are as many copies as can be
 *   committed         the index knows
 *   finish            unlocked; back to the janitor's loop, which is told
 *
 * A step that could do nothing is passed over, and what it left to be done stays in the record.
 * Only what has changed is written: a key that cannot be repaired now is looked at often.
 */
#include "master/repair/repair_key.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/context.h"
#include "master/copies/place_copies.h"
#include "master/copies/purge.h"
#include "master/index/index.h"
#include "master/index/keylock.h"
#include "master/repair/census.h"

/* A key that clients overwrite all the time is free for moments only. While it has little garbage,
 * the next round does as well. */
enum { MUCH_GARBAGE = 200, TRIES = 200, PAUSE_MS = 5 };

/* Owns itself. It goes from the janitor's loop to the worker's and back; only one of them has it at
 * a time. */
struct repair {
    struct worker *worker;
    struct loop *home; /* the janitor's */
    struct loop_message message;
    struct key key;
    bool copies;
    struct record rec;
    struct buf before; /* as it was read, so that what has not changed is not written again */
    struct bad_replicas bad_before;
    bool locked;
    bool places; /* its copies were looked at, and may have changed */
    bool futile; /* … and it is no better than before */
    struct index_change change;
    unsigned tries;           /* that found the key locked */
    struct loop_timer *pause; /* between two; NULL: none was needed */
    enum repair_key_end end;
    void (*done)(void *arg, enum repair_key_end end);
    void *arg;
};

static void cleared(void *arg);
static void placed(void *arg, enum status st, uint64_t moved);
static void committed(void *arg, enum status st);

/* For the logs of what it calls: there is no request of a client behind it. */
static const char request[] = "janitor";

/* On the janitor's loop. */
static void told(void *arg)
{
    struct repair *repair = arg;
    repair->done(repair->arg, repair->end);
    free(repair);
}

/* Everything of the worker's loop is freed on it; only the message goes back. */
static void finish(struct repair *repair, enum repair_key_end end)
{
    if (end == REPAIR_KEY_LATER && repair->copies &&
        place_copies_is_hopeless(repair->worker, &repair->rec))
        end = REPAIR_KEY_HOPELESS;
    if (repair->locked)
        keylock_release(repair->worker->master->locks, &repair->key);
    loop_timer_free(repair->pause);
    index_change_free(&repair->change);
    buf_free(&repair->before);
    record_free(&repair->rec);
    repair->end = end;
    repair->message.fn = told;
    loop_post(repair->home, &repair->message);
}

/* The record as the index keeps it, appended to `out`; false where there is no work in it. */
static bool write_down(const struct repair *repair, struct buf *out)
{
    if (record_encode(&repair->rec, &repair->key, out))
        buf_addc(out, '\n');
    return record_encode_work(&repair->rec, out);
}

/* True where locked() follows soon. */
static bool try_again(struct repair *repair)
{
    if (repair->tries == 0) {
        struct record rec;
        record_init(&rec);
        if (index_get_all(repair->worker->master->index, &repair->key, &rec) == ST_OK &&
            rec.garbage.count > MUCH_GARBAGE)
            repair->pause = loop_timer_new(repair->worker->loop, repair->message.fn, repair);
        record_free(&rec);
    }
    if (!repair->pause || ++repair->tries > TRIES)
        return false;
    loop_timer_set(repair->pause, PAUSE_MS);
    return true;
}

static void locked(void *arg)
{
    struct repair *repair = arg;
    struct master *master = repair->worker->master;
    repair->locked = keylock_try_quietly(master->locks, &repair->key);
    if (!repair->locked) {
        if (!try_again(repair))
            finish(repair, REPAIR_KEY_BUSY);
        return;
    }
    enum status st = index_get_all(master->index, &repair->key, &repair->rec);
    repair->bad_before = repair->rec.bad;
    bool has_work = write_down(repair, &repair->before);
    /* After a failed write what the index says may be another thing soon: nothing is erased by it.
     */
    if (st || !buf_ok(&repair->before) || index_health(master->index))
        finish(repair, REPAIR_KEY_LATER);
    else if (!has_work)
        finish(repair, REPAIR_KEY_DONE);
    else if (!record_has_due(&repair->rec, loop_wall_ms()))
        cleared(repair);
    else if (purge_start(repair->worker, request, &repair->key, &repair->rec, true, cleared,
                         repair))
        finish(repair, REPAIR_KEY_LATER);
}

bool repair_key_start(struct worker *worker, struct loop *home, const struct key *key, bool copies,
                      void (*done)(void *arg, enum repair_key_end end), void *arg)
{
    struct repair *repair = calloc(1, sizeof *repair);
    if (!repair)
        return false;
    repair->worker = worker;
    repair->home = home;
    repair->key = *key;
    repair->copies = copies;
    repair->done = done;
    repair->arg = arg;
    repair->message = (struct loop_message){.fn = locked, .arg = repair};
    loop_post(worker->loop, &repair->message);
    return true;
}

/* It is not proven yet that it can be done. */
static bool wants_copies(const struct repair *repair)
{
    const struct record *rec = &repair->rec;
    bool visible = rec->state == KEY_LIVE || rec->state == KEY_UNLINKED;
    return repair->copies && visible &&
           (rec->suspect ||
            (rec->few_copies && place_copies_would_help(repair->worker, &repair->key, rec)));
}

static void cleared(void *arg)
{
    struct repair *repair = arg;
    enum status st = ST_OK;
    if (repair->copies && record_bad_bits(&repair->rec) && !repair->rec.suspect) {
        repair->rec.suspect = true;
        repair->rec.since = repair->rec.since ? repair->rec.since : loop_wall_ms();
    }
    repair->places = wants_copies(repair);
    if (repair->places)
        st =
            place_copies_start(repair->worker, request, &repair->key, &repair->rec, placed, repair);
    if (!repair->places || st)
        placed(repair, st, 0);
}

/* Where memory is short it counts as changed: writing too much does no harm. */
static bool has_changed(const struct repair *repair)
{
    struct buf now = BUF_INIT;
    (void)write_down(repair, &now);
    bool changed = !buf_ok(&now) || now.len != repair->before.len ||
                   memcmp(buf_text(&now), buf_text(&repair->before), now.len) != 0;
    buf_free(&now);
    return changed;
}

/* The end of all work on the record. A record that says nothing any more becomes absent, and so
 * leaves the index with this commit. */
static void placed(void *arg, enum status st, uint64_t moved)
{
    struct repair *repair = arg;
    struct record *rec = &repair->rec;
    if (moved)
        log_event(LOG_INFO, "janitor", "event=copied bytes=%llu copies=%zu",
                  (unsigned long long)moved, rec->place_count);
    if ((rec->state == KEY_DELETED && !rec->has_tombstone) ||
        (rec->state == KEY_PENDING && rec->garbage.count == 0))
        record_move(rec, KEY_ABSENT);
    /* Looking did not help: volumes are away, or no copy is good. */
    repair->futile = repair->places && (st || (!moved && (rec->suspect || rec->few_copies)));
    if (!has_changed(repair)) {
        finish(repair, REPAIR_KEY_LATER);
        return;
    }
    /* Copying that failed half-way has changed nothing but the intent, which is in the index. */
    index_change_begin(&repair->change, repair->worker->loop, committed, repair);
    repair->change.lazy = !repair->places; /* what was removed is found gone again */
    index_change_record(&repair->change, &repair->key, rec);
    index_commit(repair->worker->master->index, &repair->change);
}

static void committed(void *arg, enum status st)
{
    struct repair *repair = arg;
    struct buf work = BUF_INIT;
    bool more = record_encode_work(&repair->rec, &work);
    buf_free(&work);
    if (!bad_replicas_equal(repair->bad_before, repair->rec.bad))
        census_outdate(repair->worker->master->census);
    if (st || (more && repair->futile))
        finish(repair, REPAIR_KEY_LATER);
    else
        finish(repair, more ? REPAIR_KEY_MORE : REPAIR_KEY_DONE);
}
