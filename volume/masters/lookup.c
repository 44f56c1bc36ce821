/*
 * Asks a master for the MD5 and stored headers of a file that has lost its extended attributes (see
 * lookup.h). Lookups have their own thread pool, so a slow master does not occupy a disk's threads.
 *
 * A file without an MD5 attribute may have been truncated. The response to a server therefore
 * has `Larder-Unverified: size` if no master gave a definite response, or if the index has the MD5
 * but no size and the whole file has not been verified. A HEAD has `Larder-Unverified: seal` if a
 * fragment has not been compared with the manifest that the index supplied.
 */
#include "volume/masters/lookup.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/name.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/masters/access_list.h"
#include "volume/masters/master_request.h"

enum {
    THREADS = 8,
    /* A GET waits for the lookup. The GET may come from another volume, and would time out if this
     * limit were long. */
    TIMEOUT_MS = 2500,
    QUEUED_MAX_MS = 10000, /* after this wait, the lookup fails */
    SKIP_MASTER_MS = 10000,
    SKIP_FILE_MS = 60000,
    SKIPS = 64 * 1024,
    NOT_SUPPORTED = 404 /* also used if no master is known, or if it is not larder's */
};

struct lookups {
    struct access_list *masters;
    struct pool *pool;
    pthread_mutex_t lock;               /* guards the members below */
    struct http_fetcher *idle[THREADS]; /* fetchers that keep their connections between lookups */
    unsigned idle_count;
    /* A hash table of what to skip for a while: files without a known MD5, and masters that hang or
     * refuse the request. A new entry replaces the one in its slot, which only costs an extra
     * request. */
    struct skip {
        uint64_t hash, until_ms;
        int status; /* the HTTP status to assume meanwhile; 0 if there was no response */
    } skips[SKIPS];
};

struct lookups *lookups_new(struct access_list *masters)
{
    struct lookups *lookups = xcalloc(1, sizeof *lookups);
    (void)pthread_mutex_init(&lookups->lock, NULL);
    lookups->masters = masters;
    lookups->pool = pool_new(THREADS, THREADS);
    if (!lookups->pool) {
        lookups_free(lookups);
        return NULL;
    }
    return lookups;
}

void lookups_free(struct lookups *lookups)
{
    if (!lookups)
        return;

    pool_free(lookups->pool);
    while (lookups->idle_count)
        http_fetcher_free(lookups->idle[--lookups->idle_count]);
    (void)pthread_mutex_destroy(&lookups->lock);
    free(lookups);
}

/* --- Skipping files and masters --- */

static void skip(struct lookups *lookups, uint64_t hash, unsigned ms, int status)
{
    SCOPED_LOCK(&lookups->lock);
    lookups->skips[hash % SKIPS] = (struct skip){hash, loop_now_ms() + ms, status};
}

static bool is_skipped(struct lookups *lookups, uint64_t hash, int *status)
{
    (void)pthread_mutex_lock(&lookups->lock);
    struct skip entry = lookups->skips[hash % SKIPS];
    (void)pthread_mutex_unlock(&lookups->lock);
    *status = entry.status;
    return entry.hash == hash && loop_now_ms() < entry.until_ms;
}

static uint64_t hash_file(const struct store_object *object)
{
    const struct verified_file file = store_identify(object);
    return hash_bytes(0, (const char *)&file, sizeof file);
}

bool lookup_is_needed(struct lookups *lookups, const struct lookup *lookup)
{
    const struct store_attributes *attributes = &lookup->object->attributes;
    struct subvolume_report disk;
    int status;
    if (store_content_hash(attributes)[0] || attributes->malformed ||
        is_skipped(lookups, hash_file(lookup->object), &status))
        return false;

    subvolume_report(subvolumes_find(lookup->op->disks, lookup->op->subvolume), &disk);
    return !disk.no_attributes || label_is_fragment(path_label(lookup->op->file));
}

/* --- The request --- */

static struct http_fetcher *take_fetcher(struct lookups *lookups)
{
    struct http_fetcher *fetcher = NULL;
    (void)pthread_mutex_lock(&lookups->lock);
    if (lookups->idle_count)
        fetcher = lookups->idle[--lookups->idle_count];
    (void)pthread_mutex_unlock(&lookups->lock);

    if (!fetcher)
        fetcher = http_fetcher_new();
    return fetcher;
}

/* Keeps the fetcher, with its open connections, for the next lookup. */
static void return_fetcher(struct lookups *lookups, struct http_fetcher *fetcher)
{
    (void)pthread_mutex_lock(&lookups->lock);
    bool kept = fetcher && lookups->idle_count < THREADS;
    if (kept)
        lookups->idle[lookups->idle_count++] = fetcher;
    (void)pthread_mutex_unlock(&lookups->lock);
    if (!kept)
        http_fetcher_free(fetcher);
}

/*
 * Sends the request to one URL. Returns the HTTP status, or 0 if there is no response.
 *
 * A master that hangs, or that returns 401, 403 or 404, is skipped for SKIP_MASTER_MS. A master
 * that refuses the connection or returns 503 is not skipped. Asking it again costs little, and it
 * may be back for the next reader.
 */
static int send_to(const struct master_request *request, const struct http_call_spec *spec)
{
    struct lookups *lookups = request->arg;
    const char *url = spec->url;

    /* Ignore the query, which holds a redirect's short-lived signature. */
    size_t len = strcspn(url, "?");
    uint64_t hash = hash_bytes(0, url, len), began = loop_now_ms();
    int status;
    if (is_skipped(lookups, hash, &status))
        return status;

    enum status st = http_fetch(request->fetcher, spec);
    status = st ? 0 : http_fetch_status(request->fetcher);

    /* After a switch back, minikeyvalue has the master's address, and takes the route for a key. */
    if (status && status < 500 && !http_fetch_header(request->fetcher, HEADER_REQUEST_ID))
        status = NOT_SUPPORTED;

    bool hangs = !status && master_request_hung(request, began);
    if (hangs || status == 401 || status == 403 || status == 404) {
        skip(lookups, hash, SKIP_MASTER_MS, status);
        log_event(LOG_WARN, "lookup",
                  "url=%.*s status=%d error=\"files without an MD5 attribute cannot be verified, "
                  "because the master does not supply their MD5\" advice=\"check that it responds, "
                  "and has the same --secret\"",
                  (int)len, url, status);
    }
    return status;
}

/* Sends the request to a live master, and follows redirects to the key's shard and its leader.
 * Returns the HTTP status, or 0 if there is no response. */
static int send_request(struct lookups *lookups, struct http_fetcher *fetcher,
                        const struct buf *body)
{
    const struct master_request request = {
        .fetcher = fetcher,
        .method = "PUT",
        .path = ROUTE_REPLICA_INFO,
        .body = body,
        .timeout_ms = TIMEOUT_MS,
        .name_timeout_ms = TIMEOUT_MS,
        .send = send_to,
        .arg = lookups,
    };
    char master[ACCESS_LIST_ADDRESS];
    if (!access_list_live_master(lookups->masters, master))
        return NOT_SUPPORTED;
    return master_request_send(&request, master);
}

/* Sets the object's content type and stored headers from `text`, unless the file still has its
 * own. */
static void restore_headers(struct store_object *object, const char *text)
{
    SCOPED_BUF copy = {}, kept = {};
    buf_adds(&copy, text);

    char *at = copy.data;
    for (const char *name, *line; at && stored_headers_next(&at, &name, &line);) {
        if (strcmp(name, "Content-Type") != 0)
            (void)stored_headers_add(&kept, name, line);
        else if (!object->attributes.type[0] && store_is_header_value(line))
            (void)snprintf(object->attributes.type, sizeof object->attributes.type, "%s", line);
    }

    if (!object->headers[0])
        (void)snprintf(object->headers, sizeof object->headers, "%s", buf_text(&kept));
}

/* Fills in the lookup from a master's response, and sets `found` if that is valid. The response has
 * the MD5 on its first line, which may be followed by the object's metadata. */
static void parse_response(struct lookup *lookup, const char *text, uint64_t generation)
{
    char line[MD5_HEX + 1] = "", md5[MD5_HEX + 1];
    struct meta meta;
    if (strcspn(text, "\n") != MD5_HEX || !text[MD5_HEX])
        return;
    memcpy(line, text, MD5_HEX);
    if (md5_parse(line, md5))
        return;

    if (meta_decode(&meta, text + MD5_HEX + 1, generation, md5)) {
        restore_headers(lookup->object, meta.headers);
        lookup->object->index_time_ms = meta.time_ms;
        lookup->has_size = true;
        lookup->other_size = meta.stored_size != lookup->object->size;
    }

    memcpy(lookup->object->attributes.md5, md5, sizeof md5);
    lookup->found = true;
}

/* Takes a fragment's manifest, which also has its size. Returns false if there is none, because the
 * fragment must not get its MD5 back without its seal. */
static bool take_manifest(struct lookup *lookup, const char *text, struct label label)
{
    struct manifest manifest;
    if (!text || !manifest_parse(text, strlen(text), &manifest))
        return false;

    (void)snprintf(lookup->object->attributes.manifest, MANIFEST_TEXT, "%s", text);
    lookup->has_size = true;
    lookup->other_size = label_file_size(label, manifest.size) != lookup->object->size;
    return true;
}

void lookup_run(struct lookups *lookups, struct lookup *lookup)
{
    const struct store_op *op = lookup->op;
    SCOPED_BUF body = {};
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    size_t len;

    if (name_parse(op->file, strlen(op->file), &key, &generation, &naming, &label))
        return;

    json_begin(&body);
    json_put_text(&body, "id", subvolumes_id(op->disks));
    master_request_add_replica(&body, op->subvolume, op->file);
    json_close_object(&body);
    json_break(&body);

    struct http_fetcher *fetcher = take_fetcher(lookups);
    int status = 0;
    if (fetcher)
        status = send_request(lookups, fetcher, &body);

    if (status == 200) {
        bool is_usable = true;
        if (label_is_fragment(label))
            is_usable = take_manifest(lookup, http_fetch_header(fetcher, HEADER_MANIFEST), label);
        if (is_usable)
            parse_response(lookup, http_fetch_body(fetcher, &len), generation);
    } else if (status == 204) {
        skip(lookups, hash_file(lookup->object), SKIP_FILE_MS, status);
    }

    if (!lookup->found)
        lookup->object->attributes.manifest[0] = '\0';
    if (lookup->found && http_fetch_header(fetcher, HEADER_UNLINKED))
        lookup->object->attributes.unlinked = true;

    /* 204 means that the index has no MD5 for the file. A refusal says nothing about that. */
    lookup->failed = !lookup->found && status != 204 && status != NOT_SUPPORTED;
    return_fetcher(lookups, fetcher);
}

static void run_queued(void *arg)
{
    struct lookup *lookup = arg;
    if (loop_now_ms() - lookup->queued_ms < QUEUED_MAX_MS)
        lookup_run(lookup->lookups, lookup);
    else
        lookup->failed = true;
}

static void finished(void *arg)
{
    const struct lookup *lookup = arg;
    lookup->done(lookup->arg);
}

/* The queue is bounded by the number of requests that the server has admitted. */
void lookup_start(struct lookups *lookups, struct lookup *lookup, struct loop *loop,
                  void (*done)(void *arg), void *arg)
{
    lookup->lookups = lookups;
    lookup->queued_ms = loop_now_ms();
    lookup->done = done;
    lookup->arg = arg;
    lookup->job =
        (struct pool_job){.run = run_queued, .done = finished, .arg = lookup, .loop = loop};
    pool_continue(lookups->pool, &lookup->job);
}
