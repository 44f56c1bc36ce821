/*
 * This file handles POST /admin/findings, with which `larder verify` reports the bad replicas of a
 * key. The query is key=K&generation=N&fingerprint=HEX&missing=BITS&corrupt=BITS. BITS is a number
 * with one bit for each replica location in the key's record. The report is ignored if the record
 * no longer has that generation and that record_fingerprint().
 *
 * The report replaces any earlier one in the key's record. It does not start a repair. The janitor
 * acts on the report only when an operator requests a repair.
 *
 * The response is 204 once the report is durable. The master then counts the keys again, and
 * `census.whole` in its status is false until that count has finished.
 *
 * With the query key=K&tombstone=LOCATION, `larder verify --repair` asks the master to remove a
 * tombstone file (struct drop). The response is 204 once it is gone, and 409 if it is needed.
 * The query key=K&extra=LOCATION&generation=N&written=MS does the same for a file in larder's
 * naming that may be superseded (superseded.h). For a fragment, it also has label=LABEL.
 *
 * recover_files.c handles the query with arrival=LOCATION, and recover_records.c the query with
 * revival.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/version.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "master/admin/admin.h"
#include "master/admin/recover_files.h"
#include "master/admin/recover_records.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/repair/audit/superseded.h"
#include "master/repair/flag.h"
#include "master/repair/locked_record.h"
#include "master/replicas/fanout.h"
#include "master/replicas/surplus.h"
#include "master/shards/route.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes.h"

enum { DROP_TIMEOUT_MS = 10000 };

/*
 * The removal of a tombstone file that another index has left on a volume, for example the index
 * that a takeover replaced. No record lists the file, so nothing else would ever remove it. A
 * rebuild would then apply the tombstone to whatever object the key has by that time. The key is
 * locked during the removal.
 */
struct drop {
    /* An object's key and the key of its null version share one tombstone file. */
    struct locked_record own, null;
    void (*done)(void *arg, enum status st);
    void *arg;
};

static void drop_free(struct drop *drop)
{
    locked_record_close(&drop->null);
    locked_record_close(&drop->own);
    free(drop);
}

/* Locks a key and reads its record. Fails if the record may be outdated, or still lists a
 * tombstone. */
static enum status lock_if_unneeded(struct locked_record *entry)
{
    enum status st = locked_record_open(entry);
    if (!st && entry->rec.term == INDEX_NO_TERM)
        st = ST_NOT_LEADER;
    return !st && entry->rec.has_tombstone ? ST_CONFLICT : st;
}

static void dropped(void *arg, const struct fanout_response *response, size_t)
{
    struct drop *drop = arg;
    enum status st = response->st;
    if (!st && response->http != 204 && response->http != 404)
        st = ST_PEER;
    drop->done(drop->arg, st);
    drop_free(drop);
}

/* Starts to remove the key's tombstone at `location`, and calls `done` with the result. Returns
 * ST_CONFLICT if this index has an unfinished deletion of the key, ST_BUSY if the key is locked,
 * and ST_BAD_REQUEST if the store has no such location. After an error, `done` is not called. */
static enum status stray_tombstone_drop(struct worker *worker, const struct key *key,
                                        const char *location,
                                        void (*done)(void *arg, enum status st), void *arg)
{
    struct volumes *volumes = worker->master->volumes;
    char name[VOLUME_NAME_MAX + 1];
    if (!volumes_find(volumes, location, name) && !disks_find(volumes, location, name))
        return ST_BAD_REQUEST;

    /* Send the request only to a larder-volume. A WebDAV server would ignore the Larder-Tombstone
     * header, and delete the object's file. */
    if (!volumes_has_responded(volumes, location) ||
        volumes_kind(volumes, location) != VOLUME_LARDER ||
        !volume_erasable(volumes_state(volumes, location)))
        return ST_UNAVAILABLE;

    struct drop *drop = xmalloc(sizeof *drop);
    *drop = (struct drop){{.worker = worker, .key = *key}, {.worker = worker}, done, arg};

    enum status st = lock_if_unneeded(&drop->own);
    if (!st && !key_is_internal(key->bytes, key->len)) {
        st = version_key(&drop->null.key, key, (struct version_id){VERSION_NULL, 0});
        if (!st)
            st = lock_if_unneeded(&drop->null);
    }

    const struct fanout_item item = {location, 0, NAMING_LARDER, REPLICA_LABEL,
                                     HEADER_TOMBSTONE ": drop"};
    if (st)
        drop_free(drop);
    else
        fanout_start(worker, "verify", "DELETE", &drop->own.key, &item, 1, DROP_TIMEOUT_MS, dropped,
                     drop);
    return st;
}

/* Stores a report of bad replicas in the key's record. */
static void findings_store(struct worker *worker, struct http_request *req, const struct key *key)
{
    uint64_t generation = 0;
    struct bad_replicas bad = {};
    SCOPED_BUF text = {};
    char fingerprint[MD5_HEX + 1];
    if (!input_number(req, "generation", &generation) ||
        !input_number(req, "missing", &bad.missing) || !input_number(req, "corrupt", &bad.corrupt))
        http_reply_status(req, ST_BAD_REQUEST, "generation, missing and corrupt must be numbers");
    else if (input_text(req, "fingerprint", &text) || md5_parse(buf_text(&text), fingerprint))
        http_reply_status(req, ST_BAD_REQUEST, "fingerprint must be 32 hexadecimal digits");
    else
        flag_bad_replicas(worker, key, generation, fingerprint, &bad, http_reply_outcome, req);
}

/* Handles the query with tombstone=LOCATION. */
static void findings_drop(struct worker *worker, struct http_request *req, const struct key *key)
{
    SCOPED_BUF location = {};
    enum status st = input_text(req, "tombstone", &location);
    if (!st)
        st = stray_tombstone_drop(worker, key, buf_text(&location), http_reply_outcome, req);
    if (st)
        http_reply_status(req, st,
                          st == ST_BAD_REQUEST ? "tombstone= must name a disk of the store" : NULL);
}

static bool read_label(struct http_request *req, struct label *label)
{
    SCOPED_BUF text = {};
    return !input_text(req, "label", &text) && label_parse(buf_text(&text), text.len, label);
}

/* Handles the query with extra=LOCATION. */
static void findings_remove(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct volumes *volumes = worker->master->volumes;
    struct replica_file file = {.naming = NAMING_LARDER};
    SCOPED_BUF location = {};
    char name[VOLUME_NAME_MAX + 1];
    uint64_t written_ms = 0;
    enum status st = input_text(req, "extra", &location);
    (void)snprintf(file.location, sizeof file.location, "%s", buf_text(&location));

    if (st || (!volumes_find(volumes, file.location, name) &&
               !disks_find(volumes, file.location, name))) {
        http_reply_status(req, ST_BAD_REQUEST, "extra= must name a disk of the store");
        return;
    }
    if (!input_number(req, "generation", &file.generation) ||
        !input_number(req, "written", &written_ms)) {
        http_reply_status(req, ST_BAD_REQUEST, "generation and written must be numbers");
        return;
    }
    if (http_request_has(req, "label") && !read_label(req, &file.label)) {
        http_reply_status(req, ST_BAD_REQUEST, "label= must name a fragment, as in 2of4%2B2");
        return;
    }

    st = superseded_remove(worker, key, &file, written_ms, http_reply_outcome, req);
    if (st)
        http_reply_status(req, st, NULL);
}

bool findings_accept_key(struct worker *worker, struct http_request *req, struct key *key)
{
    SCOPED_BUF text = {};
    enum status st = input_text(req, "key", &text);
    if (!st)
        st = key_from_bytes(key, buf_text(&text), text.len);

    if (st) {
        http_reply_status(req, st, st == ST_BAD_REQUEST ? "key= must name a key" : NULL);
        return false;
    }

    if (!trust_may_maintain(worker->master)) {
        http_reply_status(req, ST_READ_ONLY,
                          "the index accepts no changes until 'larder verify --repair' has run");
        return false;
    }
    return true;
}

void findings_start(struct worker *worker, struct http_request *req)
{
    struct key key;
    if (!findings_accept_key(worker, req, &key))
        return;

    if (http_request_has(req, "arrival"))
        route_by_key(worker, req, &key, recover_files_start);
    else if (http_request_has(req, "revival"))
        route_by_key(worker, req, &key, recover_records_start);
    else if (http_request_has(req, "extra"))
        route_by_key(worker, req, &key, findings_remove);
    else if (http_request_has(req, "tombstone"))
        route_by_key(worker, req, &key, findings_drop);
    else
        route_by_key(worker, req, &key, findings_store);
}
