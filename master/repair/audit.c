/*
 * Implements the audit, which compares the index with the volumes. See audit.h.
 *
 * The audit is the last line of defence: it finds problems that nothing else has noticed, and it is
 * allowed to be slow. It checks each replica with a HEAD request, which is cheap. Reading the
 * content is left to the volumes' own scrubs. Offline volumes are skipped.
 *
 * A pass has these steps:
 *
 * 1. begin_pass() starts a walk over all keys (key_walk.h).
 * 2. For each key, begin_key() sends the requests, and replicas_checked() flags the key if a
 *    replica is bad.
 * 3. start_orphan_scan() searches the volumes for orphans, which are files that the index does not
 *    refer to.
 * 4. end_pass() schedules the next pass.
 */
#include "master/repair/audit.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/fanout.h"
#include "master/index/index.h"
#include "master/repair/census.h"
#include "master/repair/flag.h"
#include "master/repair/key_walk.h"
#include "master/repair/orphans.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 16, /* Keys checked at a time in a pass that an operator requested. */
    /* The longest pause after each key or directory in other passes. */
    PACE_MS = 200,
    DAY_MS = 24 * 3600 * 1000,
    FANOUT_MS = 10000,             /* The timeout for checking the replicas of one key. */
    FIRST_PASS_MS = 60 * 1000,     /* The delay before the first pass. */
    PASS_INTERVAL_MS = 3600 * 1000 /* The pause between passes. */
};

/* A key whose replicas are being checked. */
struct key_check {
    struct audit *audit;
    struct key key;
    struct record rec;
};

struct audit {
    struct worker *worker;
    struct loop_timer *timer; /* Starts the next pass. */
    struct key_walk walk;
    struct orphans *orphans; /* The orphan scan that is in progress, or NULL. */
    bool stopped;
    enum status st; /* The result of reading the index in this pass. */
    /* `demanded` is true from audit_request() until the requested pass begins, and `running` is
     * true during any pass. begin_pass() sets `running` before it clears `demanded`, so that the
     * two are never both false between the request and the end of that pass. Other threads rely on
     * this. */
    _Atomic bool demanded, running, forced; /* `forced` is true during a requested pass. */
    _Atomic uint64_t keys, suspects, files, orphan_count; /* Counts for the current or last pass. */
    _Atomic uint64_t skipped; /* The parts of the volumes or the index that it could not read. */
    /* The number of complete passes, and the wall-clock time at which the last pass ended (or
     * 0). */
    _Atomic uint64_t rounds, finished_ms;
};

/* --- one key --- */

static void key_check_free(struct key_check *check)
{
    record_free(&check->rec);
    free(check);
}

static void key_flagged(void *arg, enum status st UNUSED)
{
    struct audit *audit = arg; /* If the flag was not written, the next pass finds the key again. */
    key_walk_done(&audit->walk);
}

/* Returns true if the replica is missing or has the wrong MD5. An error or a timeout proves
 * nothing, so it does not count. */
static bool is_bad(const struct record *rec, const struct fanout_response *response)
{
    if (response->st || (response->http != 200 && response->http != 404))
        return false;
    return response->http == 404 ||
           (rec->md5[0] && response->md5[0] && strcmp(rec->md5, response->md5) != 0);
}

static void replicas_checked(void *arg, const struct fanout_response *responses, size_t count)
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

/* Sends a HEAD request for each of the key's replicas that is on a readable volume. */
static bool begin_key(void *arg, const struct key *key, unsigned reason UNUSED)
{
    struct audit *audit = arg;
    struct master *master = audit->worker->master;
    struct fanout_item items[RECORD_REPLICAS_MAX];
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

/* --- the pass --- */

/* Schedules a background pass, unless --audit-days 0 has turned them off. */
static void schedule_pass(struct audit *audit, uint64_t delay_ms)
{
    if (audit->worker->master->config->audit_days)
        loop_timer_set(audit->timer, delay_ms);
}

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
    if (audit->stopped)
        return;
    if (atomic_load(&audit->demanded))
        loop_timer_set(audit->timer, 0);
    else
        schedule_pass(audit, PASS_INTERVAL_MS);
}

static void orphans_ended(void *arg, const struct orphans_counts *counts)
{
    struct audit *audit = arg;
    atomic_store(&audit->files, counts->files);
    atomic_store(&audit->orphan_count, counts->orphans);
    atomic_fetch_add(&audit->skipped, counts->skipped);
    audit->orphans = NULL; /* The scan frees itself when this callback returns. */
    end_pass(audit, counts->complete && !audit->stopped && !audit->st);
}

/* Starts the second phase. The orphan scan does not depend on the walk, so it runs even if part of
 * the index could not be read. */
static void start_orphan_scan(void *arg, enum status st)
{
    struct audit *audit = arg;
    audit->st = st;
    if (!audit->stopped)
        audit->orphans = orphans_start(audit->worker, &audit->walk.pause_ms, orphans_ended, audit);
    atomic_store(&audit->skipped, st || !audit->orphans);
    if (!audit->orphans)
        end_pass(audit, false);
}

/* Returns the pause with which the pauses of a pass add up to at most --audit-days. There is one
 * after each key, and one after each directory, of which a key needs at most one per replica. */
static uint64_t background_pause_ms(const struct master *master)
{
    struct census_report census;
    census_get_report(master->census, &census);
    uint64_t keys = census.keys + census.count.unlinked + census.internal.keys;
    uint64_t pauses = (keys + 1) * (1 + master->config->replicas);
    uint64_t pause_ms = (uint64_t)master->config->audit_days * DAY_MS / pauses;
    return pause_ms < PACE_MS ? pause_ms : PACE_MS;
}

/* Switches between full speed and the slow background pace. */
static void set_pace(struct audit *audit, bool demanded)
{
    audit->walk.concurrency = demanded ? CONCURRENCY : 1;
    audit->walk.pause_ms = demanded ? 0 : background_pause_ms(audit->worker->master);
}

static void begin_pass(void *arg)
{
    struct audit *audit = arg;
    /* Only the leader audits, because only its index is known to be up to date. */
    if (!master_may_write(audit->worker->master)) {
        schedule_pass(audit, PASS_INTERVAL_MS);
        return;
    }
    atomic_store(&audit->running, true);
    bool demanded = atomic_exchange(&audit->demanded, false);
    atomic_store(&audit->forced, demanded);
    atomic_store(&audit->keys, 0);
    atomic_store(&audit->suspects, 0);
    atomic_store(&audit->files, 0);
    atomic_store(&audit->orphan_count, 0);
    atomic_store(&audit->skipped, 0);
    set_pace(audit, demanded);
    key_walk_start(&audit->walk);
}

void audit_request(struct audit *audit)
{
    atomic_store(&audit->demanded, true);
}

/* If a pass is in progress, it finishes at full speed, and then the requested pass begins. */
void audit_tick(struct audit *audit)
{
    if (audit->stopped)
        return;
    if (!atomic_load(&audit->demanded)) {
        /* The census of a large store is still counting when the first pass begins. */
        if (atomic_load(&audit->running) && !atomic_load(&audit->forced))
            set_pace(audit, false);
        return;
    }
    set_pace(audit, true);
    if (atomic_load(&audit->running))
        key_walk_advance(&audit->walk);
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
    schedule_pass(audit, FIRST_PASS_MS);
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
    json_open_object(out, "audit");
    json_put_bool(out, "running", running);
    json_put_bool(out, "forced", atomic_load(&audit->forced));
    json_put_uint(out, "keys", atomic_load(&audit->keys));
    json_put_uint(out, "suspects", atomic_load(&audit->suspects));
    json_put_uint(out, "files", atomic_load(&audit->files));
    json_put_uint(out, "orphans", atomic_load(&audit->orphan_count));
    json_put_uint(out, "rounds", atomic_load(&audit->rounds));
    json_put_uint(out, "finished", atomic_load(&audit->finished_ms));
    json_put_uint(out, "skipped", atomic_load(&audit->skipped));
    json_close_object(out);
    json_break(out);
}
