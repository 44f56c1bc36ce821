/*
 * This file copies an object between volumes, in one of two ways.
 *
 * Normally each target fetches the object directly from the first source: start_fetch() sends the
 * requests, and copy_fetched() handles the responses.
 *
 * The bytes pass through the master instead in these cases:
 *
 * - The object is small, or its MD5 is unknown.
 * - A target or the first source is a WebDAV server instead of a larder-volume.
 * - The first source lacks a header that the index has, which check_source() finds out.
 * - Every direct fetch has failed.
 *
 * call_source() then sends a GET, copy_arrived() passes the bytes to replicate.c, and
 * copy_replicated() finishes the job. If a source fails or has the wrong MD5, copy_from_next()
 * tries the next one.
 */
#include "master/replicas/copy.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/planted.h"
#include "common/encryption/cipher_label.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/tags.h"
#include "common/http/client/http_client.h"
#include "common/http/client/last_modified.h"
#include "common/http/http_batch_format.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "master/context.h"
#include "master/replicas/copy_timeout.h"
#include "master/replicas/fanout.h"
#include "master/replicas/replicate.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

enum {
    /* Objects up to this size pass through the master. That is cheaper than a direct fetch, because
     * the master's connections are already open, whereas each target would have to connect to the
     * source. */
    SMALL_OBJECT = 64 * 1024,
    /* The master waits for a direct fetch for FETCH_MS, plus copy_timeout_ms(), plus one
     * millisecond per KiB. That is 30 seconds longer than the target allows for the transfer
     * (volume/requests/pull.c), so the target has time to finish and respond. */
    FETCH_MS = 57000,
    FETCH_MAX_MS = 1 << 30,
    BYTES_PER_MS = 1024,
    VERIFY_BYTES_PER_MS = 16 * 1024 /* the slowest rate at which a source is expected to read */
};

struct copy_job {
    struct copy_spec spec;
    struct buf path;
    bool *stored;
    size_t next_source;       /* The number of sources that call_source() has tried. */
    struct http_call *call;   /* The HEAD or GET in progress, or NULL. */
    struct replicate *rep;    /* The PUTs in progress, or NULL. */
    struct buf type, headers; /* The object's Content-Type and stored headers, from the source. */
    struct buf pending;       /* Bytes that replicate_data() has not accepted yet. */
    size_t pending_used; /* The bytes at the start of `pending` that have been accepted since. */
    bool source_ended;   /* The GET is complete, although bytes may still be pending. */
    /* Whether `type` and `headers` come from the index, and whether the targets have refused
     * them. */
    bool index_headers, index_headers_refused;
    bool master_verifies; /* The master checks the MD5, and does not leave that to the targets. */
    enum status st;       /* The error from the last source that was tried. */
};

static bool copy_arrived(void *arg, const char *data, size_t len);
static void copy_source_ended(void *arg, struct http_call *call, enum status st);
static void copy_replicated(void *arg, enum status st);

static void copy_free(struct copy_job *job)
{
    if (job->call)
        http_call_cancel(job->call);
    replicate_free(job->rep);
    buf_free(&job->path);
    buf_free(&job->type);
    buf_free(&job->headers);
    buf_free(&job->pending);
    free(job->stored);
    free(job);
}

static void copy_finish(struct copy_job *job, enum status st, uint64_t bytes)
{
    job->spec.done(job->spec.arg, st, job->stored, bytes);
    copy_free(job);
}

/* --- Copying through the master --- */

/* Returns the source that call_source() has tried last. */
static const char *source(const struct copy_job *job)
{
    return job->spec.sources[job->next_source - 1];
}

/* Starts a GET from the next source. If `spec.md5` is known, the master or the targets verify the
 * content, so the source is asked to skip its own check. Otherwise, the source may have to read the
 * entire object before it responds, and gets more time for that. */
static void call_source(struct copy_job *job)
{
    static const char *const headers[] = {HEADER_CHECK ": none", NULL};
    uint64_t verify_ms = job->spec.md5[0] ? 0 : job->spec.length / VERIFY_BYTES_PER_MS;
    const struct http_call_spec spec = {
        .method = "GET",
        .headers = job->spec.md5[0] ? headers : NULL,
        .small = job->spec.md5[0] && job->spec.length <= HTTP_BATCH_OBJECT_MAX,
        .write = copy_arrived,
        .pause_after_write = true,
        .done = copy_source_ended,
        .arg = job,
        .stall_ms = copy_timeout_ms(job->spec.worker) + (unsigned)verify_ms};

    job->next_source++;
    job->call = volume_request(job->spec.worker, source(job), buf_text(&job->path), &spec);
}

/* Discards the current attempt, and copies from the next source through the master. If no source is
 * left, the job ends with the error of the last one. */
static void copy_from_next(struct copy_job *job)
{
    replicate_free(job->rep);
    job->rep = NULL;
    buf_clear(&job->pending);
    job->pending_used = 0;
    job->source_ended = false;

    if (job->next_source < job->spec.source_count)
        call_source(job);
    else
        copy_finish(job, job->st, 0);
}

/* Passes on the pending bytes, and continues with the source once they have all been accepted. */
static void copy_resume(void *arg)
{
    struct copy_job *job = arg;
    size_t left = job->pending.len - job->pending_used;
    job->pending_used +=
        replicate_data(job->rep, buf_text(&job->pending) + job->pending_used, left);
    if (job->pending_used < job->pending.len)
        return;

    buf_clear(&job->pending);
    job->pending_used = 0;
    if (job->source_ended)
        replicate_end(job->rep);
    else
        http_call_resume(job->call);
}

/* Returns true if the targets can verify the MD5 themselves: it is known, and they are all
 * larder-volumes. */
static bool targets_verify(const struct copy_spec *spec)
{
    bool check = spec->md5[0] != 0;
    for (size_t i = 0; i < spec->target_count && check; i++)
        check = volumes_kind(spec->worker->master->volumes, spec->targets[i]) == VOLUME_LARDER;
    return check;
}

/* Returns false if the object is encrypted, and a target might drop its encryption label
 * (STORED_ENCRYPTED). replicate.c skips such a target. */
static bool targets_keep_label(const struct copy_spec *spec)
{
    for (size_t i = 0; i < spec->target_count; i++)
        if (!volumes_support(spec->worker->master->volumes, spec->targets[i], FEATURE_CLIENT_KEYS))
            return !spec->meta || !meta_is_encrypted(spec->meta);
    return true;
}

static void take_index_headers(struct copy_job *job)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, job->spec.meta->headers);

    char *at = lines.data;
    for (const char *name, *value; stored_headers_next(&at, &name, &value);)
        if (strcmp(name, "Content-Type") == 0)
            buf_adds(&job->type, value);
        else
            stored_headers_collect(&job->headers, name, value);
}

/* Returns true if the index has a header that `response` lacks, or has with another value. The
 * checksum does not count, because the replicas of a large object often never had it. No replica
 * has an import's stamp or INDEXED_LABEL. `response` is NULL for a source that has no headers at
 * all. */
static bool lacks_index_header(const struct copy_job *job, const struct http_call *response)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, job->spec.meta->headers);

    bool lacks = false;
    char *at = lines.data;
    for (const char *name, *value; !lacks && stored_headers_next(&at, &name, &value);) {
        const char *found = response ? http_call_header(response, name) : NULL;
        lacks = strcmp(name, STORED_CHECKSUM) != 0 && strcmp(name, IMPORT_STAMP) != 0 &&
                strcmp(name, INDEXED_LABEL) != 0 && (!found || strcmp(found, value) != 0);
    }
    return lacks;
}

/* Returns true if the source has the original encryption label, which the index has lost. */
static bool source_has_missing_label(const struct copy_job *job)
{
    const char *label = http_call_header(job->call, STORED_ENCRYPTED);
    return label && strcmp(label, LOST_LABEL) != 0 && lost_label_is_in(job->spec.meta->headers);
}

/* Returns true if the index has lost all headers, and the source has its original ones. */
static bool source_has_missing_headers(const struct copy_job *job)
{
    if (strcmp(job->spec.meta->headers, PROPERTY_TAGS ": " TAGS_LOST "\n") != 0 ||
        !http_call_header(job->call, "Content-MD5"))
        return false;

    SCOPED_BUF lines = {};
    meta_add_type(&lines, http_call_header(job->call, "Content-Type"));
    http_call_each_header(job->call, stored_headers_collect, &lines);
    return lines.len > 0;
}

/* Chooses the headers of the new replicas. They normally come from the source. If the source's
 * attributes are lost or corrupt, they come from the index, because a rebuild would believe a
 * replica that has an MD5 but no lock. The source's headers are used even then if the index has
 * lost more than the source, or if the targets have refused those of the index. */
static void take_headers(struct copy_job *job)
{
    const char *type = http_call_header(job->call, "Content-Type");
    buf_clear(&job->type);
    buf_clear(&job->headers);

    job->index_headers =
        job->spec.meta && !job->index_headers_refused && !source_has_missing_label(job) &&
        !source_has_missing_headers(job) &&
        (!http_call_header(job->call, "Content-MD5") || lacks_index_header(job, job->call));
    if (job->index_headers) {
        take_index_headers(job);
    } else {
        buf_adds(&job->type, type ? type : "");
        http_call_each_header(job->call, stored_headers_collect, &job->headers);
    }

    /* Keep the mark of a source that seems encrypted but has lost its label (lost_label.h). The new
     * replica gets an MD5, after which nothing else would show that it is ciphertext. */
    if (http_call_header(job->call, HEADER_LOST_LABEL) && !job->spec.md5[0] &&
        !stored_headers_find(buf_text(&job->headers), STORED_ENCRYPTED, &(size_t){0}))
        buf_adds(&job->headers, LOST_LABEL_LINE);
}

/* Starts the PUTs, with the length of the source's response. Returns false if that fails. */
static bool start_replicas(struct copy_job *job)
{
    const char *length = http_call_header(job->call, "Content-Length");
    take_headers(job);

    const struct replicate_spec spec = {
        .worker = job->spec.worker,
        .request = job->spec.request,
        .path = buf_text(&job->path),
        .candidates = job->spec.targets,
        .candidate_count = job->spec.target_count,
        .wanted = job->spec.target_count,
        .minimum = 1,
        /* Do not keep the key locked for a stalled volume. The copy can be retried later. */
        .drop_stalled = true,
        .length = length ? strtoll(length, NULL, 10) : -1,
        .time_ms = job->spec.meta ? job->spec.meta->time_ms : last_modified_ms(job->call),
        .type = job->type.len ? buf_text(&job->type) : NULL,
        .headers = buf_text(&job->headers),
        .digest = job->master_verifies,
        .volumes_verify = !job->master_verifies,
        .volumes_verify_too = job->master_verifies && targets_verify(&job->spec),
        .expected_md5 = job->spec.md5[0] ? job->spec.md5 : NULL,
        .resume = copy_resume,
        .done = copy_replicated,
        .arg = job,
    };

    job->rep = replicate_start(&spec);
    return job->rep != NULL;
}

/* Passes bytes from the source on to the targets. Returns false to abort the GET. */
static bool copy_arrived(void *arg, const char *data, size_t len)
{
    struct copy_job *job = arg;
    if (http_call_status(job->call) != 200)
        return false;
    if (!job->rep && !start_replicas(job))
        return false;

    /* New bytes must wait behind those that are pending. */
    size_t taken = 0;
    if (job->pending.len == 0)
        taken = replicate_data(job->rep, data, len);
    if (taken < len)
        buf_add(&job->pending, data + taken, len - taken);
    else
        http_call_resume(job->call);
    return true;
}

/* Returns whether an empty response is the real object. A crash can leave an empty file, so one is
 * copied only if an MD5 or the index can confirm it. */
static bool may_be_empty(const struct copy_job *job)
{
    const char *md5 = http_call_header(job->call, "Content-MD5");
    return job->spec.md5[0] || (md5 && strcmp(md5, MD5_OF_EMPTY) == 0) ||
           (job->spec.meta && job->spec.meta->stored_size == 0);
}

static void copy_source_ended(void *arg, struct http_call *call, enum status st)
{
    struct copy_job *job = arg;
    int http = st ? 0 : http_call_status(call);

    /* If no bytes have arrived, copy_arrived() has not started the PUTs. */
    bool begun = http == 200 && job->rep;
    if (http == 200 && !job->rep && may_be_empty(job))
        begun = start_replicas(job);
    job->call = NULL;

    if (begun) {
        job->source_ended = true;
        if (job->pending.len == 0)
            replicate_end(job->rep);
        return;
    }

    log_event(LOG_WARN, "copy", "request=%s source=%s http=%d error=\"%s\"", job->spec.request,
              source(job), http, status_text(st));
    if (st == ST_UNAVAILABLE || st == ST_PEER_TIMEOUT)
        volumes_failed(job->spec.worker->master->volumes, source(job));

    job->st = st;
    if (!st || st == ST_CLOSED) /* ST_CLOSED means that copy_arrived() aborted the transfer. */
        job->st = http_call_status(call) == 404 ? ST_NOT_FOUND : ST_PEER;
    copy_from_next(job);
}

static void copy_replicated(void *arg, enum status st)
{
    struct copy_job *job = arg;
    if (job->call) {
        http_call_cancel(job->call);
        job->call = NULL;
    }

    /* If a target reports a wrong MD5, read the same source again, and let the master check it. The
     * source is intact if the bytes were corrupted only on their way to the target. */
    if (st == ST_DIGEST && !job->master_verifies) {
        job->master_verifies = true;
        job->next_source--;
        copy_from_next(job);
        return;
    }

    if (st == ST_DIGEST) {
        log_event(LOG_ERROR, "copy",
                  "request=%s source=%s error=\"the replica is corrupt: wrong MD5\"",
                  job->spec.request, source(job));
        job->st = ST_CORRUPT;
        copy_from_next(job);
        return;
    }

    /* If the targets cannot store the index's headers, read the same source again and use its
     * headers. The new replicas are then as good as the source. That is not allowed for an
     * encrypted object, which must keep its label. */
    if (st == ST_NOT_IMPLEMENTED && job->index_headers && !meta_is_encrypted(job->spec.meta)) {
        job->index_headers_refused = true;
        job->next_source--;
        copy_from_next(job);
        return;
    }

    for (size_t i = 0; i < job->spec.target_count; i++)
        job->stored[i] = replicate_result(job->rep, i) == REPLICA_STORED;
    copy_finish(job, st, replicate_length(job->rep));
}

/* --- Copying directly between volumes --- */

/* Ends the job if any target has fetched the object, and otherwise copies it through the master. */
static void copy_fetched(void *arg, const struct fanout_response *responses, size_t count)
{
    struct copy_job *job = arg;
    bool any = false, is_encrypted = job->spec.meta && meta_is_encrypted(job->spec.meta);
    for (size_t i = 0; i < count; i++) {
        bool accepted = !responses[i].st &&
                        (responses[i].http == 201 || responses[i].http == 204) &&
                        (responses[i].keeps_labels || !is_encrypted);
        job->stored[i] =
            accepted && (planted("skip-md5") || strcmp(responses[i].md5, job->spec.md5) == 0);
        if (accepted && !job->stored[i])
            log_event(LOG_WARN, "copy",
                      "request=%s place=%s error=\"the new replica has the wrong MD5\"",
                      job->spec.request, job->spec.targets[i]);
        any = any || job->stored[i];
    }

    if (any)
        copy_finish(job, ST_OK, job->spec.length);
    else
        copy_from_next(job);
}

/* Makes the targets fetch the object from the first source. If they all fail, the copy is repeated
 * through the master, which can determine whether the source is at fault. */
static void start_fetch(struct copy_job *job)
{
    const struct copy_spec *spec = &job->spec;
    uint64_t wait_ms = FETCH_MS + copy_timeout_ms(spec->worker) + spec->length / BYTES_PER_MS;
    struct fanout_item *items = xcalloc(spec->target_count + 1, sizeof *items);

    SCOPED_BUF from = {};
    buf_addf(&from, HEADER_COPY_FROM ": %s %s", spec->md5, url_scheme());
    volumes_add_address(spec->worker->master->volumes, spec->sources[0], &from);
    buf_adds(&from, buf_text(&job->path));
    buf_addf(&from, "\n" HEADER_COPY_TIMEOUT ": %u", copy_timeout_ms(spec->worker));
    if (spec->meta)
        buf_addf(&from, "\n" HEADER_TIME ": %" PRIu64, spec->meta->time_ms);

    for (size_t i = 0; i < spec->target_count; i++)
        items[i] = (struct fanout_item){spec->targets[i], spec->generation, spec->naming,
                                        REPLICA_LABEL, buf_text(&from)};

    fanout_start(spec->worker, spec->request, "PUT", spec->key, items, spec->target_count,
                 wait_ms < FETCH_MAX_MS ? (unsigned)wait_ms : FETCH_MAX_MS, copy_fetched, job);
    free(items);
}

static void source_checked(void *arg, struct http_call *call, enum status st)
{
    struct copy_job *job = arg;
    job->call = NULL;

    bool source_is_good = !st && http_call_status(call) == 200 && !lacks_index_header(job, call);
    if (source_is_good)
        start_fetch(job);
    else
        copy_from_next(job);
}

/* Starts a direct fetch. A fetch gives the new replicas the source's headers, so if the index has
 * any headers, a HEAD first checks that the source has them too. */
static void check_source(struct copy_job *job)
{
    if (!job->spec.meta || !lacks_index_header(job, NULL)) {
        start_fetch(job);
        return;
    }

    const struct http_call_spec spec = {.method = "HEAD",
                                        .done = source_checked,
                                        .arg = job,
                                        .timeout_ms = copy_timeout_ms(job->spec.worker)};
    job->call = volume_request(job->spec.worker, job->spec.sources[0], buf_text(&job->path), &spec);
}

/* Returns true if the targets can fetch the object directly from the first source. */
static bool can_fetch_directly(const struct copy_spec *spec)
{
    return spec->length > SMALL_OBJECT && targets_verify(spec) && targets_keep_label(spec) &&
           volumes_kind(spec->worker->master->volumes, spec->sources[0]) == VOLUME_LARDER;
}

enum status copy_start(const struct copy_spec *spec)
{
    struct copy_job *job = xcalloc(1, sizeof *job);
    job->spec = *spec;
    job->st = ST_PEER;
    job->master_verifies = !targets_verify(spec);
    job->stored = xcalloc(spec->target_count + 1, sizeof *job->stored);

    enum status st =
        name_path(&job->path, spec->key, spec->generation, spec->naming, REPLICA_LABEL);
    if (st) {
        copy_free(job);
        return st;
    }

    if (can_fetch_directly(spec))
        check_source(job);
    else
        call_source(job);
    return ST_OK;
}
