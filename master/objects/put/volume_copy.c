/*
 * Chooses the source of each replica of a copy. A candidate first reads the replica on its own
 * volume server, if there is one. If there is none, or if that replica is missing or corrupt, the
 * candidate fetches the other replicas in turn.
 *
 * Every request names the original's MD5. The volumes therefore refuse a corrupt replica, and also
 * a newer object that has reused the original's file name.
 */
#include "master/objects/put/volume_copy.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/format/network/scheme.h"
#include "common/http/client/http_client.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/shard_client.h"
#include "master/objects/stored.h"
#include "master/repair/flag.h"
#include "master/replicas/copy_timeout.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

/* Up to this many bytes pass through the master. Such objects have no block checksums, so every
 * volume would have to compute the MD5, which the master computes only once. */
enum { SMALL_COPY = 1024 * 1024 };

struct target {
    uint64_t tried;     /* one bit for each replica of the original that is not to be read again */
    const char *source; /* the replica that the last request named, or NULL if none was sent */
};

struct volume_copy {
    struct volume_copy_spec spec;
    bool abandoned;
    struct target targets[]; /* one for each candidate */
};

static bool supports_copies(const struct volume_copy_spec *spec, const char *location)
{
    return volumes_support(spec->worker->master->volumes, location, FEATURE_COPIES);
}

struct volume_copy *volume_copy_new(const struct volume_copy_spec *spec)
{
    const struct record *rec = &spec->original->rec;
    size_t replicas = spec->worker->master->config->replicas;
    if (spec->length <= SMALL_COPY || !rec->md5[0])
        return NULL;
    for (size_t i = 0; i < spec->candidate_count && i < replicas; i++)
        if (!supports_copies(spec, spec->candidates[i]))
            return NULL;

    /* Fragments are no source, so an object without replicas passes through the master. */
    uint64_t unusable =
        record_bad_bits(rec) | ~form_files(rec->labels, rec->location_count, NO_CODE);
    size_t usable = 0;
    for (size_t i = 0; i < rec->location_count; i++) {
        unusable |= (uint64_t)!supports_copies(spec, rec->locations[i]) << i;
        usable += !(unusable >> i & 1);
    }

    if (!usable)
        return NULL;

    struct volume_copy *copy =
        xcalloc(1, sizeof *copy + spec->candidate_count * sizeof *copy->targets);
    copy->spec = *spec;
    for (size_t i = 0; i < spec->candidate_count; i++)
        copy->targets[i].tried = unusable;
    return copy;
}

void volume_copy_free(struct volume_copy *copy)
{
    free(copy);
}

static bool on_same_server(const char *location, const char *other)
{
    size_t len = strcspn(location, "/");
    return len == strcspn(other, "/") && !strncmp(location, other, len);
}

/* Returns the replica that the candidate should read next, or NULL if it has tried them all. */
static const char *next_source(struct volume_copy *copy, size_t candidate)
{
    const struct volume_copy_spec *spec = &copy->spec;
    const struct record *rec = &spec->original->rec;
    uint64_t *tried = &copy->targets[candidate].tried;
    for (size_t i = 0; i < rec->location_count; i++)
        if (!(*tried >> i & 1) && on_same_server(rec->locations[i], spec->candidates[candidate]) &&
            volume_readable(volumes_state(spec->worker->master->volumes, rec->locations[i]))) {
            *tried |= (uint64_t)1 << i;
            return rec->locations[i];
        }

    return stored_next_file(spec->worker, spec->original, false, tried).location;
}

/* Logs that a replica of the original could not be read, and has the janitor check the replicas. */
static void report_source(const struct volume_copy_spec *spec, const char *source, int http)
{
    const struct master *master = spec->worker->master;
    struct key buffer;
    const struct key *key = stored_record_key(spec->original, &buffer);
    unsigned shard = shards_other(master->shards, key);
    if (!shard && stored_may_be_outdated(master, spec->original))
        return;

    log_event(LOG_WARN, "copy", "request=%s source=%s http=%d error=\"cannot read the replica\"",
              spec->request_id, source, http);
    if (shard)
        shard_client_mark_suspect(spec->worker, shard, key);
    else if (master_may_write(master))
        flag_start(spec->worker, key, FLAG_SUSPECT, NULL, NULL);
}

/* Appends the header that names the source: a path on the candidate's own server, or a URL. */
static enum status add_source_header(const struct volume_copy_spec *spec, const char *location,
                                     const char *source, struct buf *line)
{
    const struct stored *original = spec->original;
    buf_addf(line, HEADER_COPY_FROM ": %s ", original->rec.md5);
    if (on_same_server(location, source)) {
        buf_adds(line, source + strcspn(source, "/"));
    } else {
        buf_adds(line, url_scheme());
        volumes_add_address(spec->worker->master->volumes, source, line);
    }

    return name_path(line, &original->key, original->rec.generation, original->rec.naming,
                     REPLICA_LABEL);
}

static struct http_call *send_request(const struct volume_copy_spec *spec, const char *location,
                                      const char *source, const char *path,
                                      const struct http_call_spec *base)
{
    SCOPED_BUF from = {};
    char range[sizeof HEADER_COPY_RANGE + 48];
    char timeout[sizeof HEADER_COPY_TIMEOUT + 16];
    const char *headers[VOLUME_REQUEST_HEADERS + 1] = {NULL};
    size_t count = 0;

    enum status st = add_source_header(spec, location, source, &from);
    (void)snprintf(range, sizeof range, HEADER_COPY_RANGE ": %" PRIu64 "-%" PRIu64, spec->offset,
                   spec->offset + spec->length - 1);
    (void)snprintf(timeout, sizeof timeout, HEADER_COPY_TIMEOUT ": %u",
                   copy_timeout_ms(spec->worker));

    headers[count++] = buf_text(&from);
    headers[count++] = timeout;
    headers[count++] = HEADER_COPY_HEADERS ": request";
    if (spec->length != spec->original->meta.stored_size)
        headers[count++] = range;
    for (const char *const *line = base->headers; *line && count < VOLUME_REQUEST_HEADERS; line++)
        headers[count++] = *line;

    const struct http_call_spec request = {
        .method = "PUT", .headers = headers, .done = base->done, .arg = base->arg};
    if (st)
        return NULL;
    return volume_request(spec->worker, location, path, &request);
}

/* Returns whether a volume's response to a copy means that the source is missing, too short,
 * corrupt or unreachable. */
static bool is_fault_of_source(int http)
{
    return http == 404 || http == 416 || http == 422 || http == 502 || http == 504;
}

struct http_call *volume_copy_call(struct volume_copy *copy, size_t candidate, int failed_http,
                                   const char *path, const struct http_call_spec *spec)
{
    struct target *target = &copy->targets[candidate];
    const char *location = copy->spec.candidates[candidate];
    /* The volume has no space for the object, whoever sends it. A spare takes over. */
    if (failed_http == 413 || failed_http == 507)
        return NULL;

    if (is_fault_of_source(failed_http))
        report_source(&copy->spec, target->source, failed_http);
    else if (failed_http || !supports_copies(&copy->spec, location))
        copy->abandoned = true;

    if (copy->abandoned)
        return NULL;

    const char *source = next_source(copy, candidate);
    if (!source) {
        copy->abandoned = true;
        return NULL;
    }

    target->source = source;
    return send_request(&copy->spec, location, source, path, spec);
}

bool volume_copy_abandoned(const struct volume_copy *copy)
{
    return copy->abandoned;
}

bool volume_copy_asked(const struct volume_copy *copy, size_t candidate)
{
    return copy->targets[candidate].source != NULL;
}
