/*
 * Builds the requests of fragment_calls.h, and interprets their responses. A volume server creates
 * a file by pulling it from a URL (volume/requests/pull.c). If the file must be
 * computed, the URL names that same server, so that the bytes cross the network only once.
 */
#include "master/replicas/fragment_calls.h"

#include <assert.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/encryption/cipher_label.h"
#include "common/format/erasure/gather_plan.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/meta.h"
#include "common/http/client/http_client.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "master/replicas/copy_timeout.h"
#include "master/volumes/volume_request.h"

enum {
    WATCH_MS = 250,
    /* A call may take this long in addition to the time for its transfer. The timeout of a pull
     * leaves out this margin, so that the volume server can still report the pull's failure. */
    RESPONSE_MS = 60000,
    DEADLINE_MAX_MS = 1 << 30,
    /* The slowest expected rates at which a server transfers and verifies a file. */
    BYTES_PER_MS = 1024,
    VERIFY_BYTES_PER_MS = 16 * 1024,
    /* Extra time for a server that gathers fragments, which may first have to wait for several
     * stalled sources. */
    FAILOVER_MS = 15000,
    /* The most bytes that an object's headers and a manifest may take together. ext4 has 4 KiB for
     * a file's extended attributes. The rest of that is needed for the attributes' names, the other
     * attributes, and the mark of a later UNLINK. */
    ATTRIBUTE_BYTES = 3600,
    /* The most headers that a request has in addition to the object's headers. */
    OWN_HEADERS_MAX = 6,
    WHY_SIZE = 1024
};
static_assert(OWN_HEADERS_MAX + STORED_LINES_MAX <= VOLUME_REQUEST_HEADERS,
              "no header may be dropped");

static const struct {
    const char *method, *verb;
} tasks[] = {[FRAGMENT_CUT] = {"PUT", "store a data fragment"},
             [FRAGMENT_ENCODE] = {"PUT", "store a parity fragment"},
             [FRAGMENT_PROVE] = {"GET", "read the object from its fragments"},
             [FRAGMENT_SEAL] = {"POST", "seal a fragment"},
             [FRAGMENT_RESTORE] = {"PUT", "restore a fragment"},
             [FRAGMENT_DECODE] = {"PUT", "store a decoded replica"}};

struct fragment_call {
    enum fragment_task task;
    /* The file is guessed by a vote (gather_plan.h), so a wrong MD5 is logged only as a warning. */
    bool votes;
    struct volumes *volumes;
    struct http_call *http; /* NULL once the request has ended. */
    struct loop_timer *watch;
    char request[32], location[GATHER_ADDRESS_SIZE];
    char expected[MD5_HEX + 1]; /* The MD5 of the result, or "" if that is not known yet. */
    void (*done)(void *arg, const struct fragment_result *result);
    void *arg;
    bool stores_label; /* The call writes a file of an encrypted object. */
};

void fragment_call_cancel(struct fragment_call *call)
{
    if (!call)
        return;
    if (call->http)
        http_call_cancel(call->http);
    loop_timer_free(call->watch);
    free(call);
}

bool fragment_headers_fit(const struct meta *meta, struct code code)
{
    /* MANIFEST_TEXT has space for the MD5s of FRAGMENTS_MAX fragments, and this code may need
     * fewer. INDEXED_LABEL does not count, because only the index stores it. */
    size_t len = strlen(meta->headers), lines = 0, omitted;
    size_t manifest = MANIFEST_TEXT - (FRAGMENTS_MAX - code_fragments(code)) * (1 + MD5_HEX);
    for (size_t i = 0; i < len; i++)
        lines += meta->headers[i] == '\n';
    if (stored_headers_find(meta->headers, INDEXED_LABEL, &omitted))
        len -= omitted + strlen(INDEXED_LABEL ": \n");

    return lines <= STORED_LINES_MAX && len <= STORED_HEADERS_MAX &&
           len + manifest <= ATTRIBUTE_BYTES;
}

/* --- The response --- */

static void finish(struct fragment_call *call, const struct fragment_result *result)
{
    call->done(call->arg, result);
    fragment_call_cancel(call);
}

/* Logs the failure and ends the call. The message includes only the first non-empty line of
 * `cause`. */
static void fail(struct fragment_call *call, enum fragment_outcome outcome, enum status st,
                 const char *cause)
{
    char why[WHY_SIZE];
    cause += strspn(cause, "\n");
    (void)snprintf(why, sizeof why, "%s cannot %s: %s%.*s", call->location, tasks[call->task].verb,
                   outcome == FRAGMENT_UNREACHABLE ? "it cannot reach " : "",
                   (int)strcspn(cause, "\n"), cause);

    log_event(outcome == FRAGMENT_WRONG && !call->votes ? LOG_ERROR : LOG_WARN, "fragments",
              "request=%s error=\"%s\"", call->request, why);
    finish(call, &(struct fragment_result){.outcome = outcome, .st = st, .why = why});
}

/* Fails the call with the outcome that the response's HTTP status stands for. */
static void refused(struct fragment_call *call, int status, const char *body)
{
    static const struct {
        enum status st;
        enum fragment_outcome outcome;
        const char *cause; /* If NULL, the response's body is used as the cause. */
    } refusals[] = {
        {ST_DIGEST, FRAGMENT_WRONG, "the data does not have the expected MD5"},
        {ST_PEER, FRAGMENT_NO_SOURCE, "a source is missing or corrupt"},
        {ST_RANGE, FRAGMENT_NO_SOURCE, "the replica is too short"},
        {ST_PEER_TIMEOUT, FRAGMENT_NO_SOURCE, "a source is unavailable or too slow"},
        {ST_METADATA_TOO_LARGE, FRAGMENT_NO_ROOM, "the file's attributes would be too large"},
        {ST_NOT_IMPLEMENTED, FRAGMENT_NO_ROOM, "its disk has no extended attributes"},
        {ST_NO_SPACE, FRAGMENT_FULL, "its disk is full; delete objects, or add a volume"},
        {ST_CONFLICT, FRAGMENT_OCCUPIED, NULL},
        {ST_UNAVAILABLE, FRAGMENT_FAILED, NULL},
    };

    for (size_t i = 0; i < countof(refusals); i++)
        if (status == status_http(refusals[i].st)) {
            fail(call, refusals[i].outcome, refusals[i].st,
                 refusals[i].cause ? refusals[i].cause : body);
            return;
        }
    fail(call, FRAGMENT_FAILED, ST_PEER, body[0] ? body : status_reason(status));
}

/* Returns true if the response reports success, and then sets `md5` to the MD5 of the file, or of
 * the proven object. */
static bool read_md5(const struct fragment_call *call, const struct http_call *http,
                     char md5[MD5_HEX + 1])
{
    size_t len;
    const char *body = http_call_body(http, &len);
    int status = http_call_status(http);
    if (call->task == FRAGMENT_PROVE)
        return status == 200 && gather_proof_parse(body, len, md5);

    /* A seal changes no data, so the expected MD5 stands in for one from the response. */
    const char *text =
        call->task == FRAGMENT_SEAL ? call->expected : http_call_header(http, "Content-MD5");
    return (status == 201 || status == 204) && text && !md5_parse(text, md5);
}

static void responded(struct fragment_call *call, const struct http_call *http)
{
    struct fragment_result result = {.outcome = FRAGMENT_DONE, .why = ""};
    size_t len;
    const char *body = http_call_body(http, &len);
    const char *unreachable = http_call_header(http, HEADER_UNREACHABLE);
    int status = http_call_status(http);
    bool has_md5 = read_md5(call, http, result.md5);

    /* A server that has stored an encrypted object's label repeats it in its response. */
    if (has_md5 && call->expected[0] && strcmp(result.md5, call->expected) != 0)
        refused(call, status_http(ST_DIGEST), "");
    else if (has_md5 && call->stores_label && !http_call_header(http, STORED_ENCRYPTED))
        fail(call, FRAGMENT_FAILED, ST_PEER, "it cannot store encrypted objects");
    else if (has_md5)
        finish(call, &result);
    else if (unreachable)
        fail(call, FRAGMENT_UNREACHABLE, ST_PEER, unreachable);
    else if (call->task == FRAGMENT_PROVE && (status == 200 || status == 503))
        fail(call, FRAGMENT_NO_SOURCE, ST_PEER, body);
    else
        refused(call, status, body);
}

/* Handles the end of the HTTP request. If the volume was unavailable, it is marked as down. A
 * timeout does not mark it as down, because a source may have caused the delay. */
static void call_ended(void *arg, struct http_call *http, enum status st)
{
    struct fragment_call *call = arg;
    call->http = NULL;

    if (st == ST_UNAVAILABLE)
        volumes_failed(call->volumes, call->location);
    if (st)
        fail(call, FRAGMENT_FAILED, st, st == ST_UNAVAILABLE ? "it is down" : status_text(st));
    else
        responded(call, http);
}

static void watch_volume(void *arg)
{
    struct fragment_call *call = arg;
    if (volumes_unresponsive(call->volumes, call->location))
        fail(call, FRAGMENT_FAILED, ST_UNAVAILABLE, "it has stopped responding");
    else
        loop_timer_set(call->watch, WATCH_MS);
}

/* --- The request --- */

/* Here and below, `number` is the number of a fragment, or 0 for a replica. */
static struct label label_of(const struct fragment_call_spec *spec, unsigned number)
{
    return number ? (struct label){spec->manifest->code, (uint8_t)number} : REPLICA_LABEL;
}

static const char *md5_of(const struct fragment_call_spec *spec, unsigned number)
{
    return number ? spec->manifest->fragments[number - 1] : spec->manifest->md5;
}

static bool makes_unsealed_fragment(const struct fragment_call_spec *spec)
{
    return spec->task == FRAGMENT_CUT || spec->task == FRAGMENT_ENCODE;
}

/* Returns how long a transfer may make no progress. The time grows with the object's size, because
 * a source without block checksums reads its entire file before it responds. */
static unsigned stall_ms(const struct fragment_call_spec *spec)
{
    uint64_t ms =
        copy_timeout_ms(spec->worker) + FAILOVER_MS + spec->manifest->size / VERIFY_BYTES_PER_MS;
    return ms < COPY_TIMEOUT_MAX_MS ? (unsigned)ms : COPY_TIMEOUT_MAX_MS;
}

static unsigned deadline_ms(const struct fragment_call_spec *spec)
{
    uint64_t ms = RESPONSE_MS;
    if (spec->task != FRAGMENT_SEAL)
        ms += stall_ms(spec) + spec->manifest->size / BYTES_PER_MS;
    return ms < DEADLINE_MAX_MS ? (unsigned)ms : DEADLINE_MAX_MS;
}

static enum status add_path(struct buf *out, const struct fragment_call_spec *spec, unsigned number)
{
    return name_path(out, spec->key, spec->generation, spec->naming, label_of(spec, number));
}

/* Appends the query that tells a server from which sources to gather, and what to produce. */
static void add_plan(struct buf *url, const struct fragment_call_spec *spec, enum gather_goal goal)
{
    struct gather_plan plan = {
        .manifest = *spec->manifest, .goal = goal, .fragment = spec->number, .vote = spec->vote};
    if (spec->digest)
        (void)snprintf(plan.digest, sizeof plan.digest, "%s", spec->digest);

    for (size_t i = 0; i < spec->source_count; i++) {
        SCOPED_BUF address = {};
        volumes_add_address(spec->worker->master->volumes, spec->sources[i].location, &address);
        gather_plan_add(&plan, spec->sources[i].number, buf_text(&address), address.len);
    }

    gather_plan_put(url, &plan);
}

/* Returns the source that has the bytes of the new file, or NULL if they must be computed. */
static const struct fragment_source *source_to_copy(const struct fragment_call_spec *spec)
{
    for (size_t i = 0; i < spec->source_count && !spec->salvages; i++)
        if (spec->task == FRAGMENT_CUT || spec->sources[i].number == spec->number)
            return &spec->sources[i];
    return NULL;
}

/* Adds the headers that name the URL to pull, and the MD5 of the file there. That MD5 is "-" for a
 * new parity fragment, because it is not known yet. */
static enum status add_source(struct buf *lines, const struct fragment_call_spec *spec)
{
    const struct fragment_source *source = source_to_copy(spec);
    const char *md5 = md5_of(spec, source ? source->number : spec->number);

    SCOPED_BUF url = {};
    buf_adds(&url, url_scheme());
    volumes_add_address(spec->worker->master->volumes, source ? source->location : spec->location,
                        &url);
    enum status st = add_path(&url, spec, source ? source->number : 0);
    if (st)
        return st;
    if (!source)
        add_plan(&url, spec, spec->number ? GATHER_FRAGMENT : GATHER_OBJECT);

    buf_addf(lines, HEADER_COPY_FROM ": %s %s\n", spec->task == FRAGMENT_ENCODE ? "-" : md5,
             buf_text(&url));
    buf_addf(lines, HEADER_COPY_TIMEOUT ": %u\n", stall_ms(spec));
    return ST_OK;
}

/* Adds the range of the replica's bytes that make up a data fragment. */
static void add_range(struct buf *lines, const struct fragment_call_spec *spec)
{
    const struct manifest *manifest = spec->manifest;
    uint64_t first = (spec->number - 1) * fragment_width(manifest->code, manifest->size);
    uint64_t size = label_file_size(label_of(spec, spec->number), manifest->size);
    buf_addf(lines, HEADER_COPY_RANGE ": %" PRIu64 "-%" PRIu64 "\n", first, first + size - 1);
}

static bool index_headers_fit(const struct fragment_call_spec *spec)
{
    return spec->meta && fragment_headers_fit(spec->meta, spec->manifest->code);
}

/* Adds the headers that set the new file's attributes. If the object's headers in the index have
 * grown too large since the conversion, they are left out, and the file gets the headers of its
 * source. That loses nothing, because only properties can grow, and the sidecar stores them. */
static void add_attributes(struct buf *lines, const struct fragment_call_spec *spec)
{
    if (spec->unlinked)
        buf_adds(lines, HEADER_UNLINKED ": 1\n");
    if (spec->meta)
        buf_addf(lines, HEADER_TIME ": %" PRIu64 "\n", spec->meta->time_ms);
    if (index_headers_fit(spec)) {
        buf_adds(lines, HEADER_COPY_HEADERS ": request\n");
        stored_headers_omit_indexed(lines, spec->meta->headers);
    }
}

static enum status add_headers(struct buf *lines, const struct fragment_call_spec *spec)
{
    if (spec->task == FRAGMENT_SEAL || spec->task == FRAGMENT_RESTORE) {
        buf_adds(lines, HEADER_MANIFEST ": ");
        manifest_encode(lines, spec->manifest);
        buf_addc(lines, '\n');
    } else {
        buf_adds(lines, HEADER_CONVERTING ": 1\n");
    }
    if (spec->task == FRAGMENT_SEAL)
        return ST_OK;

    enum status st = add_source(lines, spec);
    if (st)
        return st;
    if (spec->task == FRAGMENT_CUT)
        add_range(lines, spec);
    add_attributes(lines, spec);
    return ST_OK;
}

static enum status send_request(struct fragment_call *call, const struct fragment_call_spec *spec)
{
    SCOPED_BUF path = {}, lines = {};
    const char *headers[VOLUME_REQUEST_HEADERS + 1] = {NULL};
    bool proves = spec->task == FRAGMENT_PROVE;
    enum status st = add_path(&path, spec, spec->number);
    if (st)
        return st;

    if (proves)
        add_plan(&path, spec, GATHER_PROOF);
    else
        st = add_headers(&lines, spec);
    if (st)
        return st;

    char *rest = lines.data;
    for (size_t i = 0; rest && *rest && i < VOLUME_REQUEST_HEADERS; i++)
        headers[i] = strsep(&rest, "\n");

    const struct http_call_spec request = {.method = tasks[spec->task].method,
                                           .headers = headers,
                                           .repeatable = true,
                                           .done = call_ended,
                                           .arg = call,
                                           .timeout_ms = deadline_ms(spec),
                                           .stall_ms = proves ? stall_ms(spec) : 0};
    call->http = volume_request(spec->worker, spec->location, buf_text(&path), &request);
    return call->http ? ST_OK : ST_NOT_LEADER;
}

/* Returns an error if the call must not be sent. A volume server without FEATURE_FRAGMENTS is
 * refused, because it would ignore the headers that make a pull safe. One without
 * FEATURE_CLIENT_KEYS would drop the label of an encrypted object. */
static enum status check_spec(const struct fragment_call_spec *spec)
{
    assert(spec->number <= code_fragments(spec->manifest->code));

    /* Exactly the tasks that concern the entire object have no fragment number. */
    assert(!spec->number == (spec->task == FRAGMENT_PROVE || spec->task == FRAGMENT_DECODE));
    assert(makes_unsealed_fragment(spec) ? !spec->unlinked : md5_of(spec, spec->number)[0]);

    if (!master_may_write(spec->worker->master))
        return ST_NOT_LEADER;

    bool is_encrypted = spec->meta && meta_is_encrypted(spec->meta);
    if (!volumes_support(spec->worker->master->volumes, spec->location,
                         is_encrypted ? FEATURE_CLIENT_KEYS : FEATURE_FRAGMENTS))
        return ST_NOT_IMPLEMENTED;

    if (makes_unsealed_fragment(spec) && !index_headers_fit(spec))
        return ST_METADATA_TOO_LARGE;
    return ST_OK;
}

enum status fragment_call_start(const struct fragment_call_spec *spec, struct fragment_call **call)
{
    enum status st = check_spec(spec);
    if (st)
        return st;

    struct fragment_call *new = xmalloc(sizeof *new);
    bool writes_file = spec->task != FRAGMENT_PROVE && spec->task != FRAGMENT_SEAL;
    *new = (struct fragment_call){.task = spec->task,
                                  .stores_label =
                                      writes_file && spec->meta && meta_is_encrypted(spec->meta),
                                  .votes = spec->vote,
                                  .volumes = spec->worker->master->volumes,
                                  .watch = loop_timer_new(spec->worker->loop, watch_volume, new),
                                  .done = spec->done,
                                  .arg = spec->arg};
    (void)snprintf(new->request, sizeof new->request, "%s", spec->request);
    (void)snprintf(new->location, sizeof new->location, "%s", spec->location);

    /* If the block digest stands in for the MD5, only the volume server checks the new file. */
    bool lacks_md5 = spec->digest && !strcmp(spec->digest, spec->manifest->md5);
    if (!makes_unsealed_fragment(spec) && !lacks_md5)
        memcpy(new->expected, md5_of(spec, spec->number), sizeof new->expected);

    st = send_request(new, spec);
    if (st) {
        fragment_call_cancel(new);
        return st;
    }

    loop_timer_set(new->watch, WATCH_MS);
    if (call)
        *call = new;
    return ST_OK;
}
