/*
 * Writes the replicas of a sidecar or of a bucket's settings again from the index (rewrite.h).
 *
 * Only locations that the record lists are written. A new location is first committed as a missing
 * replica, which serves as the intent. One new location is enough, because the janitor then has a
 * source for the other replicas.
 */
#include "master/repair/rewrite.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "master/buckets/table.h"
#include "master/buckets/value.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/replicas/replicate.h"
#include "master/volumes/volumes.h"

struct rewrite {
    struct worker *worker;
    const char *request;
    bool is_sidecar;
    struct record *rec;
    struct buf body, path;
    size_t sent;                              /* The bytes of `body` that have been sent. */
    const char *targets[RECORD_REPLICAS_MAX]; /* The locations to write. They point into `rec`. */
    size_t count;
    struct index_change change;
    struct replicate *rep;
    void (*done)(void *arg, bool stored);
    void *arg;
};

static void rewrite_free(struct rewrite *rewrite)
{
    replicate_free(rewrite->rep);
    index_change_free(&rewrite->change);
    buf_free(&rewrite->body);
    buf_free(&rewrite->path);
    free(rewrite);
}

/* Appends what the index has of the object's content. */
static void read_content(const struct master *master, const struct key *key,
                         const struct record *rec, struct buf *body)
{
    SCOPED_BUF text = {};
    struct meta meta;
    uint64_t generation;
    if (key_is_settings(key)) {
        const char *name = key->bytes + strlen(KEY_SETTINGS);
        const struct bucket_settings *settings = buckets_find(master->buckets, name, strlen(name));
        if (settings && settings->copy)
            buf_adds(body, settings_in_copy(settings->copy, &generation));
    } else if (!index_get_meta(master->index, key, rec, &text, &meta)) {
        properties_select(body, meta.headers);
    }
}

static bool has_md5(const struct buf *body, const char *md5)
{
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    if (md5_pair(buf_text(body), body->len, NULL, 0, digest))
        return false;
    md5_hex(digest, hex);
    return !strcmp(hex, md5);
}

static void send_body(void *arg)
{
    struct rewrite *rewrite = arg;
    const struct buf *body = &rewrite->body;
    if (rewrite->sent < body->len)
        rewrite->sent +=
            replicate_data(rewrite->rep, body->data + rewrite->sent, body->len - rewrite->sent);
    if (rewrite->sent == body->len)
        replicate_end(rewrite->rep);
}

static void written(void *arg, enum status st)
{
    struct rewrite *rewrite = arg;
    struct record *rec = rewrite->rec;
    for (size_t i = 0; i < rewrite->count && !st; i++) {
        if (replicate_result(rewrite->rep, i) != REPLICA_STORED)
            continue;
        uint64_t bit = record_file_bit(rec, replica_at(rewrite->targets[i]));
        rec->bad.missing &= ~bit;
        rec->bad.corrupt &= ~bit;
    }

    log_event(LOG_WARN, "janitor", "request=%s event=rewrite-from-index path=\"%s\" result=\"%s\"",
              rewrite->request, buf_text(&rewrite->path), status_text(st));
    rewrite->done(rewrite->arg, !st);
    rewrite_free(rewrite);
}

/* Starts to send the body to the targets. A sidecar's content is also sent as its stored headers if
 * it fits, as when it was first written. Returns false if replicate_start() fails. */
static bool start_writing(struct rewrite *rewrite)
{
    bool fits = rewrite->body.len <= STORED_HEADERS_MAX;
    rewrite->rep = replicate_start(
        &(struct replicate_spec){.worker = rewrite->worker,
                                 .request = rewrite->request,
                                 .path = buf_text(&rewrite->path),
                                 .candidates = rewrite->targets,
                                 .candidate_count = rewrite->count,
                                 .wanted = rewrite->count,
                                 .minimum = 1,
                                 .length = (int64_t)rewrite->body.len,
                                 .type = rewrite->is_sidecar ? NULL : "application/json",
                                 .headers = rewrite->is_sidecar && fits ? rewrite->body.data : NULL,
                                 .digest = true,
                                 .expected_md5 = rewrite->rec->md5,
                                 .resume = send_body,
                                 .done = written,
                                 .arg = rewrite});
    if (!rewrite->rep)
        return false;

    send_body(rewrite);
    return true;
}

static void intent_saved(void *arg, enum status st)
{
    struct rewrite *rewrite = arg;
    if (st) {
        written(rewrite, st);
        return;
    }

    if (!start_writing(rewrite))
        written(rewrite, ST_NO_MEMORY);
}

/* Makes the bad replicas that can be written the targets. Returns false if there are none. */
static bool choose_targets(struct rewrite *rewrite)
{
    const struct record *rec = rewrite->rec;
    for (size_t i = 0; i < rec->location_count; i++)
        if (record_bad_bits(rec) >> i & 1 &&
            volume_repairable(volumes_state(rewrite->worker->master->volumes, rec->locations[i])))
            rewrite->targets[rewrite->count++] = rec->locations[i];
    return rewrite->count > 0;
}

/* Adds the best other location to the record, as a missing replica. Returns false if there is none,
 * or if a good replica is only temporarily offline. */
static bool add_location(struct volumes *volumes, const struct key *key, struct record *rec)
{
    struct ranked *ranked;
    size_t count, best = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (!(record_bad_bits(rec) >> i & 1) && volumes_keeps(volumes, rec->locations[i]))
            return false;

    if (rec->location_count == RECORD_REPLICAS_MAX || volumes_rank(volumes, key, &ranked, &count))
        return false;
    while (best < count && (!ranked[best].keeps || !volume_repairable(ranked[best].state) ||
                            record_has_file(rec, replica_at(ranked[best].location))))
        best++;

    bool added = false;
    if (best < count)
        added = !record_add_file(rec, replica_at(ranked[best].location));
    if (added) {
        record_drop_garbage(rec, rec->generation, replica_at(ranked[best].location));
        rec->bad.missing |= record_file_bit(rec, replica_at(ranked[best].location));
        rec->suspect = true;
    }
    free(ranked);
    return added;
}

/* Starts the rewrite, at a new location if no bad replica can be written. Returns false if the
 * content in the index does not have the record's MD5, or if there is nowhere to write it. */
static bool begin(struct rewrite *rewrite, const struct key *key)
{
    const struct master *master = rewrite->worker->master;
    struct record *rec = rewrite->rec;
    read_content(master, key, rec, &rewrite->body);
    if (!has_md5(&rewrite->body, rec->md5) ||
        name_path(&rewrite->path, key, rec->generation, rec->naming, REPLICA_LABEL))
        return false;

    if (choose_targets(rewrite))
        return start_writing(rewrite);

    if (!add_location(master->volumes, key, rec))
        return false;
    if (!choose_targets(rewrite))
        return false;

    index_change_begin(&rewrite->change, rewrite->worker->loop, intent_saved, rewrite);
    index_change_record(&rewrite->change, key, rec);
    index_commit(master->index, &rewrite->change);
    return true;
}

bool rewrite_start(struct worker *worker, const char *request, const struct key *key,
                   struct record *rec, void (*done)(void *arg, bool stored), void *arg)
{
    bool is_sidecar = key_is_sidecar(key);
    if (!is_sidecar && !key_is_settings(key))
        return false;

    struct rewrite *rewrite = xmalloc(sizeof *rewrite);
    *rewrite = (struct rewrite){.worker = worker,
                                .request = request,
                                .is_sidecar = is_sidecar,
                                .rec = rec,
                                .done = done,
                                .arg = arg};

    if (!begin(rewrite, key)) {
        rewrite_free(rewrite);
        return false;
    }
    return true;
}
