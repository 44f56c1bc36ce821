/*
 * The path: flag_start → flag_turned (locked, read; or once more after a pause) → flag_committed →
 * flag_finish.
 *
 * The flag is in the record's work, so it needs the key's lock like any change of a record. Readers
 * and volumes that miss a copy come in bursts; a key that has its flag already costs a read and no
 * commit. The lock is quiet: a client's write waits for it instead of being refused.
 */
#include "master/repair/flag.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/keylock.h"
#include "master/repair/census.h"
#include "master/repair/janitor.h"
#include "master/shards/map/shards.h"

enum { TRIES = 40, PAUSE_MS = 50 }; /* two seconds in all */

/* Owns itself, from flag_start() to flag_finish(), on the worker's loop. */
struct flag {
    struct worker *worker;
    struct key key;
    enum flag_reason reason;
    bool reports; /* The next three fields apply instead of `reason`. */
    uint64_t generation;
    char fingerprint[MD5_HEX + 1];
    struct bad_replicas bad;
    bool locked;
    unsigned tries;           /* that found the key locked */
    struct loop_timer *pause; /* between two; NULL: none was needed */
    struct record rec;
    struct index_change change;
    struct loop_message message;
    void (*flagged)(void *arg, enum status st);
    void *arg;
};

static void flag_turned(void *arg);
static void flag_committed(void *arg, enum status st);
static void flag_finish(struct flag *flag, enum status st);

static bool start(const struct flag *wanted)
{
    struct flag *flag = malloc(sizeof *flag);
    if (!flag)
        return false;
    *flag = *wanted;
    flag->message = (struct loop_message){.fn = flag_turned, .arg = flag};
    loop_post(flag->worker->loop, &flag->message);
    return true;
}

bool flag_start(struct worker *worker, const struct key *key, enum flag_reason reason,
                void (*flagged)(void *arg, enum status st), void *arg)
{
    return start(&(struct flag){
        .worker = worker, .key = *key, .reason = reason, .flagged = flagged, .arg = arg});
}

bool flag_bad_replicas(struct worker *worker, const struct key *key, uint64_t generation,
                       const char *fingerprint, const struct bad_replicas *bad,
                       void (*flagged)(void *arg, enum status st), void *arg)
{
    struct flag wanted = {.worker = worker,
                          .key = *key,
                          .reports = true,
                          .generation = generation,
                          .bad = *bad,
                          .flagged = flagged,
                          .arg = arg};
    (void)snprintf(wanted.fingerprint, sizeof wanted.fingerprint, "%s", fingerprint);
    return start(&wanted);
}

static bool set_bad_replicas(struct flag *flag, const char *fingerprint)
{
    struct record *rec = &flag->rec;
    struct bad_replicas before = rec->bad;
    if (!rec->place_count || rec->generation != flag->generation ||
        strcmp(fingerprint, flag->fingerprint) != 0)
        return false;
    uint64_t places = UINT64_MAX >> (RECORD_COPIES_MAX - rec->place_count);
    rec->bad = (struct bad_replicas){flag->bad.missing & places, flag->bad.corrupt & places};
    return !bad_replicas_equal(before, rec->bad);
}

/* True where the record has changed. */
static bool set_flag(struct flag *flag)
{
    struct record *rec = &flag->rec;
    bool *bit = flag->reason == FLAG_FEW ? &rec->few_copies : &rec->suspect;
    if ((rec->state != KEY_LIVE && rec->state != KEY_UNLINKED) || *bit)
        return false;
    *bit = true;
    if (!rec->since)
        rec->since = loop_wall_ms();
    return true;
}

/* True where flag_turned() follows later. Where nobody waits for the end it is not worth it: the
 * reader who missed the copy is not the last. */
static bool try_again(struct flag *flag)
{
    if (!flag->flagged || ++flag->tries > TRIES)
        return false;
    if (!flag->pause)
        flag->pause = loop_timer_new(flag->worker->loop, flag_turned, flag);
    if (flag->pause)
        loop_timer_set(flag->pause, PAUSE_MS);
    return flag->pause != NULL;
}

/* From a message and not at once, so `flagged` never runs inside of flag_start(). */
static void flag_turned(void *arg)
{
    struct flag *flag = arg;
    struct master *master = flag->worker->master;
    flag->locked = keylock_try_quietly(master->locks, &flag->key);
    bool gone = !flag->locked && shards_other(master->shards, &flag->key);
    if (!flag->locked && !gone && try_again(flag))
        return;
    enum status st = gone ? ST_WRONG_SHARD : ST_BUSY;
    if (flag->locked)
        st = index_get_all(master->index, &flag->key, &flag->rec);
    char fingerprint[MD5_HEX + 1] = "";
    if (!st && flag->reports)
        st = record_fingerprint(&flag->rec, fingerprint);
    if (st || !(flag->reports ? set_bad_replicas(flag, fingerprint) : set_flag(flag))) {
        flag_finish(flag, st);
        return;
    }
    index_change_begin(&flag->change, flag->worker->loop, flag_committed, flag);
    index_change_record(&flag->change, &flag->key, &flag->rec);
    index_commit(master->index, &flag->change);
}

/* FLAG_FEW wakes nobody: the sweep does so at its end, for all of its keys together. */
static void flag_committed(void *arg, enum status st)
{
    struct flag *flag = arg;
    if (!st && !flag->reports && flag->reason == FLAG_SUSPECT)
        janitor_wake(flag->worker->master->janitor);
    flag_finish(flag, st); /* a failed write was logged */
}

/* The one end: unlocks first, so that `flagged` may have the key worked on. */
static void flag_finish(struct flag *flag, enum status st)
{
    if (flag->locked)
        keylock_release(flag->worker->master->locks, &flag->key);
    if (flag->reports && !st)
        census_outdate(flag->worker->master->census);
    if (flag->flagged)
        flag->flagged(flag->arg, st);
    index_change_free(&flag->change);
    record_free(&flag->rec);
    loop_timer_free(flag->pause);
    free(flag);
}
