/*
 * PUT /path with `Larder-Copy-From: MD5 URL`: fetches the value from another volume and stores it,
 * if it has that MD5. So a copy does not pass through the master that wants it.
 *
 * pull_start: the head is checked → pull_work (on a thread for this, so that a source that hangs
 * keeps no request from a disk): the source's answer goes chunk by chunk into the temp file
 * (pull_take), which is made durable → pull_finish: 201 or 204, with the MD5.
 *
 * POST /path with `Larder-Joined` goes the same way with another source: the parts of an upload,
 * which are on this disk, and which its body names (join.h).
 *
 * Failures: 403 for anybody but a master of ours (for one who is not known the names of the masters
 * may be resolved first, on the thread); 502 and 504 where the source has not got it or
 * stands still; 422 where it is not what the index says; those of any PUT. Nothing is stored then.
 * The master may be gone before it ends: it removes what it gave up (DELETE), and a DELETE gives up
 * what is still under way for its path, so nothing turns up after it.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/log.h"
#include "common/base/md5.h"
#include "common/base/text.h"
#include "common/format/key.h"
#include "common/format/scheme.h"
#include "common/format/stored_headers.h"
#include "common/http/http_client.h"
#include "common/http/http_server.h"
#include "volume/config.h"
#include "volume/disk/disk_queue.h"
#include "volume/masters/access_list.h"
#include "volume/objects/join.h"
#include "volume/objects/writing.h"
#include "volume/requests/flow.h"
#include "volume/requests/requests.h"
#include "volume/scrub/scrub.h"
#include "volume/service.h"

enum {
    /* Of each disk. A copy's cost is a core's share of hashing and writing, and one fsync's wait,
     * so more threads would only take memory. A master that is told to come again copies by itself,
     * sooner than a long queue would. */
    THREADS = 12,
    WAITING = 64,
    CHUNK_BYTES = 1024 * 1024,
    PARTS_BYTES = 16 * 1024 * 1024, /* of their list: 10,000 with the longest names */
    IDLE_CONNECTIONS = 4,           /* of a thread, to other volumes */
    /* As the master has it when the bytes pass through it: a source that is silent for so long is
     * given up. It is also the time to connect in. */
    STALL_MS = 3000,
    /* For all of it, so that a source which trickles holds no thread for long: so much, and a
     * millisecond for each so many bytes. The master waits a little longer (larder-protocol(7),
     * 'Copies'). */
    DEADLINE_MS = 30000,
    BYTES_PER_MS = 1024
};

enum pull_state {
    PULL_RUNNING,
    PULL_FINISHING, /* the value is about to get its name, and nobody can stop it */
    PULL_CANCELLED  /* by a DELETE, which can rely on it that nothing turns up afterwards */
};

/* What a thread asks sources with; kept from copy to copy, with its connections. */
struct fetcher {
    struct fetcher *next; /* of those that nobody uses */
    struct pull *pull;    /* that uses it */
    struct http_call *call;
    struct loop *loop;
    struct http_client *client;
    struct loop_timer *deadline;
};

struct pulls {
    struct disk_queues *queues;
    pthread_mutex_t lock; /* guards the rest, and the pulls' states; held for a moment only */
    bool stopped;
    struct pull *first; /* of those under way */
    struct fetcher *fetchers;
};

struct pull {
    struct flow flow;
    enum pull_state state;
    struct pull *next;
    char expected[MD5_HEX + 1];
    const char *url; /* into the request's field */
    bool authorized; /* who asks is a master of ours; else the thread looks */
    /* The thread's: */
    struct fetcher *fetcher;
    struct writing *writing;
    char *chunk;
    size_t filled;
    uint64_t length; /* of the value */
    char type[META_TYPE_MAX + 1];
    struct buf headers; /* that are kept with it */
    struct writing_end end;
};

static enum status pull_check_headers(struct pull *pull);
static void pull_work(void *arg); /* on a thread of its own */
static void pull_finish(void *arg);

/* --- Those under way --- */

static void fetcher_free(struct fetcher *fetcher)
{
    http_client_free(fetcher->client);
    loop_timer_free(fetcher->deadline);
    loop_free(fetcher->loop);
    free(fetcher);
}

struct pulls *pulls_new(void)
{
    struct pulls *pulls = calloc(1, sizeof *pulls);
    if (!pulls)
        return NULL;
    (void)pthread_mutex_init(&pulls->lock, NULL);
    pulls->queues = disk_queues_new(THREADS, WAITING, NULL);
    if (pulls->queues)
        return pulls;
    pulls_free(pulls);
    return NULL;
}

void pulls_stop(struct pulls *pulls)
{
    (void)pthread_mutex_lock(&pulls->lock);
    pulls->stopped = true;
    (void)pthread_mutex_unlock(&pulls->lock);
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

/* From one state to the other in one look at both: a DELETE comes before it or after it. ST_CLOSED:
 * it was given up. */
static enum status advance(struct pull *pull, enum pull_state state)
{
    struct pulls *pulls = pull->flow.service->pulls;
    (void)pthread_mutex_lock(&pulls->lock);
    bool running = !pulls->stopped && pull->state == PULL_RUNNING;
    if (running)
        pull->state = state;
    (void)pthread_mutex_unlock(&pulls->lock);
    return running ? ST_OK : ST_CLOSED;
}

/* All of that path: two masters may have asked for the same. */
bool pull_cancel(const struct flow *flow)
{
    struct pulls *pulls = flow->service->pulls;
    bool cancelled = true;
    (void)pthread_mutex_lock(&pulls->lock);
    for (struct pull *pull = pulls->first; pull; pull = pull->next) {
        if (pull->flow.at.subvolume != flow->at.subvolume ||
            strcmp(pull->flow.at.file, flow->at.file) != 0)
            continue;
        if (pull->state == PULL_RUNNING)
            pull->state = PULL_CANCELLED;
        cancelled = cancelled && pull->state == PULL_CANCELLED;
    }
    (void)pthread_mutex_unlock(&pulls->lock);
    return cancelled;
}

/* --- The head --- */

static void parts_ended(void *arg, enum status st)
{
    struct pull *pull = arg;
    const char *type = http_request_header(pull->flow.req, "Content-Type");
    (void)snprintf(pull->type, sizeof pull->type, "%s", type ? type : "");
    pull->authorized = true; /* who may PUT may join: no connection is opened for him */
    if (pull->flow.body.len > PARTS_BYTES ||
        (!st && (pull->flow.path->directory || !pull->flow.path->file[0])))
        st = ST_BAD_REQUEST;
    if (!st)
        st = flow_headers(&pull->flow, &pull->headers);
    if (!st)
        st = flow_admit(&pull->flow, SUBVOLUME_WRITE, 0);
    flow_run(&pull->flow, st, pull_work, pull_finish);
}

void pull_start(struct service *service, struct http_request *req, struct path *path)
{
    struct pulls *pulls = service->pulls;
    struct pull *pull = flow_new(sizeof *pull, service, req, path);
    if (!pull)
        return;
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

/* The path in the URL; NULL where it is none. It is sent on in a request of ours: no blank may end
 * it there, and a query would let anything stand before a value's name. */
static const char *target_of(const char *url)
{
    size_t scheme = url_scheme_in(url);
    if (!scheme || strpbrk(url, "@?# \t"))
        return NULL;
    const char *host = url + scheme;
    return *host == '/' ? NULL : strchr(host, '/');
}

/* "MD5 URL". A copy has the same name everywhere; only what is before it may differ. */
static enum status parse_copy_from(struct pull *pull)
{
    const char *header = http_request_header(pull->flow.req, "Larder-Copy-From");
    char md5[MD5_HEX + 1] = "";
    struct key key;
    size_t prefix, source_prefix;
    if (strcspn(header, " ") != MD5_HEX || header[MD5_HEX] != ' ')
        return ST_BAD_REQUEST;
    memcpy(md5, header, MD5_HEX);
    pull->url = header + MD5_HEX + 1;
    const char *target = target_of(pull->url);
    if (!target || md5_parse(md5, pull->expected))
        return ST_BAD_REQUEST;
    struct path *source = malloc(sizeof *source);
    if (!source)
        return ST_NO_MEMORY;
    enum status st = path_parse(source, target, strlen(target));
    if (!st &&
        (path_key(pull->flow.path, &key, &prefix) || path_key(source, &key, &source_prefix) ||
         strcmp(pull->flow.path->text + prefix, source->text + source_prefix) != 0))
        st = ST_BAD_REQUEST;
    free(source);
    return st;
}

static enum status pull_check_headers(struct pull *pull)
{
    struct http_request *req = pull->flow.req;
    const struct path *path = pull->flow.path;
    struct access_list *masters = pull->flow.service->masters;
    /* Else anybody could have us open connections to whomever he likes. With a secret, only what is
     * signed comes here. */
    pull->authorized = secret_is_set() || access_list_know(masters, http_request_peer(req));
    if (!pull->authorized && !access_list_may_look(masters))
        return ST_FORBIDDEN;
    if (http_request_has_body(req) || path->directory || path->file[0] == '\0')
        return ST_BAD_REQUEST;
    enum status st = parse_copy_from(pull);
    return st ? st : flow_admit(&pull->flow, SUBVOLUME_WRITE, 0);
}

/* --- On the thread --- */

/* The head of the source's answer is here: what only that tells. */
static enum status begin_object(struct pull *pull, const struct http_call *source)
{
    unsigned long long max_size = pull->flow.service->config->max_value;
    const char *type = http_call_header(source, "Content-Type");
    if (http_call_status(source) != 200 ||
        !decimal_parse(http_call_header(source, "Content-Length"), &pull->length))
        return ST_PEER;
    if (max_size && pull->length > max_size)
        return ST_TOO_LARGE;
    enum status st = flow_admit(&pull->flow, SUBVOLUME_WRITE, pull->length);
    http_call_each_header(source, stored_headers_collect, &pull->headers);
    if (!st)
        st = buf_ok(&pull->headers) ? writing_begin(&pull->writing, &pull->flow.at) : ST_NO_MEMORY;
    if (!st)
        st = flow_check_space(&pull->flow, pull->length);
    if (st)
        return st;
    (void)snprintf(pull->type, sizeof pull->type, "%s", type ? type : "");
    loop_timer_set(pull->fetcher->deadline, DEADLINE_MS + pull->length / BYTES_PER_MS);
    /* Copying it into the page cache took more of a processor than hashing it, and drove out what
     * readers ask for. So it is not `trusted` either: that counts only for what is there. */
    writing_bypass_cache(pull->writing);
    return ST_OK;
}

static enum status write_chunk(struct pull *pull)
{
    enum status st = writing_add(pull->writing, pull->chunk, pull->filled);
    pull->filled = 0;
    return st ? st : advance(pull, PULL_RUNNING);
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

/* An empty value has not been taken. */
static void source_ended(void *arg, struct http_call *source, enum status st)
{
    struct pull *pull = arg;
    if (!pull->flow.result && st)
        pull->flow.result = st == ST_PEER_TIMEOUT || st == ST_NO_MEMORY ? st : ST_PEER;
    else if (!pull->flow.result && !pull->writing)
        pull->flow.result = begin_object(pull, source);
    pull->fetcher->call = NULL;
    loop_quit(pull->fetcher->loop);
}

static void source_timed_out(void *arg)
{
    struct fetcher *fetcher = arg;
    fetcher->pull->flow.result = ST_PEER_TIMEOUT;
    loop_quit(fetcher->loop);
}

/* NULL: no memory. */
static struct fetcher *take_fetcher(struct pulls *pulls)
{
    (void)pthread_mutex_lock(&pulls->lock);
    struct fetcher *fetcher = pulls->fetchers;
    if (fetcher)
        pulls->fetchers = fetcher->next;
    (void)pthread_mutex_unlock(&pulls->lock);
    if (fetcher || !(fetcher = calloc(1, sizeof *fetcher)))
        return fetcher;
    fetcher->loop = loop_new();
    if (fetcher->loop) {
        fetcher->client = http_client_new(fetcher->loop, IDLE_CONNECTIONS);
        fetcher->deadline = loop_timer_new(fetcher->loop, source_timed_out, fetcher);
    }
    if (fetcher->client && fetcher->deadline)
        return fetcher;
    fetcher_free(fetcher);
    return NULL;
}

/* Its bytes are compared with the MD5 here; the source need not do it, too. */
static void fetch(struct pull *pull)
{
    static const char *const headers[] = {"Larder-Internal: 1", "Larder-Check: none", NULL};
    const struct http_call_spec spec = {
        .method = "GET",
        .url = pull->url,
        .fields = headers,
        .write = source_data,
        .done = source_ended,
        .arg = pull,
        .connect_timeout_ms = STALL_MS,
        .stall_ms = STALL_MS,
    };
    struct pulls *pulls = pull->flow.service->pulls;
    struct fetcher *fetcher = take_fetcher(pulls);
    if (!fetcher) {
        pull->flow.result = ST_NO_MEMORY;
        return;
    }
    pull->fetcher = fetcher;
    fetcher->pull = pull;
    fetcher->call = http_call_start(fetcher->client, &spec);
    if (fetcher->call) {
        loop_timer_set(fetcher->deadline, DEADLINE_MS);
        loop_run(fetcher->loop);
        loop_timer_clear(fetcher->deadline);
    } else {
        pull->flow.result = ST_NO_MEMORY;
    }
    if (fetcher->call)
        http_call_cancel(fetcher->call);
    (void)pthread_mutex_lock(&pulls->lock);
    fetcher->next = pulls->fetchers;
    pulls->fetchers = fetcher;
    (void)pthread_mutex_unlock(&pulls->lock);
}

/* Other writers may use up the free space while the parts are copied. */
static enum status join_progress(void *arg, size_t added)
{
    struct pull *pull = arg;
    pull->length += added;
    enum status st = flow_admit(&pull->flow, SUBVOLUME_WRITE, added);
    return st ? st : advance(pull, PULL_RUNNING);
}

static void part_is_suspect(void *arg, const char *path)
{
    const struct pull *pull = arg;
    scrub_suspect(pull->flow.service->scrub, pull->flow.at.subvolume, path);
}

/* An object that cannot fit is refused before its first byte is written. */
static enum status join_local_parts(struct pull *pull)
{
    unsigned long long max_size = pull->flow.service->config->max_value;
    const char *parts = buf_text(&pull->flow.body);
    struct join join = {.at = &pull->flow.at,
                        .chunk = pull->chunk,
                        .chunk_bytes = CHUNK_BYTES,
                        .goes_on = join_progress,
                        .suspect = part_is_suspect,
                        .arg = pull};
    enum status st = join_measure(&join, parts);
    if (!st)
        st = max_size && join.size > max_size ? ST_TOO_LARGE
                                              : flow_admit(&pull->flow, SUBVOLUME_WRITE, join.size);
    if (!st)
        st = writing_begin(&pull->writing, &pull->flow.at);
    join.value = pull->writing;
    return st ? st : join_parts(&join, parts);
}

static void pull_work(void *arg)
{
    struct pull *pull = arg;
    enum status *st = &pull->flow.result;
    const char *peer = http_request_peer(pull->flow.req); /* stays until it is answered */
    if (!pull->authorized && !access_list_look_up(pull->flow.service->masters, peer)) {
        *st = ST_FORBIDDEN;
        return;
    }
    pull->chunk = aligned_alloc(WRITING_BLOCK, CHUNK_BYTES);
    *st = pull->chunk ? advance(pull, PULL_RUNNING) : ST_NO_MEMORY;
    if (!*st && pull->url)
        fetch(pull);
    else if (!*st)
        *st = join_local_parts(pull);
    if (!*st && pull->filled)
        *st = write_chunk(pull);
    if (!*st)
        *st = advance(pull, PULL_FINISHING);
    if (*st) {
        writing_abort(pull->writing);
        return;
    }
    pull->end.type = pull->type[0] ? pull->type : NULL;
    pull->end.fields = pull->headers.len ? buf_text(&pull->headers) : NULL;
    pull->end.expected = pull->url ? pull->expected : NULL;
    *st = writing_finish(pull->writing, &pull->end);
}

/* --- The end --- */

static void pull_finish(void *arg)
{
    struct pull *pull = arg;
    struct http_request *req = pull->flow.req;
    struct service *service = pull->flow.service;
    struct pull **link = &service->pulls->first;
    if (pull->flow.result == ST_FORBIDDEN) {
        /* The master copies by itself then, and would do so for ever: so both sides are told what
         * to do. */
        char advice[ACCESS_LIST_ADVICE];
        access_list_refuse(service->masters, http_request_peer(req), advice);
        http_reply_status(req, ST_FORBIDDEN, advice);
    } else if (pull->flow.result) {
        log_event(LOG_WARN, "pull", "request=%s path=\"%s\" source=\"%s\" error=\"%s\"",
                  http_request_id(req), pull->flow.path->text, pull->url ? pull->url : "parts",
                  status_text(pull->flow.result));
        flow_refuse(req, pull->flow.result);
    } else {
        atomic_fetch_add(&service->counters.bytes_written, pull->length);
        http_reply_header(req, "Content-MD5", pull->end.md5);
        http_reply(req, pull->end.replaced ? 204 : 201, NULL, 0);
    }
    (void)pthread_mutex_lock(&service->pulls->lock);
    while (*link != pull)
        link = &(*link)->next;
    *link = pull->next;
    (void)pthread_mutex_unlock(&service->pulls->lock);
    buf_free(&pull->headers);
    free(pull->chunk);
    flow_free(&pull->flow);
}
