/*
 * Handles pulls. In a pull, the volume server fetches the data for a new file itself, so the data
 * does not pass through the master. There are three kinds:
 *
 * - PUT with `Larder-Copy-From: MD5 URL` fetches a replica from another volume server, and stores
 *   it if it has that MD5. Further headers select a range, or allow a source with another key.
 * - PUT with `Larder-Copy-From: MD5 /PATH` copies an object on this volume server (local_copy.h).
 * - POST with `Larder-Joined` concatenates the parts of a multipart upload (join.h). The body lists
 *   the parts, which are on the same disk.
 *
 * pull_start() checks the request, pull_work() writes the file, and pull_finish() responds with 201
 * or 204 and the MD5. Pulls have their own threads, so a source that hangs cannot delay other
 * requests to the disk.
 *
 * In addition to the errors of any PUT, a copy fails with 403 if the sender is not a known master,
 * with 502 if the source cannot supply the object, with 504 if the source stalls, and with 422 if
 * the MD5 is wrong.
 *
 * A master that abandons a pull sends a DELETE. That cancels all pulls of the same path, so the
 * file cannot appear afterwards.
 *
 * A local copy may give "-" for an unknown MD5. It fails with 404 if the source is missing, and
 * with 422 if the source is corrupt. If the file system shares blocks, a corrupt source may be
 * copied without an error, and the copy then fails verification too. A range outside the source
 * gets 416. A remote source must verify a range, or the copy fails with 502. The response always
 * has the Content-MD5 of the new object.
 *
 * The response to a join has the block digest in Larder-Digest, and no Content-MD5 if the MD5 is
 * left pending. `Larder-MD5: later` has no effect on a single part, on an object of up to 1 MiB, or
 * on a disk without extended attributes.
 *
 * Erasure coding creates its files with ordinary pulls. A data fragment is
 * pulled as a range of a replica. A file that must be computed is pulled from a URL with a plan
 * (gather_plan.h), and such a pull may give "-" as the file's MD5. A volume server with
 * FEATURE_FRAGMENTS understands three more headers in a pull:
 *
 * - With HEADER_MANIFEST, the fragment is checked against the manifest, and is sealed before it
 *   gets its name. If it does not match, the response is 422. A computed fragment replaces a
 *   missing one, so it may use three quarters of the disk's reserve.
 * - With `Larder-Unlinked: 1`, the file is marked as unlinked, as by UNLINK, before it gets its
 *   name.
 * - With `Larder-Converting: 1`, the master may abandon the pull and unlock the key. The pull ends
 *   if the master disconnects, and gets 409 instead of replacing a different file. A fragment is
 *   marked as a draft unless it is sealed.
 *
 * A conversion frees space on the disks that have a replica, and uses space on the other disks. A
 * fragment that a conversion writes may use half of the disk's reserve, or three quarters if the
 * disk has a replica of the object. A disk that is too full for the fragments of other objects can
 * therefore still convert the replicas that it holds.
 *
 * If a pull fails because one server cannot connect to another, the response has
 * HEADER_UNREACHABLE. Otherwise, a pull with a plan gets 502 or 422 only if the sources' files are
 * to blame, and 504 if the cause may pass. A master does not read the same corrupt files again.
 */
#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "common/format/erasure/gather_plan.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/http/client/last_modified.h"
#include "common/http/server/http_server.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "volume/config.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/subvolumes.h"
#include "volume/masters/access_list.h"
#include "volume/objects/join.h"
#include "volume/objects/local_copy.h"
#include "volume/objects/writing.h"
#include "volume/requests/flow.h"
#include "volume/requests/requests.h"
#include "volume/scrub/scrub.h"
#include "volume/service.h"

enum {
    /* The limits on running and waiting pulls, per file system. A pull mostly needs CPU time for
     * hashing and writing, so more threads would only use more memory. If the queue is full, the
     * pull is refused and the master copies the object itself, which is faster than waiting in a
     * long queue. */
    THREADS = 12,
    WAITING = 64,
    CHUNK_BYTES = LOCAL_COPY_CHUNK,
    PARTS_BYTES = 16 * 1024 * 1024, /* Enough to list 10,000 parts with the longest names. */
    IDLE_CONNECTIONS = 4,           /* Idle connections that each fetcher keeps open. */
    CHECK_MS = 1000, /* How often a fetch checks its deadline, and whether it was cancelled. */
    /* The whole transfer may take DEADLINE_MS, plus the timeout for the source, plus one
     * millisecond per BYTES_PER_MS bytes, so that a very slow source cannot occupy a thread for
     * long. The master waits a little longer (master/replicas/copy.c). */
    DEADLINE_MS = 27000,
    BYTES_PER_MS = 1024
};

enum pull_state {
    PULL_RUNNING,
    PULL_FINISHING, /* The file is about to be renamed, and the pull can no longer be cancelled. */
    PULL_CANCELLED  /* A DELETE has cancelled the pull, so the file will not be created. */
};

/* An HTTP client with its own event loop, which a pull's thread runs. Fetchers and their
 * connections are reused for later pulls. */
struct fetcher {
    struct fetcher *next; /* The next idle fetcher. */
    struct pull *pull;    /* The pull that is using this fetcher. */
    struct http_call *call;
    struct loop *loop;
    struct http_client *client;
    struct loop_timer *timer;
};

struct pulls {
    struct disk_queues *queues;
    pthread_mutex_t lock; /* Guards the members below, and the `state` of each pull. */
    bool stopped;
    struct pull *first; /* The list of pulls in progress. */
    struct fetcher *fetchers;
};

struct pull {
    struct flow flow;
    enum pull_state state;
    _Atomic enum gather_trouble trouble; /* What the gather for `plan` has reported. */
    struct subvolume *reserved_disk; /* The disk that has `reserved` bytes set aside, or NULL. */
    uint64_t reserved;
    struct pull *next;
    char expected[MD5_HEX + 1]; /* The MD5 of the whole source, or "" if it is unknown. */
    /* The source's URL or local path, which points into the request header. NULL for a join. */
    const char *url;
    bool own_headers; /* True if the stored headers come from the request, not from the source. */
    unsigned timeout_ms; /* The timeout for connecting, and for a source that sends nothing. */
    bool authorized;     /* If false, pull_work() must still check that the sender is a master. */
    bool must_share;     /* The disk has space for the join only if it shares the parts' blocks. */
    bool has_range;
    uint64_t first, last;     /* The first and last byte of the range. */
    struct loop_timer *watch; /* Notices that the master has abandoned a conversion. */
    /* The query of `url`, or NULL. Gathers on other threads compare it with theirs. */
    _Atomic(const char *) plan;
    /* These members are used by the pull's thread. */
    struct fetcher *fetcher;
    uint64_t deadline_ms; /* The loop_now_ms() by which the transfer must have ended. */
    struct writing *writing;
    char *chunk;
    size_t filled;
    uint64_t length; /* The size of the object. */
    char type[META_TYPE_MAX + 1];
    struct buf headers; /* The stored headers. */
    struct writing_end end;
    char unreachable[GATHER_ADDRESS_SIZE]; /* The server that could not be reached, or "". */
};

static enum status pull_check_headers(struct pull *pull);
static void pull_work(void *arg); /* on the pool */
static void pull_finish(void *arg);

/* --- The set of pulls in progress --- */

static void fetcher_free(struct fetcher *fetcher)
{
    http_client_free(fetcher->client);
    loop_timer_free(fetcher->timer);
    loop_free(fetcher->loop);
    free(fetcher);
}

struct pulls *pulls_new(void)
{
    struct pulls *pulls = xcalloc(1, sizeof *pulls);
    (void)pthread_mutex_init(&pulls->lock, NULL);
    pulls->queues = disk_queues_new(THREADS, WAITING, NULL);
    if (!pulls->queues) {
        pulls_free(pulls);
        return NULL;
    }
    return pulls;
}

void pulls_stop(struct pulls *pulls)
{
    SCOPED_LOCK(&pulls->lock);
    pulls->stopped = true;
}

void pulls_free(struct pulls *pulls)
{
    if (!pulls)
        return;

    pulls_stop(pulls);
    disk_queues_free(pulls->queues);
    while (pulls->fetchers) {
        struct fetcher *fetcher = pulls->fetchers;
        pulls->fetchers = fetcher->next;
        fetcher_free(fetcher);
    }
    (void)pthread_mutex_destroy(&pulls->lock);
    free(pulls);
}

/* Moves a running pull to `state`. The check and the change are atomic with respect to
 * pull_cancel(). Returns ST_CLOSED if the pull was cancelled or the server is stopping. */
static enum status advance(struct pull *pull, enum pull_state state)
{
    struct pulls *pulls = pull->flow.service->pulls;
    SCOPED_LOCK(&pulls->lock);
    bool running = !pulls->stopped && pull->state == PULL_RUNNING;
    if (running)
        pull->state = state;
    return running ? ST_OK : ST_CLOSED;
}

/* There may be several pulls of one path, because two masters can request the same copy. */
bool pull_cancel(const struct flow *flow)
{
    struct pulls *pulls = flow->service->pulls;
    bool cancelled = true;

    SCOPED_LOCK(&pulls->lock);
    for (struct pull *pull = pulls->first; pull; pull = pull->next) {
        if (pull->flow.op.subvolume != flow->op.subvolume ||
            strcmp(pull->flow.op.file, flow->op.file) != 0)
            continue;

        if (pull->state == PULL_RUNNING)
            pull->state = PULL_CANCELLED;
        cancelled = cancelled && pull->state == PULL_CANCELLED;
    }
    return cancelled;
}

void pull_note_trouble(const struct flow *gather, enum gather_trouble trouble)
{
    struct pulls *pulls = gather->service->pulls;
    size_t len;
    const char *query = http_request_query(gather->req, &len);
    const char *name = gather->path->file;

    SCOPED_LOCK(&pulls->lock);
    for (struct pull *pull = pulls->first; pull; pull = pull->next) {
        const char *plan = pull->plan;
        bool has_plan = plan && strlen(plan) == len && memcmp(plan, query, len) == 0;
        /* Objects with the same content can have the same plan, but rarely the same directory. */
        if (has_plan && strncmp(pull->flow.op.file, name, strlen("aa/bb/")) == 0)
            pull->trouble = trouble;
    }
}

/* Cancels a conversion whose master has disconnected, and otherwise checks again after CHECK_MS. */
static void watch_master(void *arg)
{
    struct pull *pull = arg;
    if (http_request_has_hung_up(pull->flow.req))
        (void)advance(pull, PULL_CANCELLED);
    else
        loop_timer_set(pull->watch, CHECK_MS);
}

/* --- Checking the request --- */

static bool header_is(const struct pull *pull, const char *name, const char *value)
{
    const char *found = http_request_header(pull->flow.req, name);
    return found && !strcasecmp(found, value);
}

static void set_type(struct pull *pull, const char *type)
{
    (void)snprintf(pull->type, sizeof pull->type, "%s", type ? type : "");
}

static enum status take_request_headers(struct pull *pull)
{
    set_type(pull, http_request_header(pull->flow.req, "Content-Type"));
    return flow_headers(&pull->flow, &pull->headers);
}

static enum status take_time(struct pull *pull)
{
    const char *time = http_request_header(pull->flow.req, HEADER_TIME);
    return !time || decimal_parse(time, &pull->end.time_ms) ? ST_OK : ST_BAD_REQUEST;
}

static void parts_ended(void *arg, enum status st)
{
    struct pull *pull = arg;
    /* Any client that may PUT may also join. Copies are restricted to masters because they make
     * this server connect to another address, but a join opens no connection. */
    pull->authorized = true;

    bool is_directory = pull->flow.path->directory || !pull->flow.path->file[0];
    if (pull->flow.body.len > PARTS_BYTES || (!st && is_directory))
        st = ST_BAD_REQUEST;
    if (!st)
        st = take_time(pull);
    if (!st)
        st = take_request_headers(pull);
    if (!st)
        st = flow_admit(&pull->flow, SUBVOLUME_WRITE, 0);

    flow_run(&pull->flow, st, pull_work, pull_finish);
}

void pull_start(struct service *service, struct http_request *req, struct path *path)
{
    struct pulls *pulls = service->pulls;
    struct pull *pull = flow_new(sizeof *pull, service, req, path);
    pull->flow.queues = pulls->queues;
    atomic_fetch_add(&service->counters.puts, 1);

    (void)pthread_mutex_lock(&pulls->lock);
    pull->next = pulls->first;
    pulls->first = pull;
    (void)pthread_mutex_unlock(&pulls->lock);

    if (http_request_method(req) == HTTP_POST)
        flow_read_body(&pull->flow, PARTS_BYTES, parts_ended);
    else
        flow_run(&pull->flow, pull_check_headers(pull), pull_work, pull_finish);
}

/* Returns the path of the URL, or NULL if the URL is not acceptable. White space is rejected,
 * because the path goes into an outgoing request. A query is rejected too, unless it is a plan.
 * parse_copy_from() checks only that the path ends in the object's name, so a URL such as
 * /other?/aa/bb/NAME would pass that check but fetch a different resource. */
static const char *target_of(const char *url)
{
    size_t scheme = url_scheme_length(url);
    const char *query = strchr(url, '?');
    struct gather_plan plan;
    if (!scheme || strpbrk(url, "@# \t") ||
        (query && !gather_plan_parse(query + 1, strlen(query + 1), &plan)))
        return NULL;

    const char *host = url + scheme, *path = host + strcspn(host, "/?");
    return path > host && *path == '/' ? path : NULL;
}

/* Returns true if the source's URL has a plan, so that the source computes the file from
 * fragments. */
static bool source_gathers(const struct pull *pull)
{
    return pull->url[0] != '/' && strchr(pull->url, '?');
}

/* Parses `Larder-Copy-From: MD5 URL`. All replicas of an object have the same file name. The source
 * and destination paths may therefore differ only in the part before the object's name, such as the
 * disk. That does not apply to a copy that gets its headers from the request, as a local one always
 * does, or to a source that gathers. */
static enum status parse_copy_from(struct pull *pull)
{
    const char *header = http_request_header(pull->flow.req, HEADER_COPY_FROM);
    char md5[MD5_HEX + 1] = "";
    struct key key;
    size_t prefix, source_prefix = 0;

    /* A local copy whose MD5 is unknown has the form "- /PATH". */
    if (!strncmp(header, "- /", 3)) {
        pull->url = header + 2;
        pull->own_headers = true;
        return ST_OK;
    }

    size_t md5_len = strcspn(header, " ");
    bool has_md5 = md5_len == MD5_HEX && header[MD5_HEX] == ' ';
    if (!has_md5 && strncmp(header, "- ", 2) != 0)
        return ST_BAD_REQUEST;
    memcpy(md5, header, md5_len);
    pull->url = header + md5_len + 1;

    bool local = pull->url[0] == '/', gathers = source_gathers(pull);
    pull->own_headers = local || header_is(pull, HEADER_COPY_HEADERS, "request");
    const char *target = local ? pull->url : target_of(pull->url);
    if (!target)
        return ST_BAD_REQUEST;
    if (has_md5 && md5_parse(md5, pull->expected))
        return ST_BAD_REQUEST;
    if (!has_md5 && !gathers)
        return ST_BAD_REQUEST;

    /* Check the source's path. */
    struct path *source = xmalloc(sizeof *source);
    enum status st = path_parse(source, target, gathers ? strcspn(target, "?") : strlen(target));
    if (!st && !local && path_key(source, &key, &source_prefix))
        st = ST_BAD_REQUEST;
    bool needs_same_name = !pull->own_headers && !gathers;
    if (!st && needs_same_name) {
        bool has_same_name =
            path_key(pull->flow.path, &key, &prefix) == ST_OK &&
            strcmp(pull->flow.path->text + prefix, source->text + source_prefix) == 0;
        if (!has_same_name)
            st = ST_BAD_REQUEST;
    }
    free(source);
    return st;
}

/* Parses `Larder-Copy-Range: FIRST-LAST`. A range is not a replica, so it needs its own headers. */
static enum status parse_range(struct pull *pull)
{
    const char *range = http_request_header(pull->flow.req, HEADER_COPY_RANGE);
    if (!range)
        return ST_OK;

    const char *dash = strchr(range, '-');
    pull->has_range = dash && decimal_parse_bytes(range, (size_t)(dash - range), &pull->first) &&
                      decimal_parse(dash + 1, &pull->last) && pull->first <= pull->last;
    return pull->has_range && pull->own_headers ? ST_OK : ST_BAD_REQUEST;
}

static enum status parse_timeout(struct pull *pull)
{
    const char *header = http_request_header(pull->flow.req, HEADER_COPY_TIMEOUT);
    uint64_t ms = 0;
    if (header && !decimal_parse(header, &ms))
        return ST_BAD_REQUEST;

    ms = ms < COPY_TIMEOUT_MIN_MS ? COPY_TIMEOUT_MIN_MS : ms;
    pull->timeout_ms = ms > COPY_TIMEOUT_MAX_MS ? COPY_TIMEOUT_MAX_MS : (unsigned)ms;
    return ST_OK;
}

static void parse_erasure_headers(struct pull *pull)
{
    pull->end.manifest = http_request_header(pull->flow.req, HEADER_MANIFEST);
    pull->end.unlinked = header_is(pull, HEADER_UNLINKED, "1");
    pull->flow.op.converts = header_is(pull, HEADER_CONVERTING, "1");
    if (!pull->flow.op.converts) {
        /* A fragment that has to be computed is missing. One that is copied is only being moved. */
        if (pull->end.manifest && source_gathers(pull))
            pull->flow.fragment_use = SUBVOLUME_REPAIR;
        return;
    }

    if (label_is_fragment(path_label(pull->flow.op.file)))
        pull->flow.fragment_use = SUBVOLUME_REPAIR; /* reserve_space() may allow less. */
    pull->watch = loop_timer_new(http_request_loop(pull->flow.req), watch_master, pull);
    watch_master(pull);
}

static enum status pull_check_headers(struct pull *pull)
{
    struct http_request *req = pull->flow.req;
    const struct path *path = pull->flow.path;
    struct access_list *masters = pull->flow.service->masters;

    /* Only masters may request a copy. Otherwise, any client could make this server connect to any
     * address. If there is a cluster secret, routes.c has already authenticated the request. */
    pull->authorized = secret_is_set() || access_list_contains(masters, http_request_peer(req));
    if (!pull->authorized && !access_list_may_resolve(masters))
        return ST_FORBIDDEN;

    if (http_request_has_body(req) || path->directory || path->file[0] == '\0')
        return ST_BAD_REQUEST;

    enum status st = parse_copy_from(pull);
    if (!st)
        st = parse_range(pull);
    if (!st)
        st = parse_timeout(pull);
    if (!st)
        parse_erasure_headers(pull);
    if (!st)
        st = take_time(pull);
    if (!st && pull->own_headers)
        st = take_request_headers(pull);
    if (!st)
        st = flow_admit(&pull->flow, SUBVOLUME_WRITE, 0);
    return st;
}

/* --- On the pull's thread --- */

static bool is_too_large(const struct pull *pull, uint64_t size)
{
    unsigned long long max_size = pull->flow.service->config->max_value;
    return max_size && size > max_size;
}

/* Returns true if the disk has a replica of the object whose fragment is being pulled. */
static bool has_replica(const struct pull *pull)
{
    struct store_op op = pull->flow.op;
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    if (name_parse(op.file, strlen(op.file), &key, &generation, &naming, &label))
        return false;

    /* A fragment's name does not show whether the replica is named as minikeyvalue names it, so
     * both namings are tried for generation 0. */
    const enum naming namings[] = {naming, NAMING_MKV};
    bool found = false;
    for (size_t i = 0; i < (generation ? 1U : 2U) && !found; i++) {
        SCOPED_BUF path = {};
        struct store_object replica;
        if (!name_path(&path, &key, generation, namings[i], REPLICA_LABEL)) {
            op.file = buf_text(&path) + 1;
            found = !store_open(&op, &replica);
        }
        if (found)
            local_copy_close(&op, &replica);
    }
    return found;
}

/* Sets aside the space for a fragment that may use the reserve; see the top of this file. */
static enum status reserve_space(struct pull *pull, uint64_t size)
{
    const struct store_op *op = &pull->flow.op;
    struct subvolume *sub = subvolumes_find(op->disks, op->subvolume);
    assert(sub); /* writing_begin() has entered the disk. */
    enum status st =
        subvolume_reserve_space(sub, op->converts ? SUBVOLUME_CONVERT : SUBVOLUME_REPAIR, size);
    if (st == ST_NO_SPACE && op->converts && has_replica(pull))
        st = subvolume_reserve_space(sub, SUBVOLUME_REPAIR, size);
    pull->reserved_disk = st ? NULL : sub;
    pull->reserved = size;
    return st;
}

/* Creates the temporary file. An object that cannot fit is refused before its first byte is
 * written. */
static enum status begin_writing(struct pull *pull, uint64_t size)
{
    if (is_too_large(pull, size))
        return ST_TOO_LARGE;

    bool reserves = pull->flow.fragment_use != SUBVOLUME_WRITE;
    enum status st = reserves ? ST_OK : flow_admit(&pull->flow, SUBVOLUME_WRITE, size);
    if (!st)
        st = writing_begin(&pull->writing, &pull->flow.op);
    if (!st && reserves)
        st = reserve_space(pull, size);
    else if (!st)
        st = flow_check_space(&pull->flow, size);

    /* Bypass the page cache. Copying the data into it would cost more CPU time than hashing the
     * data, and would evict data that clients need. The object is therefore not added to the
     * verified cache, which applies only to data in the page cache. */
    if (!st)
        writing_bypass_cache(pull->writing);
    return st;
}

/* Checks that the source has sent exactly the wanted range of the right object. A range cannot be
 * compared with the MD5 here, so the source must have verified it. */
static enum status check_range_response(const struct pull *pull, const struct http_call *source)
{
    const char *range = http_call_header(source, "Content-Range");
    const char *etag = http_call_header(source, "ETag");
    const char *slash = range ? strchr(range, '/') : NULL;
    uint64_t size;
    if (!slash || !decimal_parse(slash + 1, &size))
        return ST_PEER;
    if (pull->last >= size)
        return ST_RANGE;

    if (http_call_status(source) != 206 || pull->length != pull->last - pull->first + 1 ||
        (size > CHECKSUMS_ABOVE && !http_call_header(source, HEADER_VERIFIED)))
        return ST_PEER;
    if (http_call_header(source, HEADER_DIGEST)) /* Without an MD5, it may be another object. */
        return ST_PEER;
    return etag && strstr(etag, pull->expected) ? ST_OK : ST_DIGEST;
}

/* Sets the time by which the transfer must end. A fragment gets K times as long for its bytes,
 * because its source may have to receive K others to compute it. */
static void set_deadline(struct pull *pull)
{
    struct label label = path_label(pull->flow.op.file);
    uint64_t bytes = pull->length * (label_is_fragment(label) ? label.code.data : 1);
    pull->deadline_ms = loop_now_ms() + DEADLINE_MS + pull->timeout_ms + bytes / BYTES_PER_MS;
}

/* Returns true if `expected` is a block digest, which stands in for the MD5 (gather_plan.h). */
static bool expects_digest(const struct pull *pull)
{
    const char *query = pull->plan;
    struct gather_plan plan;
    return query && gather_plan_parse(query, strlen(query), &plan) && gather_plan_lacks_md5(&plan);
}

/* Checks the source's response headers and creates the temporary file. */
static enum status begin_object(struct pull *pull, const struct http_call *source)
{
    const char *unreachable = http_call_header(source, HEADER_UNREACHABLE);
    if (unreachable && store_is_header_value(unreachable))
        (void)snprintf(pull->unreachable, sizeof pull->unreachable, "%s", unreachable);

    if (!decimal_parse(http_call_header(source, "Content-Length"), &pull->length) ||
        (!pull->has_range && http_call_status(source) != 200))
        return ST_PEER;
    enum status st = pull->has_range ? check_range_response(pull, source) : ST_OK;
    if (st)
        return st;

    if (!pull->own_headers) {
        set_type(pull, http_call_header(source, "Content-Type"));
        http_call_each_header(source, stored_headers_collect, &pull->headers);
        if (!pull->end.time_ms)
            pull->end.time_ms = last_modified_ms(source);
    }

    const char *expected = pull->has_range || !pull->expected[0] ? NULL : pull->expected;
    if (expects_digest(pull))
        pull->end.expected_digest = expected;
    else
        pull->end.expected = expected;

    set_deadline(pull);
    return begin_writing(pull, pull->length);
}

static enum status write_chunk(struct pull *pull)
{
    enum status st = writing_add(pull->writing, pull->chunk, pull->filled);
    pull->filled = 0;
    if (st)
        return st;
    return advance(pull, PULL_RUNNING);
}

static bool source_data(void *arg, const char *data, size_t len)
{
    struct pull *pull = arg;
    enum status *st = &pull->flow.result;
    if (!pull->writing)
        *st = begin_object(pull, pull->fetcher->call);

    while (len && !*st) {
        size_t more = CHUNK_BYTES - pull->filled;
        more = more < len ? more : len;
        memcpy(pull->chunk + pull->filled, data, more);
        pull->filled += more;
        data += more;
        len -= more;
        if (pull->filled == CHUNK_BYTES)
            *st = write_chunk(pull);
    }
    return !*st;
}

/* Finishes the transfer. source_data() is never called for an empty object, so its file is created
 * here. */
static void source_ended(void *arg, struct http_call *source, enum status st)
{
    struct pull *pull = arg;
    if (st == ST_UNAVAILABLE) {
        const char *host = pull->url + url_scheme_length(pull->url);
        (void)snprintf(pull->unreachable, sizeof pull->unreachable, "%.*s", (int)strcspn(host, "/"),
                       host);
    }

    if (!pull->flow.result && st)
        pull->flow.result = st == ST_PEER_TIMEOUT || st == ST_NO_MEMORY ? st : ST_PEER;
    else if (!pull->flow.result && !pull->writing)
        pull->flow.result = begin_object(pull, source);

    pull->fetcher->call = NULL;
    loop_quit(pull->fetcher->loop);
}

/* Ends a fetch that has missed its deadline or was cancelled. It runs every CHECK_MS, because a
 * source that sends nothing must not hold up a cancelled pull, or the server's shutdown. */
static void check_fetch(void *arg)
{
    struct fetcher *fetcher = arg;
    struct pull *pull = fetcher->pull;
    if (!fetcher->call) /* The transfer has just ended. */
        return;

    enum status st = ST_PEER_TIMEOUT;
    if (loop_now_ms() < pull->deadline_ms)
        st = advance(pull, PULL_RUNNING);
    if (!st) {
        loop_timer_set(fetcher->timer, CHECK_MS);
        return;
    }
    pull->flow.result = st;
    loop_quit(fetcher->loop);
}

/* Returns an idle fetcher or a new one. Returns NULL if file descriptors run out. */
static struct fetcher *take_fetcher(struct pulls *pulls)
{
    (void)pthread_mutex_lock(&pulls->lock);
    struct fetcher *fetcher = pulls->fetchers;
    if (fetcher)
        pulls->fetchers = fetcher->next;
    (void)pthread_mutex_unlock(&pulls->lock);
    if (fetcher)
        return fetcher;

    fetcher = xcalloc(1, sizeof *fetcher);
    fetcher->loop = loop_new();
    if (fetcher->loop)
        fetcher->client = http_client_new(fetcher->loop, IDLE_CONNECTIONS);
    if (!fetcher->client) {
        fetcher_free(fetcher);
        return NULL;
    }

    fetcher->timer = loop_timer_new(fetcher->loop, check_fetch, fetcher);
    return fetcher;
}

/* Downloads the object into the temporary file. The MD5 of a whole object is checked on this side,
 * so the request then turns off verification at the source. The source of a fragment still verifies
 * it, because nothing else would report that it is corrupt. */
static void fetch(struct pull *pull)
{
    char range[64];
    (void)snprintf(range, sizeof range, "Range: bytes=%" PRIu64 "-%" PRIu64, pull->first,
                   pull->last);
    const char *check = pull->end.manifest || source_gathers(pull) ? NULL : HEADER_CHECK ": none";
    const char *const headers[] = {HEADER_INTERNAL ": 1", pull->has_range ? range : check, NULL};
    const struct http_call_spec spec = {
        .method = "GET",
        .url = pull->url,
        .headers = headers,
        .write = source_data,
        .done = source_ended,
        .arg = pull,
        .connect_timeout_ms = pull->timeout_ms,
        .stall_ms = pull->timeout_ms,
    };

    struct pulls *pulls = pull->flow.service->pulls;
    struct fetcher *fetcher = take_fetcher(pulls);
    if (!fetcher) {
        pull->flow.result = ST_BUSY;
        return;
    }

    pull->fetcher = fetcher;
    fetcher->pull = pull;
    fetcher->call = http_call_start(fetcher->client, &spec);
    set_deadline(pull);
    loop_timer_set(fetcher->timer, CHECK_MS);
    loop_run(fetcher->loop);
    loop_timer_clear(fetcher->timer);

    if (fetcher->call)
        http_call_cancel(fetcher->call);

    /* Keep the fetcher, with its open connections, for a later pull. */
    SCOPED_LOCK(&pulls->lock);
    fetcher->next = pulls->fetchers;
    pulls->fetchers = fetcher;
}

/* Checks for free space and cancellation after each chunk, because other writers may fill the disk
 * in the meantime. */
static enum status copy_progress(void *arg, size_t added)
{
    struct pull *pull = arg;
    pull->length += added;
    if (pull->must_share && !writing_may_share(pull->writing))
        return ST_NO_SPACE;

    /* While a join moves its parts, it has no write yet, and reserves the space of each part. */
    bool needs_space = pull->writing && !writing_has_just_shared(pull->writing);
    enum status st = flow_admit(&pull->flow, SUBVOLUME_WRITE, needs_space ? added : 0);
    if (st)
        return st;
    return advance(pull, PULL_RUNNING);
}

static void report_source(void *arg, const struct store_op *source)
{
    const struct pull *pull = arg;
    scrub_suspect(pull->flow.service->scrub, source->subvolume, source->file);
}

static bool source_is_reported(void *arg, const struct store_op *source)
{
    const struct pull *pull = arg;
    return scrub_is_suspect(pull->flow.service->scrub, source->subvolume, source->file);
}

static struct local_copy local_copy_for(struct pull *pull)
{
    return (struct local_copy){.backfills = pull->flow.service->backfills,
                               .chunk = pull->chunk,
                               .progress = copy_progress,
                               .report = report_source,
                               .is_reported = source_is_reported,
                               .arg = pull};
}

/* Gives the new object the MD5 of its only source, instead of computing it. */
static void inherit_md5(struct pull *pull, const char md5[MD5_HEX + 1])
{
    memcpy(pull->expected, md5, sizeof pull->expected);
    pull->end.given_md5 = pull->expected;
    writing_skip_md5(pull->writing);
}

/* Begins the write, and asks for only as much space as the parts that must be copied will take. */
static enum status begin_join(struct pull *pull, struct join *join, bool defers_md5)
{
    if (is_too_large(pull, join->size))
        return ST_TOO_LARGE;

    /* Continue an early join, unless most bytes are already in their places in a shared file. An
     * early join is a second copy of the parts, so that copy must fit. */
    bool copy_fits = flow_check_space(&pull->flow, join->size) == ST_OK;
    bool is_mostly_placed = join->placed_size > join->size / 2;
    if (defers_md5 && join->parts > 1 && copy_fits && !is_mostly_placed)
        pull->writing = join_adopt(join, pull->flow.service->early_joins);
    if (pull->writing)
        return flow_admit(&pull->flow, SUBVOLUME_WRITE, join->size - join->adopted_size);

    /* Move the ordinary parts even if a copy of only those would fit. If the join failed after it
     * had taken the shared file, the next attempt would have to copy all parts. */
    if (!copy_fits && join->parts > 1 && join->placed < join->parts) {
        enum status st = join_move_to_places(join);
        if (st)
            return st;
    }

    /* If a copy of the parts would not fit, the join can still succeed by sharing their blocks. */
    if (!join->placed) {
        pull->must_share = !join->is_unaligned && flow_check_space(&pull->flow, join->size);
        return begin_writing(pull, pull->must_share ? 0 : join->size);
    }

    enum status st = begin_writing(pull, join->size - join->placed_size);
    if (!st)
        st = join_take_placed(join, pull->writing);
    if (!st)
        st = flow_check_space(&pull->flow, join->size - join->placed_size);
    return st;
}

static enum status join_local_parts(struct pull *pull)
{
    struct local_copy copy = local_copy_for(pull);
    struct join join = {.op = &pull->flow.op, .copy = &copy, .list = buf_text(&pull->flow.body)};
    enum status st = join_measure(&join);
    bool later = header_is(pull, HEADER_MD5, "later");
    if (!st)
        st = begin_join(pull, &join, later);
    buf_free(&join.identities);
    if (st)
        return st;

    pull->length = join.adopted_size;
    copy.writing = pull->writing;
    if (join.parts == 1)
        inherit_md5(pull, join.md5);
    else if (later && !join.adopted)
        writing_defer_md5(pull->writing, join.size);
    return join_parts(&join);
}

static enum status copy_open_object(struct pull *pull, struct local_copy *copy,
                                    const struct store_op *op, const struct store_object *source)
{
    if (pull->has_range && pull->last >= source->size)
        return ST_RANGE;
    uint64_t length = pull->has_range ? pull->last - pull->first + 1 : source->size;
    enum status st = begin_writing(pull, length);
    if (st)
        return st;

    copy->writing = pull->writing;
    if (length == source->size && source->attributes.md5[0])
        inherit_md5(pull, source->attributes.md5);
    return local_copy_append(copy, op, source, pull->first, length);
}

static enum status copy_local_object(struct pull *pull)
{
    struct local_copy copy = local_copy_for(pull);
    struct store_op op = pull->flow.op;
    struct store_object source;
    struct path path;
    if (path_parse(&path, pull->url, strlen(pull->url)) || path.directory)
        return ST_BAD_REQUEST;

    op.subvolume = path.subvolume;
    op.file = path.file;
    enum status st = local_copy_open(&copy, &op, pull->expected, &source);
    if (st)
        return st;

    st = copy_open_object(pull, &copy, &op, &source);
    local_copy_close(&op, &source);
    return st;
}

static void pull_work(void *arg)
{
    struct pull *pull = arg;
    enum status *st = &pull->flow.result;
    const char *peer = http_request_peer(pull->flow.req); /* Valid until the response is sent. */
    if (!pull->authorized)
        pull->authorized = access_list_resolve_peer(pull->flow.service->masters, peer);
    if (!pull->authorized) {
        *st = ST_FORBIDDEN;
        return;
    }

    const char *query = pull->url ? strchr(pull->url, '?') : NULL;
    pull->plan = query ? query + 1 : NULL;
    pull->chunk = aligned_alloc(WRITING_BLOCK, CHUNK_BYTES);
    *st = pull->chunk ? advance(pull, PULL_RUNNING) : ST_NO_MEMORY;

    if (!*st && !pull->url)
        *st = join_local_parts(pull);
    else if (!*st && pull->url[0] == '/')
        *st = copy_local_object(pull);
    else if (!*st)
        fetch(pull);

    if (!*st && pull->filled)
        *st = write_chunk(pull);
    if (!*st)
        *st = advance(pull, PULL_FINISHING);
    if (*st) {
        writing_abort(pull->writing);
        return;
    }

    pull->end.type = pull->type[0] ? pull->type : NULL;
    pull->end.headers = pull->headers.len ? buf_text(&pull->headers) : NULL;
    *st = writing_finish(pull->writing, &pull->end);
}

/* --- The response --- */

/*
 * Returns true if a pull with a plan has failed for a reason that may pass, such as a busy source.
 * A wrong MD5 counts only if the gather has reported such a reason. A failed response counts unless
 * the gather has reported a lasting one.
 */
static bool has_passing_failure(const struct pull *pull)
{
    if (!pull->plan || pull->unreachable[0])
        return false;
    if (pull->flow.result == ST_DIGEST)
        return pull->trouble == GATHER_PASSING;
    return pull->flow.result == ST_PEER && pull->trouble != GATHER_LASTING;
}

static void refuse(const struct pull *pull)
{
    struct http_request *req = pull->flow.req;
    if (pull->unreachable[0])
        http_reply_header(req, HEADER_UNREACHABLE, pull->unreachable);
    if (pull->flow.result == ST_CONFLICT && pull->flow.op.converts)
        http_reply_status(req, ST_CONFLICT, "a different file has this name");
    else if (has_passing_failure(pull))
        http_reply_status(req, ST_PEER_TIMEOUT, "a source is unavailable; try again later");
    else
        flow_refuse(req, pull->flow.result);
}

static void pull_finish(void *arg)
{
    struct pull *pull = arg;
    struct http_request *req = pull->flow.req;
    struct service *service = pull->flow.service;
    struct pull **link = &service->pulls->first;

    /* Leave the list first, because `plan` points into the request, which ends with the
     * response. */
    (void)pthread_mutex_lock(&service->pulls->lock);
    while (*link != pull)
        link = &(*link)->next;
    *link = pull->next;
    (void)pthread_mutex_unlock(&service->pulls->lock);

    if (pull->reserved_disk)
        subvolume_release_space(pull->reserved_disk, pull->reserved);

    if (pull->flow.result == ST_FORBIDDEN && !pull->authorized) {
        /* After a 403, the master silently falls back to copying objects itself. So explain the
         * fix, both in the log and in the response. */
        char advice[ACCESS_LIST_ADVICE];
        access_list_refuse(service->masters, http_request_peer(req), advice);
        http_reply_status(req, ST_FORBIDDEN, advice);
    } else if (pull->flow.result) {
        log_event(LOG_WARN, "pull", "request=%s path=\"%s\" source=\"%s\" error=\"%s\"",
                  http_request_id(req), pull->flow.path->text, pull->url ? pull->url : "parts",
                  status_text(pull->flow.result));
        refuse(pull);
    } else {
        atomic_fetch_add(&service->counters.bytes_written, pull->length);
        if (pull->end.md5[0])
            http_reply_header(req, "Content-MD5", pull->end.md5);
        http_reply_header(req, HEADER_DIGEST, pull->end.digest);
        http_reply(req, pull->end.replaced ? 204 : 201, NULL, 0);
    }

    loop_timer_free(pull->watch);
    buf_free(&pull->headers);
    free(pull->chunk);
    flow_free(&pull->flow);
}
