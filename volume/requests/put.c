/*
 * Handles PUT, which stores an object.
 *
 *   put_start        checks the headers, and refuses a bad request before its body is read
 *   put_received     collects the body in a chunk
 *   put_write_next   hands a full or final chunk to a job, while the next chunk fills
 *   put_write        (on the pool) appends the chunk to the temporary file (writing.c), and after
 *                    the last chunk, renames the file and makes it durable
 *   put_written      continues with the next chunk, or finishes
 *   put_finish       responds with 201, 204 or an error
 *
 * If the body ends with a trailer (common/protocol/trailer.h), the MD5 is taken from there instead
 * of being computed, and the object must match the trailer's block digest.
 *
 * A POST with Larder-Deposit takes the same steps, but leaves the temporary file for adopt.c. It
 * must have a trailer.
 *
 * An object that fits in one chunk needs only one job. Small objects that arrive for a disk at the
 * same time are written together by put_write_many() instead of put_write(); see disk_queue.h.
 *
 * If the upload fails or the client disconnects, the flow first waits for any job in progress,
 * because that job uses a chunk and the temporary file. Another job then removes the temporary
 * file, and the error is sent after that.
 *
 * Even the smallest write goes through a job. On the event loop, a disk that hangs would block the
 * clients of all other disks.
 *
 * Besides the errors in larder-protocol(7), 'Volume requests', a PUT can get these:
 *
 * - 400 if it has Content-Range, because partial writes are not supported. Also if Larder-Trailer
 *   is unknown, or if a body with a trailer is chunked or too short.
 * - 431 if the headers to be stored are too long.
 * - 501 if the body is aws-chunked, or the file system cannot store the headers.
 */
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/sysinfo.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/server/http_server.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "common/protocol/trailer.h"
#include "volume/config.h"
#include "volume/disk/buffer_pool.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/huge_pages.h"
#include "volume/objects/deposits.h"
#include "volume/objects/early_join.h"
#include "volume/objects/verified_cache.h"
#include "volume/objects/writing.h"
#include "volume/requests/flow.h"
#include "volume/requests/requests.h"
#include "volume/service.h"

/* An upload bypasses the page cache if its Content-Length is at least DIRECT_MIN. Copying it into
 * the cache would cost more CPU time than hashing it, and would evict data that clients need. Each
 * direct write waits for the disk, so these uploads use larger chunks. From HUGE_MIN on, a
 * chunk is a huge page if one of the HUGE_CHUNKS is free, which saves a third of this
 * server's CPU time. */
enum {
    SMALL = 64 * 1024,
    CHUNK_BYTES = 256 * 1024,
    DIRECT_CHUNK_BYTES = 512 * 1024,
    DIRECT_MIN = 1024 * 1024,
    HUGE_MIN = 8 * 1024 * 1024,
    HUGE_CHUNKS = 4,
    HUGE_WRITE_MS = 500, /* See prepare_huge_chunk(). */
    SPARE_CHUNKS = 64,
    MEMORY_BUDGET_BYTES = 64 * 1024 * 1024, /* The limit for all other chunks together. */
    CHUNK_MIN = 16 * 1024 /* Chunks up to this size do not count towards that limit. */
};

struct chunk {
    char *data; /* NULL until the first byte arrives. */
    size_t len, size;
    struct buffer_pool *pool; /* Where the data is from, or NULL for malloc(). */
};

struct put {
    struct flow flow;
    enum status failure;         /* The error to send once no job is in progress. */
    bool complete;               /* True once the whole body has been received. */
    struct chunk filling;        /* The chunk that the event loop is filling. */
    struct chunk flushing;       /* The chunk that the job is writing. */
    bool takes_huge;             /* True if the next chunk may be a huge page. */
    bool working;                /* True while a job is in progress. */
    uint64_t received, max_size; /* The bytes received so far, and their limit. */
    int64_t length;              /* The object's length, or -1 for chunked encoding. */
    size_t trailer_size;         /* The number of bytes that follow the object, or 0. */
    size_t trailer_len;          /* The number of bytes in `trailer_bytes` so far. */
    char trailer_bytes[TRAILER_SIZE + TRAILER_CHECKSUM_SIZE];
    struct trailer trailer;
    const char *deposit; /* The deposit's ID, or NULL for a PUT. */
    char expected[MD5_HEX + 1];
    struct buf headers; /* The stored headers. */
    /* These members belong to the job while one is in progress. */
    struct writing *writing; /* NULL before the first chunk is written. */
    struct writing_end end;
    bool last;       /* True if `flushing` is the last chunk. */
    bool suits_huge; /* The next value of `takes_huge`. */
};

static enum status put_check_headers(struct put *put);
static size_t put_received(void *arg, const char *data, size_t len);
static char *put_space(void *arg, size_t *len);
static void put_body_ended(void *arg, enum status st);
static void put_write_next(struct put *put, bool last);
static void put_write(void *arg); /* on the pool */
static void put_written(void *arg);
static void put_fail(struct put *put, enum status st);
static void put_discard(void *arg); /* on the pool */
static void put_finish(void *arg);

/* The malloc options make allocations as large as a direct chunk use mmap(), so that freeing them
 * returns the memory to the system. By default they would come from per-thread arenas, each of
 * which stays at its peak size. For the same reason, there is one arena for each core instead of
 * eight. Most threads wait for a disk, so they rarely compete for an arena. */
struct buffer_pool *put_chunks_new(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, DIRECT_CHUNK_BYTES);
    if (!getenv("MALLOC_ARENA_MAX"))
        (void)mallopt(M_ARENA_MAX, get_nprocs());
    (void)mallopt(M_TRIM_THRESHOLD, 4 * DIRECT_CHUNK_BYTES);
    return buffer_pool_new(DIRECT_CHUNK_BYTES, WRITING_BLOCK, SPARE_CHUNKS, MEMORY_BUDGET_BYTES);
}

struct buffer_pool *put_huge_chunks_new(void)
{
    return buffer_pool_new(HUGE_PAGE, HUGE_PAGE, HUGE_CHUNKS, (size_t)HUGE_CHUNKS * HUGE_PAGE);
}

void put_start(struct service *service, struct http_request *req, struct path *path)
{
    static const struct http_body_sink sink = {put_received, put_body_ended};
    struct put *put = flow_new(sizeof *put, service, req, path);
    atomic_fetch_add(&service->counters.puts, 1);
    enum status st = put_check_headers(put);
    if (st) {
        put->failure = st;
        put_finish(put);
        return;
    }

    /* Allow long pauses in the body if the request comes from a master. The master is relaying the
     * upload of a client, which may pause, and the master enforces the timeout itself. */
    if (http_request_header(req, HEADER_INTERNAL))
        http_request_allow_pause(req, CONFIG_PAUSE_MAX_MS);
    http_request_read_body(req, &sink, put);
    if (put->length > SMALL)
        http_request_offer_space(req, put_space);
}

/* Returns true if the body uses S3's aws-chunked encoding. Storing such a body as it is would
 * include the chunk signatures in the object. */
static bool is_framed(const struct http_request *req)
{
    const char *encoding = http_request_header(req, "Content-Encoding");
    return encoding && strcasestr(encoding, "aws-chunked");
}

static bool is_direct(const struct put *put)
{
    return put->length >= DIRECT_MIN;
}

/* Subtracts the trailer from the length, if the request announces one. */
static enum status put_expect_trailer(struct put *put)
{
    const char *format = http_request_header(put->flow.req, HEADER_TRAILER);
    if (!format)
        return ST_OK;

    if (strcasecmp(format, TRAILER_FORMAT) == 0)
        put->trailer_size = TRAILER_SIZE;
    else if (strcasecmp(format, TRAILER_FORMAT_CHECKSUM) == 0)
        put->trailer_size = TRAILER_SIZE + TRAILER_CHECKSUM_SIZE;
    if (!put->trailer_size || put->length < (int64_t)put->trailer_size)
        return ST_BAD_REQUEST;

    put->length -= (int64_t)put->trailer_size;
    put->end.given_md5 = put->trailer.md5;
    put->end.expected_digest = put->trailer.digest;
    return ST_OK;
}

static enum status put_check_headers(struct put *put)
{
    const struct http_request *req = put->flow.req;
    const struct path *path = put->flow.path;
    const char *digest = http_request_header(req, "Content-MD5");
    const char *time = http_request_header(req, HEADER_TIME);

    if (http_request_no_length(req))
        return ST_LENGTH_REQUIRED;
    /* A partial PUT must be refused (RFC 9110, 14.5). */
    if (http_request_header(req, "Content-Range"))
        return ST_BAD_REQUEST;
    if (path->directory || path->file[0] == '\0')
        return ST_CONFLICT;
    if ((digest && md5_parse(digest, put->expected)) ||
        (time && !decimal_parse(time, &put->end.time_ms)))
        return ST_BAD_REQUEST;

    if (is_framed(req))
        return ST_NOT_IMPLEMENTED;
    enum status st = flow_headers(&put->flow, &put->headers);
    if (st)
        return st;
    put->end.type = http_request_header(req, "Content-Type");
    put->end.headers = put->headers.len ? buf_text(&put->headers) : NULL;
    put->end.expected = digest ? put->expected : NULL;

    put->length = http_request_body_length(req);
    st = put_expect_trailer(put);
    if (st)
        return st;

    if (http_request_method(req) == HTTP_POST)
        put->deposit = http_request_header(req, HEADER_DEPOSIT);
    if (put->deposit && (!put->trailer_size || !deposit_id_is_valid(put->deposit)))
        return ST_BAD_REQUEST;

    unsigned long long max_size = put->flow.service->config->max_value;
    put->max_size = max_size ? max_size : UINT64_MAX;
    if (put->length > 0 && (uint64_t)put->length > put->max_size)
        return ST_TOO_LARGE;
    return flow_admit(&put->flow, SUBVOLUME_WRITE, put->length > 0 ? (uint64_t)put->length : 0);
}

/* --- The body --- */

/* Gives the chunk its memory, unless `data` is NULL. */
static void set_chunk(struct chunk *chunk, char *data, size_t size, struct buffer_pool *pool)
{
    if (data)
        *chunk = (struct chunk){.data = data, .size = size, .pool = pool};
}

/* Allocates the chunk to fill, if there is none. If other uploads have used up the budget, it
 * allocates a small chunk, so this upload slows down but does not stall. Returns false if there is
 * no memory. */
static bool ensure_chunk(struct put *put)
{
    struct buffer_pool *pool = put->flow.service->chunks, *huge = put->flow.service->huge_chunks;
    struct chunk *chunk = &put->filling;
    if (!chunk->data && put->takes_huge)
        set_chunk(chunk, buffer_pool_take_cached(huge), HUGE_PAGE, huge);
    if (chunk->data)
        return true;

    size_t size = is_direct(put) ? DIRECT_CHUNK_BYTES : CHUNK_BYTES;
    if (!is_direct(put) && put->length >= 0 && (uint64_t)put->length - put->received < size)
        size = (size_t)((uint64_t)put->length - put->received);
    if (size > CHUNK_MIN)
        set_chunk(chunk, buffer_pool_take(pool, size), size, pool);
    if (chunk->data)
        return true;

    size = size < CHUNK_MIN ? size : CHUNK_MIN;
    set_chunk(chunk, malloc(size), size, NULL);
    return chunk->data != NULL;
}

static void drop_chunk(struct chunk *chunk)
{
    if (chunk->pool)
        buffer_pool_return(chunk->pool, chunk->data, chunk->size);
    else
        free(chunk->data);
    *chunk = (struct chunk){};
}

/* Collects bytes of the object, and returns how many were accepted. */
static size_t put_collect(struct put *put, const char *data, size_t len)
{
    size_t taken = 0;
    while (taken < len && !put->failure) {
        if (put->filling.data && put->filling.len == put->filling.size) {
            if (put->working)
                break; /* Both chunks are full, so reading pauses until put_written(). */
            put_write_next(put, false);
        }

        if (put->received == put->max_size) {
            put_fail(put, ST_TOO_LARGE);
            break;
        }
        if (!ensure_chunk(put)) {
            put_fail(put, ST_NO_MEMORY);
            break;
        }

        size_t more = put->filling.size - put->filling.len;
        if (more > len - taken)
            more = len - taken;
        if (more > put->max_size - put->received)
            more = (size_t)(put->max_size - put->received);

        char *to = put->filling.data + put->filling.len;
        if (to != data + taken) /* The bytes are already there if put_space() was used. */
            memcpy(to, data + taken, more);
        put->filling.len += more;
        put->received += more;
        taken += more;
    }
    return taken;
}

/* Returns the free part of the chunk, so that an object of known length is received in place. */
static char *put_space(void *arg, size_t *len)
{
    struct put *put = arg;
    const struct chunk *chunk = &put->filling;
    uint64_t missing = (uint64_t)put->length - put->received;
    if (put->failure || !missing)
        return NULL;

    if (chunk->data && chunk->len == chunk->size) {
        if (put->working)
            return NULL;
        put_write_next(put, false);
    }

    if (!ensure_chunk(put))
        return NULL;
    *len = chunk->size - chunk->len < missing ? chunk->size - chunk->len : (size_t)missing;
    return chunk->data + chunk->len;
}

/* Accepts bytes of the body, and returns how many. Those after the object belong to the trailer. */
static size_t put_received(void *arg, const char *data, size_t len)
{
    struct put *put = arg;
    uint64_t missing = put->trailer_size ? (uint64_t)put->length - put->received : UINT64_MAX;
    size_t taken = put_collect(put, data, missing < len ? (size_t)missing : len);
    if (taken < missing)
        return taken;

    /* The rest fits, because the body ends at its Content-Length. */
    memcpy(put->trailer_bytes + put->trailer_len, data + taken, len - taken);
    put->trailer_len += len - taken;
    return len;
}

/* Parses the trailer, and adds its S3 checksum to the stored headers. This may change `end` while a
 * job is in progress, because only the job that has the last chunk reads `end`. */
static enum status put_read_trailer(struct put *put)
{
    char checksum[TRAILER_CHECKSUM_TEXT + 1] = "";
    if (!trailer_parse(&put->trailer, put->trailer_bytes))
        return ST_DIGEST;
    if (put->trailer_size > TRAILER_SIZE &&
        !trailer_parse_checksum(checksum, put->trailer_bytes + TRAILER_SIZE))
        return ST_DIGEST;

    /* The checksum is left out if the other headers leave no space for it. */
    if (checksum[0]) {
        enum status st = stored_headers_add(&put->headers, STORED_CHECKSUM, checksum);
        if (!st)
            put->end.headers = buf_text(&put->headers);
    }
    return ST_OK;
}

static void put_body_ended(void *arg, enum status st)
{
    struct put *put = arg;
    if (put->failure)
        return;

    if (!st && put->trailer_size)
        st = put_read_trailer(put);
    put->complete = !st;
    if (st)
        put_fail(put, st);
    else if (!put->working)
        put_write_next(put, true);
}

/* --- Writing --- */

/* Hands the filled chunk to a job. A small object that has arrived completely is written together
 * with others, if possible. */
static void put_write_next(struct put *put, bool last)
{
    put->flushing = put->filling;
    put->filling = (struct chunk){};
    put->last = last;
    put->working = true;

    if (put->writing) {
        flow_continue(&put->flow, put_write, put_written);
        return;
    }

    bool has_joined = false;
    if (last && !put->deposit && put->flushing.len <= SMALL)
        has_joined = flow_join(&put->flow, put_written);
    if (!has_joined)
        flow_run(&put->flow, ST_OK, put_write, put_written);
}

/* Writes the chunk, creating the temporary file first if necessary. Runs on the pool. */
static enum status put_write_chunk(struct put *put)
{
    enum status st = ST_OK;
    if (!put->writing) {
        st = writing_begin(&put->writing, &put->flow.op);
        if (!st && put->trailer_size)
            writing_skip_md5(put->writing);
        if (!st && is_direct(put)) {
            st = flow_check_space(&put->flow, (uint64_t)put->length);
            if (!st)
                writing_try_in_place(put->writing, (uint64_t)put->length);
            writing_bypass_cache(put->writing);
        }
    }

    /* If the length is unknown, free space must be checked for every chunk. */
    if (!st && put->length < 0)
        st = flow_check_space(&put->flow, put->flushing.len);
    if (!st && put->flushing.len > 0)
        st = writing_add(put->writing, put->flushing.data, put->flushing.len);

    if (st) {
        writing_abort(put->writing);
        put->writing = NULL;
    }
    return st;
}

/* Adds a newly written object to the verified cache, because the data in the page cache is what was
 * just hashed. This does not apply to direct writes, or to large objects, which are verified on
 * every read. */
static void mark_verified(struct put *put)
{
    if (!put->flow.result && !is_direct(put) && put->end.stored.size <= CHECKSUMS_ABOVE)
        verified_cache_add(put->flow.service->verified, &put->end.stored, NULL, loop_now_ms());
}

/* Decides whether the upload's next chunk may be a huge page, and makes sure that one is cached. A
 * slow disk keeps the ordinary chunks, because the master drops a replica that reads nothing for a
 * few seconds. A new huge page is touched here and then cached, because its first use may wait for
 * the kernel to compact memory, which must not happen on the event loop. */
static void prepare_huge_chunk(struct put *put, uint64_t write_ms)
{
    struct buffer_pool *pool = put->flow.service->huge_chunks;
    put->suits_huge = put->length >= HUGE_MIN && write_ms < HUGE_WRITE_MS;
    if (!put->suits_huge || put->flushing.pool == pool)
        return;

    char *page = buffer_pool_take(pool, HUGE_PAGE);
    if (page)
        *page = 0;
    buffer_pool_return(pool, page, HUGE_PAGE);
}

static void keep_deposit(struct put *put)
{
    const struct deposited upload = {put->writing, put->trailer, put->received};
    put->flow.result =
        deposits_add(put->flow.service->deposits, put->deposit, &put->flow.op, &upload);
    put->writing = NULL;
}

static void put_write(void *arg)
{
    struct put *put = arg;
    uint64_t began_ms = loop_coarse_ms();
    put->flow.result = put_write_chunk(put);
    if (put->flow.result)
        return;

    if (!put->last) {
        prepare_huge_chunk(put, loop_coarse_ms() - began_ms);
        return;
    }
    if (put->deposit) {
        keep_deposit(put);
        return;
    }

    put->flow.result = writing_finish(put->writing, &put->end);
    put->writing = NULL;
    mark_verified(put);
}

void put_write_many(void *const *puts, unsigned count, struct disk_queue *queue)
{
    struct writing_item list[DISK_QUEUE_BATCH];
    struct put *items[DISK_QUEUE_BATCH];
    unsigned n = 0;
    static_assert((int)DISK_QUEUE_BATCH <= (int)WRITING_MANY, "a group must fit in one call");

    for (unsigned i = 0; i < count; i++) {
        struct put *put = puts[i];
        put->flow.result = put_write_chunk(put);
        if (put->flow.result)
            continue;
        list[n] = (struct writing_item){.writing = put->writing, .end = &put->end};
        items[n++] = put;
    }

    const struct disk_turn turn = disk_queue_begin_turn(queue, count);
    disk_queue_yield(queue);
    writing_finish_many(list, n);
    disk_queue_end_turn(queue, turn);

    for (unsigned i = 0; i < n; i++) {
        items[i]->writing = NULL;
        items[i]->flow.result = list[i].result;
        mark_verified(items[i]);
    }
}

static void put_written(void *arg)
{
    struct put *put = arg;
    put->working = false;
    put->takes_huge = put->suits_huge;
    drop_chunk(&put->flushing); /* Release it now, in case the client pauses. */

    if (put->failure || put->flow.result)
        put_fail(put, put->failure ? put->failure : put->flow.result);
    else if (put->last)
        put_finish(put);
    else if (put->complete)
        put_write_next(put, true);
    else
        http_request_resume_body(put->flow.req);
}

/* --- Finishing --- */

/* Records the failure. If a job is in progress, put_written() calls this function again
 * afterwards. */
static void put_fail(struct put *put, enum status st)
{
    put->failure = st;
    /* Go through the pool even if there is no file to remove, because the response must not be sent
     * from inside a body callback. */
    if (!put->working) {
        put->working = true;
        flow_continue(&put->flow, put_discard, put_finish);
    }
}

static void put_discard(void *arg)
{
    struct put *put = arg;
    writing_abort(put->writing);
    put->writing = NULL;
}

static void put_refuse(const struct put *put)
{
    struct http_request *req = put->flow.req;
    if (put->failure == ST_NOT_IMPLEMENTED)
        http_reply_status(
            req, put->failure,
            is_framed(req)
                ? "aws-chunked encoding is not supported here; send the object without it"
                : "cannot store a Content-Encoding, lock, tags or ACL: this volume's file system "
                  "has no extended attributes");
    else if (put->failure == ST_METADATA_TOO_LARGE && put->end.headers)
        http_reply_status(req, put->failure,
                          "the stored headers are too large for the extended attributes of this "
                          "volume's file system");
    else
        flow_refuse(req, put->failure);
}

static void put_finish(void *arg)
{
    struct put *put = arg;
    struct http_request *req = put->flow.req;
    if (put->failure) {
        put_refuse(put);
    } else if (put->deposit) {
        http_reply_header(req, "Content-MD5", put->trailer.md5);
        http_reply(req, 200, NULL, 0);
    } else {
        atomic_fetch_add(&put->flow.service->counters.bytes_written, put->received);
        early_joins_note_put(put->flow.service->early_joins, put->flow.op.disks, put->flow.path,
                             put->received, put->end.is_placed);
        http_reply_header(req, "Content-MD5", put->end.md5);
        http_reply(req, put->end.replaced ? 204 : 201, NULL, 0);
    }

    drop_chunk(&put->filling);
    drop_chunk(&put->flushing);
    buf_free(&put->headers);
    flow_free(&put->flow);
}
