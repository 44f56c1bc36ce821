/*
 * Handles POST /admin/acknowledge-loss?key=K, which sets `loss_acknowledged` in the record of a
 * lost object (record.h). K may be a version key. The object counts as lost only if a repair fails
 * for lack of a source, so the request attempts a repair:
 *
 * 1. try_lock() locks the key, and starts a purge. If the object needs a surplus file on the
 *    garbage list, the purge returns that file to the record.
 * 2. purged() starts the repair.
 * 3. repair_ended() decides whether the object is lost. In either case, it commits the repair's
 *    changes to the record.
 * 4. finish() responds with 204, or with 409 and the reason for a refusal.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/record.h"
#include "common/http/server/http_server.h"
#include "master/admin/admin.h"
#include "master/http/request_log.h"
#include "master/repair/census/census.h"
#include "master/repair/janitor.h"
#include "master/repair/locked_record.h"
#include "master/replicas/evidence.h"
#include "master/replicas/place_replicas.h"
#include "master/replicas/purge.h"
#include "master/shards/route.h"
#include "master/volumes/volumes.h"

/* The request makes many attempts to lock the key, because the janitor often locks a lost key. */
enum { TRIES = 200, PAUSE_MS = 50 };

struct loss {
    struct locked_record entry;
    struct http_request *req;
    struct loop_message retry;
    char refusal[2 * VOLUME_NAME_MAX + 256]; /* Empty if the loss is acknowledged. */
};

static void log_loss(const struct loss *loss)
{
    SCOPED_BUF key = {};
    key_encode(&key, loss->entry.key.bytes, loss->entry.key.len);
    log_event(LOG_WARN, "losses", "request=%s event=loss-acknowledged key=\"%s\"",
              http_request_id(loss->req), buf_text(&key));
    request_log_note_change(loss->req, "loss-acknowledged", buf_text(&key));
}

static void finish(void *arg, enum status st)
{
    struct loss *loss = arg;
    struct master *master = loss->entry.worker->master;
    if (!st) {
        census_invalidate(master->census);
        janitor_wake(master->janitor);
    }
    if (!st && !*loss->refusal)
        log_loss(loss);

    if (!st && *loss->refusal)
        http_reply_status(loss->req, ST_CONFLICT, loss->refusal);
    else
        http_reply_outcome(loss->req, st);

    locked_record_close(&loss->entry);
    free(loss);
}

static bool is_offline(struct volumes *volumes, const char *location)
{
    return !volumes_is_removed(volumes, location) &&
           !volume_readable(volumes_state(volumes, location));
}

/* Returns a location that is offline and may have a file of the object, or NULL. */
static const char *find_offline(struct volumes *volumes, const struct record *rec)
{
    for (size_t i = 0; i < rec->location_count; i++)
        if (is_offline(volumes, rec->locations[i]))
            return rec->locations[i];
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *file = &rec->garbage.list[i];
        if (file->generation == rec->generation && is_offline(volumes, file->location))
            return file->location;
    }
    return NULL;
}

/* Returns true if the purge has skipped a surplus file, which may be intact. */
static bool has_unchecked_surplus(struct volumes *volumes, const struct record *rec)
{
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *file = &rec->garbage.list[i];
        if (file->generation != rec->generation)
            continue;

        bool is_purgeable = garbage_is_due(file, loop_wall_ms()) &&
                            volumes_settled(volumes, file->location) &&
                            volume_erasable(volumes_state(volumes, file->location));
        if (!is_purgeable)
            return true;
    }
    return false;
}

static uint64_t files_on_removed(struct volumes *volumes, const struct record *rec)
{
    uint64_t files = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (volumes_is_removed(volumes, rec->locations[i]))
            files |= file_bit(i);
    return files;
}

/*
 * Acknowledges the loss only if the repair found no source, the record has too few intact files,
 * and no file can still appear from an offline volume or the garbage list. Otherwise, it sets
 * `refusal`.
 */
static void repair_ended(void *arg, enum status st, size_t, uint64_t)
{
    struct loss *loss = arg;
    struct record *rec = &loss->entry.rec;
    struct volumes *volumes = loss->entry.worker->master->volumes;
    uint64_t removed = files_on_removed(volumes, rec);
    const char *offline = find_offline(volumes, rec);
    bool has_no_source = st == ST_NOT_FOUND || st == ST_CORRUPT;
    bool is_lost =
        !form_is_readable(rec->labels, rec->location_count, ~(record_bad_bits(rec) | removed));

    if (!st && !is_lost) {
        (void)snprintf(loss->refusal, sizeof loss->refusal, "the object can be read");
    } else if (offline) {
        (void)snprintf(loss->refusal, sizeof loss->refusal,
                       "%s is offline, and may have the object. Bring it back, or give it up with "
                       "'larder remove-volume --lost'",
                       offline);
    } else if (!has_no_source || !is_lost || has_unchecked_surplus(volumes, rec)) {
        (void)snprintf(loss->refusal, sizeof loss->refusal,
                       "files remain from which the object may be repaired. Fix the other problems "
                       "in 'larder status', run 'larder scrub --wait', and try again");
    } else {
        /* Mark the files on removed volumes as missing, so that the record alone shows the loss. A
         * repair clears these bits if a volume returns. */
        rec->bad.missing |= removed & ~rec->bad.corrupt;
        rec->loss_acknowledged = rec->suspect = true;
    }

    rec->suspect |= record_bad_bits(rec) != 0;
    if (rec->suspect && !rec->since)
        rec->since = loop_wall_ms();
    locked_record_commit(&loss->entry, false, finish, loss);
}

static void purged(void *arg)
{
    struct loss *loss = arg;
    struct locked_record *entry = &loss->entry;
    enum status st = place_replicas_start(entry->worker, http_request_id(loss->req), &entry->key,
                                          &entry->rec, repair_ended, loss);
    if (st)
        finish(loss, st);
}

static void try_lock(void *arg)
{
    struct loss *loss = arg;
    struct locked_record *entry = &loss->entry;
    enum status st = locked_record_open(entry);
    if (!entry->locked && locked_record_retry(entry, &loss->retry, TRIES, PAUSE_MS))
        return;

    /* Refuse a record that may be outdated, because the purge deletes files based on it. */
    if (!st && entry->rec.term == INDEX_NO_TERM)
        st = ST_NOT_LEADER;
    if (!st && !entry->rec.location_count)
        st = ST_NOT_FOUND;

    if (!st)
        st = purge_start(entry->worker, http_request_id(loss->req), &entry->key, &entry->rec, true,
                         purged, loss);
    if (st)
        finish(loss, st);
}

static void acknowledge(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct loss *loss = xmalloc(sizeof *loss);
    *loss = (struct loss){.entry = {.worker = worker, .key = *key},
                          .req = req,
                          .retry = {.fn = try_lock, .arg = loss}};
    try_lock(loss);
}

void losses_acknowledge(struct worker *worker, struct http_request *req)
{
    struct key key;
    if (!findings_accept_key(worker, req, &key))
        return;
    if (key_is_settings(&key) || key_is_sidecar(&key))
        http_reply_status(req, ST_CONFLICT,
                          "it holds settings, or a version's tags and lock. Set those again; see "
                          "larder-recovery(7), 'One bucket or object gets 503'");
    else
        route_by_key(worker, req, &key, acknowledge);
}
