/* Refills the outdated copies of bucket settings, one bucket at a time and in the order of
 * names. */
#include "master/objects/settings_refill.h"

#include <stdio.h>
#include <string.h>

#include "common/base/beat.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/format/index_keys.h"
#include "master/buckets/table.h"
#include "master/context.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/shards/settings_copies.h"
#include "master/timed_job.h"

enum { TICK_MS = 100, IDLE_MS = 250, LOG_MS = 10000 };

struct settings_refill {
    struct timed_job timed;
    char bucket[KEY_BUCKET_MAX + 1]; /* The bucket that is being refilled, or was last. */
    struct stored object;
    struct http_source *reader;
    struct buf json;
    uint64_t log_ms; /* No failure is logged before this time. */
};

static void refilled(void *arg, enum status st)
{
    struct settings_refill *refill = arg;
    if (!st) {
        log_event(LOG_INFO, "buckets", "event=settings-read bucket=\"%s\"", refill->bucket);
    } else if (loop_now_ms() >= refill->log_ms) {
        refill->log_ms = loop_now_ms() + LOG_MS;
        log_event(LOG_ERROR, "buckets",
                  "event=settings-unavailable bucket=\"%s\" error=\"%s\" advice=\"requests for "
                  "this bucket are refused until its settings can be read from a volume; see "
                  "larder-recovery(7)\"",
                  refill->bucket, status_text(st));
    }

    refill->timed.running = false;
    if (!refill->timed.stopped)
        loop_timer_set(refill->timed.timer, st ? TICK_MS : 0);
}

/* Stores the settings that were read as the index's copy. If the volumes have lost the newest
 * object, the index's copy is newer than the one that was read, and then keeps its content. */
static enum status adopt(struct settings_refill *refill)
{
    const struct bucket_settings *known =
        buckets_find(refill->timed.worker->master->buckets, refill->bucket, strlen(refill->bucket));
    SCOPED_BUF copy = {}, line = {};
    const char *json = buf_text(&refill->json);
    uint64_t generation, number = settings_number(json, refill->json.len);
    if (!number)
        return ST_CORRUPT;

    if (known && known->number > number)
        json = settings_in_copy(known->copy, &generation);
    buf_addf(&copy, "%" PRIu64 " %s", refill->object.rec.generation, json);
    settings_add_line(&line, refill->bucket, buf_text(&copy));
    settings_adopt(refill->timed.worker, line.data, refilled, refill);
    return ST_OK;
}

static void ended(void *arg, enum status st)
{
    struct settings_refill *refill = arg;
    reader_free(refill->reader);
    refill->reader = NULL;

    if (!st)
        st = adopt(refill);
    if (st)
        refilled(refill, st);
}

static void found(void *arg, enum status st)
{
    struct settings_refill *refill = arg;
    uint64_t size = refill->object.meta.stored_size;
    if (!st && (!size || size > SETTINGS_WITH_RESERVE_MAX))
        st = ST_CORRUPT;
    if (st) {
        refilled(refill, st);
        return;
    }

    refill->reader = reader_collect(refill->timed.worker, "settings", &refill->object,
                                    &refill->json, ended, refill);
}

/* Starts to refill the next outdated bucket after the previous one. At the end of the list, the
 * next tick starts from the beginning. */
static void tick(void *arg)
{
    struct settings_refill *refill = arg;
    const struct master *master = refill->timed.worker->master;
    const struct bucket_settings *next = NULL;
    if (master->buckets->list->outdated && master_may_write(master))
        next = bucket_settings_next(master, refill->bucket);
    while (next && !next->outdated)
        next = bucket_settings_next(master, next->bucket);

    if (!next) {
        refill->bucket[0] = '\0';
        if (master->buckets->list->outdated)
            loop_timer_set(refill->timed.timer, TICK_MS);
        else
            loop_timer_set(refill->timed.timer, beat_delay_ms(idle_now() ? IDLE_TICK_MS : IDLE_MS));
        return;
    }

    struct key *key = &refill->object.key;
    memcpy(refill->bucket, next->bucket, sizeof refill->bucket);
    key->len = (size_t)snprintf(key->bytes, sizeof key->bytes, KEY_SETTINGS "%s", next->bucket);
    refill->timed.running = true;
    stored_find_eager(refill->timed.worker, &refill->object, found, refill);
}

struct settings_refill *settings_refill_new(struct worker *worker)
{
    struct settings_refill *refill = timed_job_new(sizeof *refill, worker, tick, 0);
    /* The volumes have not been checked yet. */
    refill->log_ms = loop_now_ms() + SHARDS_WAIT_MS;
    return refill;
}

void settings_refill_free(void *job)
{
    struct settings_refill *refill = job;
    reader_free(refill->reader);
    stored_free(&refill->object);
    buf_free(&refill->json);
    timed_job_free(refill);
}
