/*
 * Advances the trusted time (index/clock.h), and saves it in the index. It is saved after every
 * tick in which the index or the clock's state has changed, and otherwise once an hour. The write
 * is not synced, because the next synced change makes it durable too.
 */
#include "master/repair/clock_job.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/format/index_keys.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/index.h"
#include "master/index/index_cursor.h"
#include "master/shards/map/shards.h"
#include "master/timed_job.h"

enum { IDLE_SAVE_MS = 3600 * 1000 };

struct clock_job {
    struct timed_job timed;
    struct pool_job save;
    enum status result; /* of the last save */
    /* These are the clock's state and the index's sequence number at the last save, and the time at
     * which the next save is due even if neither has changed. */
    enum clock_state state;
    uint64_t sequence, due_ms;
};

enum status clock_load(struct master *master)
{
    struct clock_reading saved = {};
    struct index_cursor cursor;
    index_cursor_begin(&cursor, master->index, INDEX_CLOCK, strlen(INDEX_CLOCK), NULL);
    if (index_cursor_next(&cursor)) {
        char *rest;
        saved.trusted_ms = strtoull(cursor.value, &rest, 10);
        saved.system_ms = strtoull(rest, NULL, 10);
    }

    clock_start(master, saved);
    return index_cursor_end(&cursor);
}

enum status clock_save(struct master *master, bool sync)
{
    char text[48];
    struct clock_reading now = clock_read(master);
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, now.trusted_ms, now.system_ms);
    if (!index_has_spare(master->index, 0))
        return ST_NO_SPACE;
    return index_save_local(master->index, INDEX_CLOCK, "", text, sync);
}

static bool is_accounts(const struct index_cursor *cursor)
{
    static const char key[] = KEY_SETTINGS ACCOUNTS_BUCKET;
    return cursor->key_len == strlen(key) && memcmp(cursor->key, key, cursor->key_len) == 0;
}

/* Returns true if the store certainly has no objects. That is never so with a cluster or shards,
 * because this index may then be empty although the store is not. The stored accounts do not count,
 * because `larder server` writes them at its first start. */
static bool is_empty(const struct master *master)
{
    struct index_cursor cursor;
    if (master->cluster || shards_active(master->shards))
        return false;

    index_cursor_begin(&cursor, master->index, "/", 1, NULL);
    bool has_key = index_cursor_next(&cursor);
    if (has_key && is_accounts(&cursor))
        has_key = index_cursor_next(&cursor);

    enum status st = index_cursor_end(&cursor);
    return !st && !has_key;
}

/* Saves the trusted time, on the thread pool. If the system clock disagrees with it and the store
 * is empty, the system clock is accepted first. An empty store has nothing to protect, and its
 * first start may well have had a wrong clock. */
static void save(void *arg)
{
    struct clock_job *job = arg;
    struct master *master = job->timed.worker->master;
    if ((job->state == CLOCK_AHEAD || job->state == CLOCK_BEHIND) && is_empty(master))
        (void)clock_confirm(master);
    job->result = clock_save(master, false);
}

/* After a failure, makes the next tick save again. The index logs a failed write itself. */
static void saved(void *arg)
{
    struct clock_job *job = arg;
    job->timed.running = false;
    if (job->result)
        job->due_ms = 0;
}

static void log_state(const struct master *master, enum clock_state state)
{
    struct clock_reading now = clock_read(master);
    if (state == CLOCK_AGREES)
        log_event(LOG_INFO, "clock", "event=clock-trusted");
    else
        log_event(LOG_WARN, "clock",
                  "event=clock-distrusted system=%" PRIu64 " trusted=%" PRIu64
                  " advice=\"expiry may be delayed; see 'larder status'\"",
                  now.system_ms, now.trusted_ms);
}

static void tick(void *arg)
{
    struct clock_job *job = arg;
    struct master *master = job->timed.worker->master;
    loop_timer_set(job->timed.timer, idle_delay_ms(CLOCK_TICK_MS));
    clock_tick(master);

    enum clock_state state = clock_state(master);
    uint64_t sequence = index_sequence(master->index);
    bool has_changed = state != job->state || sequence != job->sequence;
    if (job->timed.running || (!has_changed && loop_now_ms() < job->due_ms))
        return;

    if (state != job->state)
        log_state(master, state);
    job->state = state;
    job->sequence = sequence;

    job->save =
        (struct pool_job){.run = save, .done = saved, .arg = job, .loop = job->timed.worker->loop};
    job->timed.running = pool_submit(master->pool, &job->save);
    job->due_ms = job->timed.running ? loop_now_ms() + IDLE_SAVE_MS : 0;
}

struct clock_job *clock_job_new(struct worker *worker)
{
    return timed_job_new(sizeof(struct clock_job), worker, tick, 0);
}
