/*
 * This file streams one object to several volumes. launch() starts a PUT to each of the first
 * candidates. The caller supplies bytes with replicate_data(), and each PUT takes them with
 * replica_read(). A PUT ends in replica_done(), or is dropped by on_watch_timer() if it stalls. An
 * object of up to BUFFERED_MAX bytes is collected first, and replicate_end() then sends it to each
 * volume in one piece.
 *
 * The bytes pass through a ring buffer. Each replica has its own read position. Positions count
 * from the start of the object and never wrap. Bytes are overwritten only when the space is needed.
 * As long as the first byte is still in the ring, another candidate can replace a replica that
 * fails.
 *
 * Only notify_caller() calls the caller's callbacks. Other functions record what happened and set
 * the `notify` timer, which fires in the next iteration of the event loop. This is necessary
 * because the caller may be on the stack, and its callback may free the whole struct.
 *
 * MD5 is the most expensive part of a write, so prepare() chooses where it is computed:
 *
 * - For a streamed object of known length, a hasher (hasher.h) computes it on another thread, as
 *   one more reader of the ring. Each request ends with a trailer that gives the volume the MD5. No
 *   volume can complete the object before it has the trailer.
 * - If parts are joined, or a candidate has not announced trailers, the volumes compute it. If two
 * of them independently report the same MD5, they have the same bytes. If the MD5s differ, the
 * write fails, and the master computes MD5s itself for the next OWN_MD5_MS.
 * - Otherwise, the master computes it on the event loop, and compares it with those of the volumes.
 */
#include "master/replicas/replicate.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/planted.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_congestion.h"
#include "common/http/conditions.h"
#include "common/http/http_batch_format.h"
#include "common/protocol/headers.h"
#include "common/protocol/trailer.h"
#include "master/context.h"
#include "master/replicas/hasher.h"
#include "master/volumes/advice.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

enum {
    RING = HASHER_RING,
    BUFFERED_MAX = 64 * 1024, /* An object up to this size is sent only when it is complete. */
    /* An object with a trailer is passed on in batches of this size, because each send costs system
     * calls and wakes a volume server. A batch fits libcurl's largest buffer (http_transfer.c). */
    SEND_BATCH = 255 * 1024,
    WATCH_MS = 250,
    /* A replica that reads nothing for this long is dropped, unless the write needs it to reach
     * `minimum`. */
    STALL_MS = 5000,
    /* The same on a congested link, where the socket's buffer takes long to drain. */
    CONGESTED_STALL_MS = 60000,
    RESPONSE_MS = 120000,       /* How long a busy disk may take to accept more bytes or to sync. */
    JOINED_BYTES_PER_MS = 1024, /* The lowest expected speed at which a volume joins parts. */
    OWN_MD5_MS = 60000,         /* How long the master computes every MD5 after a mismatch. */
    REASON_SIZE = 160,
    LINES_MAX = 10 + STORED_LINES_MAX /* build_headers() never writes more lines. */
};

/* The state of one candidate. */
struct replica {
    struct replicate *rep;
    const char *location;   /* The replica location, which belongs to the caller. */
    struct http_call *call; /* The request in progress, or NULL. */
    enum replica_end end;
    uint64_t position; /* The number of bytes that the request has read. */
    /* When the request last read bytes, or last had to wait for the caller. */
    uint64_t progress_ms;
};

struct replicate {
    struct replicate_spec spec;
    char *path;
    struct buf lines; /* Storage for `headers`. */
    const char *headers[LINES_MAX + 1];
    bool is_encrypted;        /* `headers` has STORED_ENCRYPTED. */
    struct replica *replicas; /* One entry per candidate. */
    size_t untried;           /* The number of candidates that may still be tried. */
    size_t reached;           /* No candidate from this index onward has been tried. */
    size_t running, stored;   /* The number of requests in progress, and of durable replicas. */

    char *ring; /* It belongs to `hasher`, if there is one. */
    size_t size;
    uint64_t start; /* The position of the oldest byte in the ring. */
    uint64_t end;   /* The position after the newest byte. */
    bool buffered;  /* The requests start only when the body is complete. */
    bool launched;  /* The first requests have been started. */
    bool closing;   /* The caller has supplied all bytes, and the hasher has yet to finish. */
    bool ended;     /* All bytes have been supplied and hashed. */
    bool starved;   /* The caller is waiting for space in the ring. */

    struct hasher *hasher; /* NULL if the requests have no trailer. */
    uint64_t released;     /* With a hasher, the replicas may read up to this position. */
    char trailer[TRAILER_SIZE + TRAILER_CHECKSUM_SIZE];
    unsigned trailer_size; /* The number of those bytes that are sent. */
    struct md5 *digest;    /* NULL if the event loop does not compute the MD5. */
    char md5[MD5_HEX + 1]; /* The object's MD5, or "" if it is not known yet. */
    /* The MD5 is taken from the first volume to respond, and the others must report the same. */
    bool agree;
    bool differs;                   /* The volumes have reported different MD5s or block digests. */
    char block_digest[MD5_HEX + 1]; /* With `late_md5`, the digest from the first response. */
    bool md5_pending;               /* A volume has left the MD5 for later. */

    enum status body_error; /* An error in the object itself, such as a wrong length or MD5. */
    enum status refusal;    /* A volume's error from `refusals`, or ST_OK. */
    struct buf failures;    /* "LOCATION: reason; LOCATION: reason" */
    uint64_t term;          /* The leader's term when the write began, or 0 without a cluster. */
    /* The last time at which the write needed the replicas that are behind in order to reach
     * `minimum`. See others_suffice(). */
    uint64_t needed_ms;
    struct loop_timer *notify;
    struct loop_timer *watch; /* Checks periodically for stalled replicas. */
};

/* --- The ring buffer --- */

/* Returns the position up to which replicas may read. If the master or the caller has yet to verify
 * the object, the last byte is held back, so that no volume can complete an object with the wrong
 * content. A trailer counts as bytes after the object's end, and is held back instead. */
static uint64_t readable_end(const struct replicate *rep)
{
    if (rep->hasher)
        return rep->ended && !rep->body_error ? rep->end + rep->trailer_size : rep->released;
    bool matched = rep->spec.volumes_verify || (rep->ended && !rep->body_error);
    bool checked = rep->spec.expected_md5 || rep->spec.checked_late;
    return checked && !matched && rep->end ? rep->end - 1 : rep->end;
}

/* Returns the position of the slowest reader, which is a replica or the hasher. The bytes before it
 * may be overwritten. */
static uint64_t slowest(const struct replicate *rep)
{
    uint64_t position = rep->hasher ? hasher_position(rep->hasher) : rep->end;
    for (size_t i = 0; i < rep->reached; i++)
        if (rep->replicas[i].call && rep->replicas[i].position < position)
            position = rep->replicas[i].position;
    return position;
}

/* Appends as many bytes as fit without overwriting any that a replica still needs, and returns
 * their number. */
static size_t ring_write(struct replicate *rep, const char *data, size_t len)
{
    size_t space = rep->size - (size_t)(rep->end - slowest(rep));
    size_t taken = len < space ? len : space;
    size_t offset = (size_t)(rep->end % rep->size);
    size_t first = taken < rep->size - offset ? taken : rep->size - offset;
    if (taken) {
        memcpy(rep->ring + offset, data, first);
        memcpy(rep->ring, data + first, taken - first);
    }

    rep->end += taken;
    if (rep->end - rep->start > rep->size)
        rep->start = rep->end - rep->size;
    return taken;
}

/* Copies `len` bytes from `position` onward, first from the ring and then from the trailer. */
static void ring_read(const struct replicate *rep, uint64_t position, char *to, size_t len)
{
    uint64_t in_ring = position < rep->end ? rep->end - position : 0;
    size_t n = in_ring < len ? (size_t)in_ring : len;
    size_t offset = (size_t)(position % rep->size);
    size_t first = n < rep->size - offset ? n : rep->size - offset;
    memcpy(to, rep->ring + offset, first);
    memcpy(to + first, rep->ring, n - first);
    if (n < len)
        memcpy(to + n, rep->trailer + (position + n - rep->end), len - n);
}

static size_t replica_read(void *arg, char *to, size_t max)
{
    struct replica *replica = arg;
    struct replicate *rep = replica->rep;
    uint64_t left = readable_end(rep) - replica->position;
    if (!left)
        return rep->ended && !rep->body_error ? 0 : HTTP_READ_PAUSE;

    size_t n = left < max ? (size_t)left : max;
    ring_read(rep, replica->position, to, n);
    replica->position += n;
    replica->progress_ms = loop_now_ms();
    if (rep->starved)
        loop_timer_set(rep->notify, 0);
    return n;
}

static void resume_all(struct replicate *rep)
{
    for (size_t i = 0; i < rep->reached; i++)
        if (rep->replicas[i].call)
            http_call_resume(rep->replicas[i].call);
}

/* A replica that has read everything was waiting for the caller, so that time does not count as a
 * stall. Call this before more bytes become readable. */
static void excuse_waiting(struct replicate *rep)
{
    for (size_t i = 0; i < rep->reached; i++)
        if (rep->replicas[i].position >= readable_end(rep))
            rep->replicas[i].progress_ms = loop_now_ms();
}

/* Lets the replicas of an object with a trailer read up to `position`. */
static void release(struct replicate *rep, uint64_t position)
{
    if (position <= rep->released)
        return;
    excuse_waiting(rep);
    rep->released = position;
    resume_all(rep);
}

/* --- Responses from volumes --- */

/* These are the errors that a retry would not fix. They are passed on to the client. */
static const struct {
    int http;
    bool webdav; /* The entry applies only to WebDAV volumes. */
    enum status st;
    const char *why;
} refusals[] = {
    {413, false, ST_TOO_LARGE,
     "the object is too large for it (nginx: client_max_body_size, larder-volume: --max-value)"},
    {431, false, ST_METADATA_TOO_LARGE, "the object's headers are too large for it"},
    {500, true, ST_NO_SPACE, "it failed, as nginx does if its disk is full: see its error log"},
    {501, false, ST_NOT_IMPLEMENTED,
     "it cannot store the object's headers, because its disk has no extended attributes"},
    {507, false, ST_NO_SPACE, "it has no space left beyond its reserve (--reserve)"},
};

/* Compares a volume's Content-MD5 with the object's MD5. Returns NULL if the replica is acceptable,
 * and otherwise the reason why not. `reported` is NULL for a WebDAV server, which reports no MD5. A
 * missing MD5 is an error if the master has left the MD5 to the volumes, or has sent a trailer. */
static const char *check_md5(struct replicate *rep, const char *reported)
{
    char hex[MD5_HEX + 1] = "";
    bool has_md5 = reported && !md5_parse(reported, hex);
    if ((rep->agree || rep->hasher) && !has_md5)
        return "the volume did not report the object's MD5";
    if (rep->agree && !rep->md5[0])
        memcpy(rep->md5, hex, sizeof hex);
    if (!reported || !rep->md5[0] || strcmp(hex, rep->md5) == 0 || planted("skip-md5"))
        return NULL;

    rep->differs = rep->agree;
    /* Compute MD5s in the master for a while, so that the next mismatch identifies the faulty
     * volume. */
    atomic_store(&rep->spec.worker->master->own_md5_until_ms, loop_now_ms() + OWN_MD5_MS);
    return rep->agree ? "its MD5 differs from that of another volume"
                      : "the stored replica has the wrong MD5";
}

/* Works like check_md5() for a join that may leave the MD5 for later. */
static const char *check_late_join(struct replicate *rep, const struct http_call *call)
{
    const char *digest = http_call_header(call, HEADER_DIGEST);
    const char *md5 = http_call_header(call, "Content-MD5");
    if (!digest || strlen(digest) != MD5_HEX) /* The volume server has just been downgraded. */
        return check_md5(rep, md5);

    if (!rep->block_digest[0])
        memcpy(rep->block_digest, digest, sizeof rep->block_digest);
    if (strcmp(digest, rep->block_digest) != 0) {
        rep->differs = true;
        return "its block digest differs from that of another volume";
    }

    rep->md5_pending = rep->md5_pending || !md5;
    return md5 ? check_md5(rep, md5) : NULL;
}

/* Returns NULL if the response confirms that the whole object is durable, and otherwise the reason
 * for the failure. May set `refusal` or `body_error`. */
static const char *check_response(const struct replica *replica, const struct http_call *call,
                                  enum status st)
{
    struct replicate *rep = replica->rep;
    if (st == ST_UNAVAILABLE)
        return "cannot connect to it";
    if (st == ST_PEER)
        return "the connection was lost";
    if (st)
        return status_text(st);

    int http = http_call_status(call);
    bool webdav =
        volumes_kind(rep->spec.worker->master->volumes, replica->location) == VOLUME_WEBDAV;
    for (size_t i = 0; i < countof(refusals); i++)
        if (refusals[i].http == http && (webdav || !refusals[i].webdav)) {
            rep->refusal = refusals[i].st;
            return refusals[i].why;
        }

    if (http == 422 && rep->spec.volumes_verify)
        rep->body_error = ST_DIGEST;
    if (http == 422 && rep->hasher)
        return "the object was corrupted on its way to the volume";
    if (http != 200 && http != 201 && http != 204)
        return "the volume rejected the object";
    if (rep->is_encrypted && !http_call_header(call, STORED_ENCRYPTED))
        return "the volume cannot store encrypted objects";
    if (!rep->ended || replica->position < rep->end + rep->trailer_size)
        return "the volume responded before the upload was complete";

    if (rep->spec.late_md5)
        return check_late_join(rep, call);
    return check_md5(rep, http_call_header(call, "Content-MD5"));
}

static void launch(struct replicate *rep);
static void replica_done(void *arg, struct http_call *call, enum status st);

/* Has the caller start a request with which the volume copies the object itself. See `copy` in
 * struct replicate_spec. */
static struct http_call *start_copy(struct replica *replica, int failed_http)
{
    const struct replicate *rep = replica->rep;
    const struct http_call_spec spec = {
        .headers = rep->headers, .done = replica_done, .arg = replica};
    replica->progress_ms = loop_now_ms();
    return rep->spec.copy(rep->spec.arg, (size_t)(replica - rep->replicas), failed_http, rep->path,
                          &spec);
}

/* Records the failure of a replica, and starts the next candidate if possible. `response` is NULL
 * if there was none. */
static void replica_failed(struct replica *replica, const char *why,
                           const struct http_call *response)
{
    struct replicate *rep = replica->rep;
    int http = response ? http_call_status(response) : 0;
    char reason[REASON_SIZE] = "";

    /* A 503 has many causes, so the volume's explanation is added. The HTML pages of nginx say no
     * more than the status does. */
    size_t len = 0;
    const char *text = http == 503 ? http_call_body(response, &len) : "";
    const char *type = len ? http_call_header(response, "Content-Type") : NULL;
    if (type && strstr(type, "text/plain"))
        (void)snprintf(reason, sizeof reason, ": %.*s", (int)strcspn(text, "\r\n\""), text);

    log_event(LOG_WARN, "replicate", "request=%s place=%s sent=%" PRIu64 " http=%d error=\"%s%s\"",
              rep->spec.request, replica->location, replica->position, http, why, reason);
    buf_addf(&rep->failures, "%s%s: %s", rep->failures.len ? "; " : "", replica->location, why);
    if (http)
        buf_addf(&rep->failures, " (HTTP %d)%s", http, reason);

    replica->end = REPLICA_FAILED;
    replica->call = NULL;
    rep->running--;
    launch(rep);
    loop_timer_set(rep->notify, 0);
}

static void replica_done(void *arg, struct http_call *call, enum status st)
{
    struct replica *replica = arg;
    struct replicate *rep = replica->rep;
    const char *wrong = check_response(replica, call, st);
    if (st == ST_UNAVAILABLE || st == ST_PEER_TIMEOUT)
        volumes_failed(rep->spec.worker->master->volumes, replica->location);

    /* The caller's `copy` function may have another way to copy the object to this volume. */
    if (wrong && !st && rep->spec.copy) {
        replica->call = start_copy(replica, http_call_status(call));
        if (replica->call)
            return;
    }
    if (wrong) {
        replica_failed(replica, wrong, st ? NULL : call);
        return;
    }

    replica->end = REPLICA_STORED;
    replica->call = NULL;
    rep->running--;
    rep->stored++;
    loop_timer_set(rep->notify, 0);
}

/* --- Starting the requests --- */

static size_t replicas_in_zone(const struct replicate *rep, size_t zone)
{
    size_t count = 0;
    for (size_t i = 0; i < rep->reached; i++)
        count += rep->spec.zones[i] == zone &&
                 (rep->replicas[i].call || rep->replicas[i].end == REPLICA_STORED);
    return count;
}

/* Returns the candidate to try next, and counts it as tried. The first `wanted` are tried in order.
 * After them comes the first untried one in a zone that has the fewest replicas. */
static struct replica *next_candidate(struct replicate *rep)
{
    /* If `fewest` starts at 0, the search is skipped, and the next candidate in order is used. */
    size_t best = rep->reached;
    size_t fewest = rep->spec.zones && rep->reached >= rep->spec.wanted ? SIZE_MAX : 0;
    for (size_t i = rep->spec.wanted; i < rep->spec.candidate_count && fewest; i++) {
        if (rep->replicas[i].call || rep->replicas[i].end != REPLICA_UNUSED)
            continue;
        size_t count = replicas_in_zone(rep, rep->spec.zones[i]);
        if (count < fewest) {
            fewest = count;
            best = i;
        }
    }

    rep->untried--;
    if (best >= rep->reached)
        rep->reached = best + 1;
    return &rep->replicas[best];
}

static struct http_call *start_request(struct replica *replica)
{
    const struct replicate *rep = replica->rep;

    /* A join sends its list of parts as the body. An adoption has an empty body, because a header
     * names its deposit. */
    const char *parts = rep->spec.adopts ? "" : rep->spec.parts;
    const char *body = parts;
    if (!parts && rep->buffered)
        body = rep->ring;

    const struct http_call_spec spec = {
        .method = parts || rep->spec.deposit ? "POST" : "PUT",
        .headers = rep->headers,
        .has_body = true,
        .body_length = parts ? (int64_t)strlen(parts) : rep->spec.length + rep->trailer_size,
        .read = rep->buffered ? NULL : replica_read,
        .body = body,
        .small = !parts && rep->buffered && rep->spec.length <= HTTP_BATCH_OBJECT_MAX,
        .repeatable = rep->spec.deposit || rep->spec.adopts,
        .awaits_lost_packets = true,
        .done = replica_done,
        .arg = replica,
    };

    if (rep->spec.deposit)
        return volume_request_deposit(rep->spec.worker, replica->location, rep->path, &spec);
    return volume_request(rep->spec.worker, replica->location, rep->path, &spec);
}

/* Returns whether the object is encrypted, and the replica's volume is an old or WebDAV volume,
 * which would store the ciphertext as a plain object. */
static bool would_drop_label(const struct replica *replica)
{
    const struct replicate *rep = replica->rep;
    return rep->is_encrypted && !volumes_support(rep->spec.worker->master->volumes,
                                                 replica->location, FEATURE_CLIENT_KEYS);
}

/* Starts requests until `wanted` replicas are stored or in progress. That is possible only while
 * candidates remain and the object's first byte is still in the ring. */
static void launch(struct replicate *rep)
{
    while (rep->running + rep->stored < rep->spec.wanted && rep->untried && rep->start == 0) {
        struct replica *replica = next_candidate(rep);

        /* A buffered object is sent in one piece, so it counts as read from the start. */
        replica->position = rep->buffered ? rep->end : 0;
        replica->progress_ms = loop_now_ms();
        if (!would_drop_label(replica))
            replica->call = rep->spec.copy ? start_copy(replica, 0) : start_request(replica);
        if (replica->call)
            rep->running++;
        else
            replica->end = REPLICA_FAILED;
    }
}

static void launch_first(struct replicate *rep)
{
    rep->launched = true;
    launch(rep);
    loop_timer_set(rep->watch, WATCH_MS);
    loop_timer_set(rep->notify, 0); /* There may be too few candidates. */
}

/* --- Timers --- */

/* Returns true if the term in which the write began has ended. The write can then no longer be
 * committed, so it is abandoned instead of keeping the key locked until the volumes respond. */
static bool term_ended(const struct replicate *rep)
{
    return !rep->spec.deposit && rep->term != master_term(rep->spec.worker->master);
}

static enum status why_too_few(const struct replicate *rep)
{
    if (term_ended(rep) || (!rep->spec.deposit && !master_may_write(rep->spec.worker->master)))
        return ST_NOT_LEADER;
    return rep->refusal ? rep->refusal : ST_UNAVAILABLE;
}

/* Returns true if the write has succeeded or failed, and sets `*st` to the result. */
static bool is_finished(const struct replicate *rep, enum status *st)
{
    *st = ST_OK;
    if (rep->body_error)
        *st = rep->body_error;
    else if (!rep->launched)
        return false; /* The object is still being buffered. */
    else if (rep->running && rep->ended)
        /* A volume that has all the bytes may still store them. Wait for its response, because the
         * file could otherwise appear after the key was deleted. */
        return false;
    else if (rep->differs)
        *st = ST_PEER;
    else if (rep->running + rep->stored < rep->spec.minimum)
        *st = why_too_few(rep);
    else
        return rep->ended;
    return true;
}

static void notify_caller(void *arg)
{
    struct replicate *rep = arg;
    enum status st;
    if (is_finished(rep, &st)) {
        loop_timer_clear(rep->watch);
        rep->spec.done(rep->spec.arg, st);
        return; /* The callback may have freed `rep`. */
    }

    if (rep->starved && rep->end - slowest(rep) < rep->size) {
        rep->starved = false;
        rep->spec.resume(rep->spec.arg);
    }
}

/*
 * Returns true if `minimum` can be reached without the replicas that are behind.
 *
 * If it cannot, those replicas get RESPONSE_MS instead of STALL_MS to make progress, unless
 * `drop_stalled` is set. Their disks may simply be busy. Dropping only some of them would leave the
 * write waiting for the rest, and dropping all of them would fail an upload that is merely slow.
 */
static bool others_suffice(const struct replicate *rep)
{
    size_t others = rep->stored + (rep->start ? 0 : rep->untried);
    for (size_t i = 0; i < rep->reached; i++)
        others += rep->replicas[i].call && rep->replicas[i].position >= readable_end(rep);
    return others >= rep->spec.minimum;
}

/* Returns how long the replica's request may go without reading bytes that are ready for it. */
static unsigned stall_limit_ms(const struct replica *replica, uint64_t now)
{
    const struct replicate *rep = replica->rep;
    bool blames_link = http_call_check_congestion(replica->call) &&
                       !volumes_stalled(rep->spec.worker->master->volumes, replica->location);

    /* A replica that the write has needed recently gets the long limit; see others_suffice(). */
    if (now - rep->needed_ms <= STALL_MS)
        return RESPONSE_MS;
    return (blames_link ? CONGESTED_STALL_MS : STALL_MS) +
           volumes_spin_up_ms(rep->spec.worker->master->volumes, replica->location);
}

/* Returns the reason to drop a replica so that it does not hold up the others, or NULL to keep
 * it. */
static const char *drop_reason(const struct replica *replica)
{
    const struct replicate *rep = replica->rep;
    /* The clock is read for each replica, because dropping one starts its replacement. */
    uint64_t now = loop_now_ms();
    uint64_t idle = now - replica->progress_ms;
    unsigned stall_ms = stall_limit_ms(replica, now);
    bool has_more = replica->position < readable_end(rep);

    if (term_ended(rep))
        return "this master is no longer the leader";
    if (volumes_unresponsive(rep->spec.worker->master->volumes, replica->location))
        return "the volume went down";
    if (rep->stored >= rep->spec.minimum &&
        volumes_stalled(rep->spec.worker->master->volumes, replica->location))
        return "the volume's disk is stalled";
    if (has_more && idle > stall_ms)
        return "the volume has stopped accepting data";

    uint64_t join_ms = rep->spec.parts ? (uint64_t)rep->spec.length / JOINED_BYTES_PER_MS : 0;
    if (rep->ended && !has_more && idle > RESPONSE_MS + join_ms)
        return "the volume does not respond";
    return NULL;
}

static void on_watch_timer(void *arg)
{
    struct replicate *rep = arg;
    if (term_ended(rep))
        rep->untried = 0; /* Try no further candidates. */
    if (!rep->spec.drop_stalled && !others_suffice(rep))
        rep->needed_ms = loop_now_ms();

    for (size_t i = 0; i < rep->spec.candidate_count; i++) {
        struct replica *replica = &rep->replicas[i];
        const char *why = replica->call ? drop_reason(replica) : NULL;
        if (!why)
            continue;
        http_call_cancel(replica->call);
        if (!term_ended(rep))
            volumes_failed(rep->spec.worker->master->volumes, replica->location);
        replica_failed(replica, why, NULL);
    }

    if (rep->hasher)
        release(rep, rep->end); /* A slow client may take long to complete a batch. */
    loop_timer_set(rep->watch, WATCH_MS);
}

/* --- Hashing --- */

/* Completes the MD5 that the master has computed, if any, and compares it with the expected one. */
static enum status finish_md5(struct replicate *rep)
{
    if (rep->hasher) {
        struct trailer trailer;
        enum status st = hasher_finish(rep->hasher, &trailer);
        if (st)
            return st;
        trailer_format(&trailer, rep->trailer);
        memcpy(rep->md5, trailer.md5, sizeof rep->md5);
    } else if (rep->digest) {
        enum status st = md5_finish_hex(rep->digest, rep->md5);
        if (st)
            return st;
    } else {
        return ST_OK;
    }

    const char *expected = rep->spec.expected_md5;
    return expected && strncmp(expected, rep->md5, MD5_HEX) != 0 ? ST_DIGEST : ST_OK;
}

static void end_body(struct replicate *rep);

static void on_hashed(void *arg)
{
    struct replicate *rep = arg;
    if (rep->closing && hasher_position(rep->hasher) == rep->end)
        end_body(rep);
    else if (rep->starved)
        loop_timer_set(rep->notify, 0);
}

/* --- Public functions --- */

/* Adds the object's time. nginx takes a file's time from the Date header instead. */
static void add_time(struct buf *lines, const struct replicate_spec *spec)
{
    bool any_webdav = false;
    buf_addf(lines, HEADER_TIME ": %" PRIu64 "\n", spec->time_ms);
    for (size_t i = 0; i < spec->candidate_count && !any_webdav; i++)
        any_webdav =
            volumes_kind(spec->worker->master->volumes, spec->candidates[i]) != VOLUME_LARDER;
    if (any_webdav) {
        char date[DATE_SIZE];
        date_format((time_t)(spec->time_ms / 1000), date);
        buf_addf(lines, "Date: %s\n", date);
    }
}

/* Builds the headers that are sent to each volume with the object. */
static void build_headers(struct replicate *rep)
{
    const struct replicate_spec *spec = &rep->spec;
    buf_clear(&rep->lines);
    memset(rep->headers, 0, sizeof rep->headers);

    buf_addf(&rep->lines, "Content-Type: %s\n",
             spec->type ? spec->type : "application/octet-stream");
    if (spec->time_ms)
        add_time(&rep->lines, spec);
    if (spec->has_intent)
        buf_adds(&rep->lines, HEADER_INTENT ": 1\n");
    /* With a hasher, the trailer has the MD5. */
    if (spec->volumes_verify || (spec->volumes_verify_too && !rep->hasher))
        buf_addf(&rep->lines, "Content-MD5: %s\n", spec->expected_md5);
    if (rep->hasher)
        buf_addf(&rep->lines, HEADER_TRAILER ": %s\n",
                 rep->trailer_size > TRAILER_SIZE ? TRAILER_FORMAT_CHECKSUM : TRAILER_FORMAT);
    if (spec->late_md5)
        buf_adds(&rep->lines, HEADER_MD5 ": later\n");
    if (spec->deposit)
        buf_addf(&rep->lines, HEADER_DEPOSIT ": %s\n", spec->deposit);
    if (spec->adopts)
        buf_addf(&rep->lines, HEADER_ADOPT ": %s\n", spec->parts);
    buf_adds(&rep->lines, spec->headers ? spec->headers : "");

    size_t len;
    rep->is_encrypted = stored_headers_find(buf_text(&rep->lines), STORED_ENCRYPTED, &len) != NULL;
    if (spec->parts && !spec->copy && !spec->adopts &&
        !stored_headers_find(buf_text(&rep->lines), STORED_MULTIPART, &len))
        buf_adds(&rep->lines,
                 /* The header marks the request as a join of parts. It is not stored, because it is
                  * empty. */
                 STORED_MULTIPART ": \n");

    char *rest = NULL;
    char *line = strtok_r(rep->lines.data, "\n", &rest);
    for (size_t i = 0; line && i < LINES_MAX; i++, line = strtok_r(NULL, "\n", &rest))
        rep->headers[i] = line;
}

/* Returns true if the MD5 can be left to the volumes. At least two replicas must be required, all
 * candidates must report MD5s, and the object must be larger than the ring (512 KiB). For a smaller
 * object the master computes the MD5, because it can then identify a bad replica and still replace
 * it. If the volumes report different
 * MD5s, the PUT fails with 502. */
static bool can_delegate_md5(const struct replicate_spec *spec)
{
    struct master *master = spec->worker->master;
    bool agree = spec->minimum >= 2 && spec->length > RING &&
                 loop_now_ms() >= atomic_load(&master->own_md5_until_ms);
    for (size_t i = 0; i < spec->candidate_count && agree; i++)
        agree = volumes_kind(master->volumes, spec->candidates[i]) == VOLUME_LARDER;
    return agree;
}

static bool all_support(const struct replicate_spec *spec, enum feature feature)
{
    for (size_t i = 0; i < spec->candidate_count; i++)
        if (!volumes_support(spec->worker->master->volumes, spec->candidates[i], feature))
            return false;
    return true;
}

static bool can_send_trailer(const struct replicate_spec *spec)
{
    return (spec->digest || spec->expected_md5) && !spec->volumes_verify && !spec->parts &&
           spec->length > BUFFERED_MAX && all_support(spec, FEATURE_TRAILERS);
}

/* Returns whether the trailer must carry the object's S3 checksum, because that will be known only
 * after the body. */
static bool sends_late_checksum(const struct replicate_spec *spec)
{
    size_t len;
    return spec->last_headers &&
           !(spec->headers && stored_headers_find(spec->headers, STORED_CHECKSUM, &len)) &&
           all_support(spec, FEATURE_LATE_CHECKSUM);
}

static bool create_ring(struct replicate *rep)
{
    const struct replicate_spec *spec = &rep->spec;
    if (can_send_trailer(spec)) {
        rep->hasher = hasher_new(spec->worker, (uint64_t)spec->length, on_hashed, rep);
        rep->trailer_size = TRAILER_SIZE + (sends_late_checksum(spec) ? TRAILER_CHECKSUM_SIZE : 0);
        rep->ring = rep->hasher ? hasher_ring(rep->hasher, &rep->size) : NULL;
    } else {
        /* A small object needs only a small ring. The extra byte prevents a division by zero. */
        rep->size = spec->length >= 0 && spec->length < RING ? (size_t)spec->length + 1 : RING;
        rep->ring = malloc(rep->size);
    }
    return rep->ring != NULL;
}

/* Allocates what the write needs, and chooses where the MD5 is computed. Returns false if there is
 * no memory for the ring, or if OpenSSL lacks MD5. */
static bool prepare(struct replicate *rep)
{
    const struct replicate_spec *spec = &rep->spec;
    rep->term = master_term(spec->worker->master);
    rep->buffered = spec->parts || (spec->length >= 0 && spec->length <= BUFFERED_MAX);

    rep->path = xstrdup(spec->path);
    rep->replicas = xcalloc(spec->candidate_count + 1, sizeof *rep->replicas);
    rep->notify = loop_timer_new(spec->worker->loop, notify_caller, rep);
    rep->watch = loop_timer_new(spec->worker->loop, on_watch_timer, rep);
    if (!create_ring(rep))
        return false;
    build_headers(rep);

    for (size_t i = 0; i < spec->candidate_count; i++)
        rep->replicas[i] = (struct replica){.rep = rep, .location = spec->candidates[i]};

    if (spec->volumes_verify) {
        memcpy(rep->md5, spec->expected_md5, MD5_HEX);
    } else if (!rep->hasher && (spec->expected_md5 || spec->digest)) {
        rep->agree = spec->parts || (!spec->expected_md5 && can_delegate_md5(spec));
        if (rep->agree)
            return true;
        rep->digest = md5_new();
        return rep->digest != NULL;
    }
    return true;
}

struct replicate *replicate_start(const struct replicate_spec *spec)
{
    struct replicate *rep = xcalloc(1, sizeof *rep);
    rep->spec = *spec;
    if (spec->copy)
        rep->spec.parts = ""; /* Apart from its requests, a copy works like a join. */
    rep->untried = spec->candidate_count;

    if (!prepare(rep)) {
        replicate_free(rep);
        return NULL;
    }
    if (!rep->buffered)
        launch_first(rep);
    return rep;
}

size_t replicate_data(struct replicate *rep, const void *data, size_t len)
{
    excuse_waiting(rep);
    size_t taken = ring_write(rep, data, len);
    rep->starved = rep->starved || taken < len;

    if (rep->digest)
        md5_update(rep->digest, data, taken);
    if (rep->hasher) {
        bool complete = rep->end == (uint64_t)rep->spec.length;
        hasher_supply(rep->hasher, rep->end);
        release(rep, complete ? rep->end : rep->end - rep->end % SEND_BATCH);
    } else if (taken) {
        resume_all(rep);
    }
    return taken;
}

static void add_late_checksum(struct replicate *rep)
{
    const char *headers = rep->spec.last_headers ? *rep->spec.last_headers : NULL;
    size_t len = 0;
    const char *value = headers ? stored_headers_find(headers, STORED_CHECKSUM, &len) : NULL;
    trailer_format_checksum(value ? value : "", value ? len : 0, rep->trailer + TRAILER_SIZE);
}

/* Checks the complete object, and lets the volumes have its end. */
static void end_body(struct replicate *rep)
{
    rep->closing = false;
    rep->ended = true;

    /* The length can be checked here only if it was known in advance and the caller has supplied
     * the bytes. */
    bool counted = rep->hasher || (rep->buffered && !rep->spec.parts);
    if (counted && rep->end != (uint64_t)rep->spec.length)
        rep->body_error = ST_PEER; /* The body is incomplete. */
    else if (!rep->body_error)
        rep->body_error = finish_md5(rep);

    if (!rep->body_error && rep->buffered && rep->spec.last_headers) {
        rep->spec.headers = *rep->spec.last_headers;
        build_headers(rep);
    }
    if (!rep->body_error && rep->trailer_size > TRAILER_SIZE)
        add_late_checksum(rep);

    for (size_t i = 0; i < rep->reached; i++)
        rep->replicas[i].progress_ms = loop_now_ms();
    if (!rep->body_error && rep->buffered)
        launch_first(rep);
    else if (!rep->body_error)
        resume_all(rep);
    loop_timer_set(rep->notify, 0);
}

void replicate_end(struct replicate *rep)
{
    bool is_still_hashing = rep->hasher && rep->end == (uint64_t)rep->spec.length &&
                            hasher_position(rep->hasher) < rep->end;
    if (is_still_hashing)
        rep->closing = true; /* on_hashed() continues. */
    else
        end_body(rep);
}

void replicate_free(struct replicate *rep)
{
    if (!rep)
        return;
    for (size_t i = 0; i < rep->reached; i++)
        if (rep->replicas[i].call)
            http_call_cancel(rep->replicas[i].call);

    loop_timer_free(rep->notify);
    loop_timer_free(rep->watch);
    md5_free(rep->digest);
    free(rep->replicas);
    if (rep->hasher)
        hasher_free(rep->hasher);
    else
        free(rep->ring);
    free(rep->path);
    buf_free(&rep->lines);
    buf_free(&rep->failures);
    free(rep);
}

enum replica_end replicate_result(const struct replicate *rep, size_t i)
{
    /* A request that is still in progress counts as failed, although the volume may have stored the
     * object. */
    return rep->replicas[i].call ? REPLICA_FAILED : rep->replicas[i].end;
}

void replicate_explain(const struct replicate *rep, enum status st, struct buf *why)
{
    if (st != ST_DIGEST && st != ST_NOT_LEADER && rep->failures.len)
        buf_addf(why, "too few volumes stored the object; %s%s", buf_text(&rep->failures),
                 st == ST_NO_SPACE ? ". " FULL_VOLUME_ADVICE : "");
}

uint64_t replicate_length(const struct replicate *rep)
{
    return rep->end;
}

const char *replicate_md5(const struct replicate *rep)
{
    return rep->md5_pending ? "" : rep->md5;
}
