/*
 * A round: begin_round → (begin_key → asked → key_flagged) for each key (key_walk.h) →
 * look_for_orphans → round_over → a pause.
 *
 * The audit is the last resort: it finds what nobody has noticed, so it trusts neither the index
 * nor the volumes, and may be slow. A copy is asked for by HEAD, which costs a volume little; its
 * bytes are read by the volumes' own scrubs. No answer proves nothing, and a volume that is away is
 * passed over.
 */
#include "master/repair/audit.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/context.h"
#include "master/copies/fanout.h"
#include "master/index/index.h"
#include "master/repair/flag.h"
#include "master/repair/key_walk.h"
#include "master/repair/orphans.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 16,  /* keys that are asked for at the same time, when it was demanded */
    PACE_MS = 200,     /* between two keys or listings otherwise: ten million keys take a month */
    FANOUT_MS = 10000, /* for one key's copies */
    FIRST_PASS_MS = 60 * 1000,     /* after the start */
    PASS_INTERVAL_MS = 3600 * 1000 /* between two rounds */
};

/* One key whose copies are asked for. */
struct key_check {
    struct audit *audit;
    struct key key;
    struct record rec;
};

struct audit {
    struct worker *worker;
    struct loop_timer *timer; /* the next round */
    struct key_walk walk;
    struct orphans *orphans; /* while they are looked for */
    bool stopped;
    enum status st; /* of the index' reading in this round */
    /* Who demands a round never sees both `demanded` and `running` false before its end. */
    _Atomic bool demanded, running, forced; /* forced: the round that runs was demanded */
    _Atomic uint64_t keys, suspects, files, orphan_count; /* in this round, or the last */
    _Atomic uint64_t rounds, finished_ms; /* wall clock of the last end, 0: none yet */
};

/* --- one key --- */

static void key_check_free(struct key_check *check)
{
    record_free(&check->rec);
    free(check);
}

static void key_flagged(void *arg, enum status st UNUSED)
{
    struct audit *audit = arg; /* what could not be written is met again in the next round */
    key_walk_done(&audit->walk);
}

/* A copy that is not there, or not what the index says. No answer proves nothing. */
static bool is_bad(const struct record *rec, const struct fanout_answer *response)
{
    if (response->st || (response->http != 200 && response->http != 404))
        return false;
    return response->http == 404 ||
           (rec->md5[0] && response->md5[0] && strcmp(rec->md5, response->md5) != 0);
}

static void replicas_checked(void *arg, const struct fanout_answer *responses, size_t count)
{
    struct key_check *check = arg;
    struct audit *audit = check->audit;
    bool bad = false;
    for (size_t i = 0; i < count; i++)
        bad = bad || is_bad(&check->rec, &responses[i]);
    atomic_fetch_add(&audit->keys, 1);
    atomic_fetch_add(&audit->suspects, bad);
    bool flagging = bad && flag_start(audit->worker, &check->key, FLAG_SUSPECT, key_flagged, audit);
    key_check_free(check);
    if (!flagging)
        key_walk_done(&audit->walk);
}

/* Only copies that can be asked for with a meaning. */
static bool begin_key(void *arg, const struct key *key, unsigned reason UNUSED)
{
    struct audit *audit = arg;
    struct master *master = audit->worker->master;
    struct fanout_item items[RECORD_COPIES_MAX];
    size_t count = 0;
    struct key_check *check = calloc(1, sizeof *check);
    if (!check)
        return false;
    check->audit = audit;
    check->key = *key;
    enum status st = index_get(master->index, key, &check->rec);
    const struct record *rec = &check->rec;
    for (size_t i = 0; !st && i < rec->place_count; i++) {
        enum volume_state state = volumes_state(master->volumes, rec->places[i]);
        if (state != VOLUME_UNKNOWN && volume_readable(state))
            items[count++] = (struct fanout_item){
                .place = rec->places[i], .generation = rec->generation, .naming = rec->naming};
    }
    if (!st)
        st = fanout_start(audit->worker, "audit", "HEAD", key, items, count, FANOUT_MS,
                          replicas_checked, check);
    if (st)
        key_check_free(check);
    return st == ST_OK;
}

/* --- the round --- */

static void end_pass(struct audit *audit, bool complete)
{
    atomic_store(&audit->running, false);
    atomic_store(&audit->forced, false);
    atomic_store(&audit->finished_ms, loop_wall_ms());
    atomic_fetch_add(&audit->rounds, complete);
    log_event(LOG_INFO, "audit",
              "event=finished keys=%" PRIu64 " suspects=%" PRIu64 " files=%" PRIu64
              " orphans=%" PRIu64,
              atomic_load(&audit->keys), atomic_load(&audit->suspects), atomic_load(&audit->files),
              atomic_load(&audit->orphan_count));
    if (!audit->stopped)
        loop_timer_set(audit->timer, atomic_load(&audit->demanded) ? 0 : PASS_INTERVAL_MS);
}

static void orphans_ended(void *arg, const struct orphans_counts *counts)
{
    struct audit *audit = arg;
    atomic_store(&audit->files, counts->files);
    atomic_store(&audit->orphan_count, counts->orphans);
    audit->orphans = NULL; /* it is gone after this */
    end_pass(audit, counts->whole && !audit->stopped && !audit->st);
}

/* Also where not all of the index could be read: the files are another question. */
static void start_orphan_scan(void *arg, enum status st)
{
    struct audit *audit = arg;
    audit->st = st;
    if (!audit->stopped)
        audit->orphans = orphans_start(audit->worker, &audit->walk.pause_ms, orphans_ended, audit);
    if (!audit->orphans)
        end_pass(audit, false);
}

/* Fast or slowly, from here on. */
static void set_pace(struct audit *audit, bool demanded)
{
    audit->walk.at_once = demanded ? CONCURRENCY : 1;
    audit->walk.pause_ms = demanded ? 0 : PACE_MS;
}

static void begin_pass(void *arg)
{
    struct audit *audit = arg;
    /* Only the leader audits, because only its index is known to be up to date. */
    if (!master_may_write(audit->worker->master)) {
        loop_timer_set(audit->timer, PASS_INTERVAL_MS);
        return;
    }
    atomic_store(&audit->running, true);
    bool demanded = atomic_exchange(&audit->demanded, false);
    atomic_store(&audit->forced, demanded);
    atomic_store(&audit->keys, 0);
    atomic_store(&audit->suspects, 0);
    atomic_store(&audit->files, 0);
    atomic_store(&audit->orphan_count, 0);
    set_pace(audit, demanded);
    key_walk_start(&audit->walk);
}

void audit_demand(struct audit *audit)
{
    atomic_store(&audit->demanded, true);
}

/* One that is under way hurries up, then the demanded one begins. */
void audit_poke(struct audit *audit)
{
    if (!atomic_load(&audit->demanded) || audit->stopped)
        return;
    set_pace(audit, true);
    if (atomic_load(&audit->running))
        key_walk_hurry(&audit->walk);
    else
        loop_timer_set(audit->timer, 0);
}

struct audit *audit_new(struct worker *worker)
{
    struct audit *audit = calloc(1, sizeof *audit);
    if (!audit)
        return NULL;
    audit->worker = worker;
    audit->walk = (struct key_walk){.worker = worker,
                                    .prefix = "/",
                                    .begin = begin_key,
                                    .ended = start_orphan_scan,
                                    .arg = audit};
    audit->timer = loop_timer_new(worker->loop, begin_pass, audit);
    if (!key_walk_init(&audit->walk) || !audit->timer) {
        audit_free(audit);
        return NULL;
    }
    loop_timer_set(audit->timer, FIRST_PASS_MS);
    return audit;
}

void audit_stop(struct audit *audit)
{
    audit->stopped = true;
    loop_timer_clear(audit->timer);
    key_walk_stop(&audit->walk);
    if (audit->orphans)
        orphans_stop(audit->orphans);
}

bool audit_idle(const struct audit *audit)
{
    return !audit->walk.running && !audit->orphans;
}

void audit_free(struct audit *audit)
{
    if (!audit)
        return;
    loop_timer_free(audit->timer);
    key_walk_free(&audit->walk);
    free(audit);
}

void audit_json(struct audit *audit, struct buf *out)
{
    bool running = atomic_load(&audit->demanded) || atomic_load(&audit->running);
    buf_addf(out,
             "\"audit\":{\"running\":%s,\"forced\":%s,\"keys\":%" PRIu64 ",\"suspects\":%" PRIu64
             ",\"files\":%" PRIu64 ",\"orphans\":%" PRIu64 ",\"rounds\":%" PRIu64
             ",\"finished\":%" PRIu64 "},\n",
             running ? "true" : "false", atomic_load(&audit->forced) ? "true" : "false",
             atomic_load(&audit->keys), atomic_load(&audit->suspects), atomic_load(&audit->files),
             atomic_load(&audit->orphan_count), atomic_load(&audit->rounds),
             atomic_load(&audit->finished_ms));
}
