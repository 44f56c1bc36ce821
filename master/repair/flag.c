/*
 * Flags a key for repair. See flag.h.
 *
 * A flag is part of the key's record, so setting one requires the key's lock. flag_try() locks the
 * key and commits the change, and flag_finish() unlocks the key and notifies the caller. Reports of
 * a missing replica tend to arrive in bursts, so a key that already has the flag costs only a read
 * and no commit.
 */
#include "master/repair/flag.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/record.h"
#include "master/repair/census/census.h"
#include "master/repair/janitor.h"
#include "master/repair/locked_record.h"
#include "master/shards/map/shards.h"

enum { TRIES = 40, PAUSE_MS = 50 }; /* A locked key is retried for two seconds in total. */

/* One flag operation. It runs on the worker's event loop, and is freed by flag_finish(). */
struct flag {
    struct locked_record entry;
    enum flag_reason reason;
    bool is_file; /* If true, `generation` and `naming` select one of the key's versions. */
    enum naming naming;
    bool is_report; /* If true, the next three members apply instead of `reason`. */
    uint64_t generation;
    char fingerprint[MD5_HEX + 1];
    struct bad_replicas bad;
    struct loop_message message;
    void (*flagged)(void *arg, enum status st);
    void *arg;
};

static void flag_try(void *arg);
static void flag_committed(void *arg, enum status st);
static void flag_finish(struct flag *flag, enum status st);

static void flag_submit(const struct flag *initial)
{
    struct flag *flag = xmalloc(sizeof *flag);
    *flag = *initial;
    flag->message = (struct loop_message){.fn = flag_try, .arg = flag};
    loop_post(flag->entry.worker->loop, &flag->message);
}

void flag_start(struct worker *worker, const struct key *key, enum flag_reason reason,
                void (*flagged)(void *arg, enum status st), void *arg)
{
    flag_submit(&(struct flag){.entry = {.worker = worker, .key = *key},
                               .reason = reason,
                               .flagged = flagged,
                               .arg = arg});
}

void flag_file(struct worker *worker, const struct key *key, uint64_t generation,
               enum naming naming, void (*flagged)(void *arg, enum status st), void *arg)
{
    flag_submit(&(struct flag){.entry = {.worker = worker, .key = *key},
                               .reason = FLAG_SUSPECT,
                               .is_file = true,
                               .naming = naming,
                               .generation = generation,
                               .flagged = flagged,
                               .arg = arg});
}

void flag_bad_replicas(struct worker *worker, const struct key *key, uint64_t generation,
                       const char *fingerprint, const struct bad_replicas *bad,
                       void (*flagged)(void *arg, enum status st), void *arg)
{
    struct flag initial = {.entry = {.worker = worker, .key = *key},
                           .is_report = true,
                           .generation = generation,
                           .bad = *bad,
                           .flagged = flagged,
                           .arg = arg};
    (void)snprintf(initial.fingerprint, sizeof initial.fingerprint, "%s", fingerprint);
    flag_submit(&initial);
}

/* Replaces the record's bad replicas with the reported ones, and returns true if that changes the
 * record. A report is ignored if the key's generation or `fingerprint` is no longer the one that it
 * refers to. */
static bool set_bad_replicas(struct flag *flag, const char *fingerprint)
{
    struct record *rec = &flag->entry.rec;
    struct bad_replicas before = rec->bad;
    if (!rec->location_count || rec->generation != flag->generation ||
        strcmp(fingerprint, flag->fingerprint) != 0)
        return false;

    uint64_t locations = UINT64_MAX >> (RECORD_REPLICAS_MAX - rec->location_count);
    rec->bad = (struct bad_replicas){flag->bad.missing & locations, flag->bad.corrupt & locations};
    return !bad_replicas_equal(before, rec->bad);
}

/* Sets the flag in the record. Returns false if the key has no object or already has the flag. */
static bool set_flag(struct flag *flag)
{
    struct record *rec = &flag->entry.rec;
    bool *bit = flag->reason == FLAG_UNDER_REPLICATED ? &rec->under_replicated : &rec->suspect;
    if ((rec->state != KEY_LIVE && rec->state != KEY_UNLINKED) || *bit)
        return false;

    *bit = true;
    if (!rec->since)
        rec->since = loop_wall_ms();
    return true;
}

/* Tries to lock the key and update its record. If the key is locked, retries only if the caller is
 * waiting for the result. Other callers are readers, and the next reader will report the same
 * problem. */
static void flag_try(void *arg)
{
    struct flag *flag = arg;
    struct locked_record *entry = &flag->entry;
    enum status st = flag->is_file
                         ? locked_record_open_version(entry, flag->generation, flag->naming)
                         : locked_record_open(entry);
    if (!entry->locked && shards_other(entry->worker->master->shards, &entry->key)) {
        st = ST_WRONG_SHARD;
    } else if (!entry->locked && flag->flagged) {
        if (locked_record_retry(entry, &flag->message, TRIES, PAUSE_MS))
            return;
    }

    /* Let a repair that waits for a change be tried again. Even a key that is suspect already may
     * now have another bad file, which the record does not show. */
    if (!st && !flag->is_report && flag->reason == FLAG_SUSPECT)
        janitor_retry(entry->worker->master->janitor, &entry->key);

    char fingerprint[MD5_HEX + 1] = "";
    if (!st && flag->is_report)
        st = record_fingerprint(&flag->entry.rec, fingerprint);

    bool has_changed = false;
    if (!st && flag->is_report)
        has_changed = set_bad_replicas(flag, fingerprint);
    else if (!st)
        has_changed = set_flag(flag);

    if (has_changed)
        locked_record_commit(entry, false, flag_committed, flag);
    else
        flag_finish(flag, st);
}

/* FLAG_UNDER_REPLICATED does not wake the janitor. That flag comes only from the sweep (sweep.h),
 * which wakes the janitor once, when it ends. */
static void flag_committed(void *arg, enum status st)
{
    struct flag *flag = arg;
    if (!st && !flag->is_report && flag->reason == FLAG_SUSPECT)
        janitor_wake(flag->entry.worker->master->janitor);
    flag_finish(flag, st); /* The index has already logged any error. */
}

/* Ends the operation. Unlocks the key first, so that the callback can start work on it. */
static void flag_finish(struct flag *flag, enum status st)
{
    locked_record_close(&flag->entry);

    if (flag->is_report && !st)
        census_invalidate(flag->entry.worker->master->census);
    if (flag->flagged)
        flag->flagged(flag->arg, st);
    free(flag);
}
