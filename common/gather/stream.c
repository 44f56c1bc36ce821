/*
 * Fetches a range of a fragment, and checks that the response is what the plan names (stream.h).
 *
 * Every fragment is fetched over HTTP, even if it is on this server. The volume servers must
 * therefore be able to connect to each other, and to themselves, at their addresses in the store.
 */
#include "common/gather/stream.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/gather/slow_sources.h"
#include "common/http/client/http_client.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"

enum {
    STALL_MS = 1000,
    CONNECT_TIMEOUT_MS = 5000,
    TIMEOUT_MS = 12000, /* A source that sends nothing for this long has failed. */
    ENOUGH = 16 * 1024  /* Receiving pauses while this many bytes are unread. */
};

struct stream {
    struct stream_context *context;
    size_t source;
    struct label label;
    struct http_call *call;    /* NULL once the request has ended. */
    struct http_call *release; /* The request that ends the hold, while it is in progress. */
    uint64_t hold;             /* The number of the source's hold, or 0 if the source has none. */
    uint64_t offset;           /* The position in the fragment of the first unread byte. */
    uint64_t expected;         /* The bytes that the source has yet to send. */
    size_t padding;            /* The number of zeros to append after the source's bytes. */
    struct buf bytes;
    size_t read;      /* The bytes at the start of `bytes` that have been read. */
    uint64_t read_ms; /* The loop_coarse_ms() at which the stream was opened or last read. */
    uint64_t longest_wait_ms;
    bool has_yielded; /* The gatherer has read at least one byte. */
    bool salvages;    /* The stream asks only for the intact blocks of the file. */
    bool is_held;
    bool is_paused;
};

static size_t unread(const struct stream *stream)
{
    return stream->bytes.len - stream->read;
}

static const char *fragment_md5(const struct stream *stream)
{
    return stream->context->plan.manifest
        .fragments[stream->context->plan.sources[stream->source].number - 1];
}

static uint64_t fragment_size(const struct stream *stream)
{
    return label_file_size(stream->label, stream->context->plan.manifest.size);
}

/* Records why the source failed, and returns false. */
static bool fail(const struct stream *stream, const char *why)
{
    struct stream_context *context = stream->context;
    (void)snprintf(context->failures[stream->source], sizeof *context->failures, "%s", why);
    return false;
}

uint64_t stream_wait_ms(const struct stream *stream)
{
    return unread(stream) || stream->is_paused ? 0 : loop_coarse_ms() - stream->read_ms;
}

/* Reports the wait that ends now to the table of slow sources. */
static void note_wait(struct stream *stream)
{
    const struct stream_context *context = stream->context;
    uint64_t wait_ms = stream_wait_ms(stream);
    if (wait_ms > stream->longest_wait_ms)
        stream->longest_wait_ms = wait_ms;
    slow_sources_note_wait(context->host.slow, context->plan.sources[stream->source].address,
                           wait_ms, loop_coarse_ms());
}

static enum status add_path(const struct stream *stream, struct buf *path)
{
    const struct stream_context *context = stream->context;
    return name_path(path, &context->key, context->generation, context->naming, stream->label);
}

static struct http_call *call_source(const struct stream *stream, const struct buf *path,
                                     const struct http_call_spec *spec)
{
    const struct stream_context *context = stream->context;
    const char *address = context->plan.sources[stream->source].address;
    return context->host.call(context->host.arg, address, buf_text(path), spec);
}

/* --- Holds --- */

static void set_held(struct stream *stream, bool held)
{
    atomic_uint_least64_t *count = stream->context->host.streams_held;
    if (held && !stream->is_held)
        atomic_fetch_add(count, 1);
    else if (!held && stream->is_held)
        atomic_fetch_sub(count, 1);
    stream->is_held = held;
}

/* Returns true if the source has a hold, and the stream's first byte has not been read. */
static bool keeps_hold(const struct stream *stream)
{
    return stream->hold && !stream->has_yielded;
}

static void release_ended(void *arg, struct http_call *call, enum status st)
{
    struct stream *stream = arg;
    stream->release = NULL;
    if (!st && http_call_status(call) == 204)
        stream->hold = 0;
}

void stream_release(struct stream *stream)
{
    if (!stream->hold || keeps_hold(stream) || stream->release || !stream->call)
        return;

    SCOPED_BUF path = {};
    enum status st = add_path(stream, &path);
    url_put_uint(&path, RELEASE_PARAMETER, stream->hold);
    const struct http_call_spec spec = {.method = "GET",
                                        .done = release_ended,
                                        .arg = stream,
                                        .connect_timeout_ms = CONNECT_TIMEOUT_MS,
                                        .timeout_ms = TIMEOUT_MS};

    if (!st)
        stream->release = call_source(stream, &path, &spec);
}

/* --- The response --- */

static bool header_is(const struct stream *stream, const char *name, const char *value)
{
    const char *found = http_call_header(stream->call, name);
    return found && !strcmp(found, value);
}

/* Returns true if the fragment's manifest describes a different object. The fragment's MD5 cannot
 * show that: two objects with the same name can have an identical fragment, but different
 * headers. */
static bool is_sealed_for_another(const struct stream *stream)
{
    const struct manifest *wanted = &stream->context->plan.manifest;
    const char *text = http_call_header(stream->call, HEADER_MANIFEST);
    struct manifest found;
    return text && manifest_parse(text, strlen(text), &found) &&
           (found.size != wanted->size || strcmp(found.md5, wanted->md5) != 0);
}

/* Reduces the expected bytes to those of a salvaging response, which may end early. */
static void accept_short_response(struct stream *stream)
{
    uint64_t length;
    if (decimal_parse(http_call_header(stream->call, "Content-Length"), &length) && length &&
        length < stream->expected) {
        stream->expected = length;
        stream->padding = 0;
    }
}

/* Checks that the response has the requested range of the right fragment, and that the source
 * verifies the bytes. The ETag must be the fragment's MD5, unless the file has the plan's block
 * digest. A source that knows neither sends the file unverified, with a different kind of ETag. */
static bool check_response(const struct stream *stream)
{
    char etag[MD5_HEX + 3], range[80];
    bool needs_blocks = fragment_size(stream) > CHECKSUMS_ABOVE && !stream->context->plan.vote;
    int status = http_call_status(stream->call);

    (void)snprintf(etag, sizeof etag, "\"%s\"", fragment_md5(stream));
    (void)snprintf(range, sizeof range, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, stream->offset,
                   stream->offset + stream->expected - 1, fragment_size(stream));

    stream->context->found_missing |= status == 404;
    if (status == 404)
        return fail(stream, "it is missing or corrupt");
    if (status != 206)
        return fail(stream, status == 200 ? "its server ignored the range" : status_reason(status));

    const char *digest = stream->context->plan.digest;
    bool is_identified =
        header_is(stream, "ETag", etag) || (*digest && header_is(stream, HEADER_DIGEST, digest));
    if (!is_identified || (needs_blocks && !header_is(stream, HEADER_VERIFIED, "blocks")))
        return fail(stream, "its server cannot verify it");
    if (!header_is(stream, "Content-Range", range))
        return fail(stream, "it has the wrong size");
    if (is_sealed_for_another(stream))
        return fail(stream, "it belongs to another object");
    return true;
}

static void take_metadata(const struct stream *stream)
{
    struct stream_context *context = stream->context;
    const struct gather_host *host = &context->host;
    if (!context->has_metadata && host->take_metadata)
        host->take_metadata(host->arg, stream->call);
    context->has_metadata = true;
}

/* Appends bytes to the unread ones, and tells the gatherer. */
static void keep(struct stream *stream, const char *data, size_t len)
{
    if (stream->read) {
        memmove(stream->bytes.data, stream->bytes.data + stream->read, unread(stream));
        buf_truncate(&stream->bytes, unread(stream));
        stream->read = 0;
    }

    buf_add(&stream->bytes, data, len);
    stream->context->changed(stream->context->arg);
}

static void add_padding(struct stream *stream)
{
    static const char zeros[CODE_DATA_MAX];
    assert(stream->padding <= sizeof zeros);
    if (stream->padding)
        keep(stream, zeros, stream->padding);
}

/* Notes that `len` bytes have been read. The first read ends a hold. */
static void advance(struct stream *stream, size_t len)
{
    stream->offset += len;
    stream->read_ms = loop_coarse_ms();
    stream->has_yielded = true;
    set_held(stream, false);
    stream_release(stream);
}

/* Resumes receiving if few bytes are unread, or if all bytes have arrived. The call stays paused
 * during a hold, because it would otherwise time out. */
static void resume_if_short(const struct stream *stream)
{
    bool is_short = unread(stream) < ENOUGH && !stream->is_paused;
    if (stream->call && !keeps_hold(stream) && (is_short || !stream->expected))
        http_call_resume(stream->call);
}

static bool source_data(void *arg, const char *data, size_t len)
{
    struct stream *stream = arg;
    struct stream_context *context = stream->context;
    bool is_first = !stream->has_yielded && !unread(stream);
    if (is_first) {
        if (stream->salvages)
            accept_short_response(stream);
        if (!check_response(stream))
            return false;
        take_metadata(stream);
    }

    /* Take the hold's number from the response. If more bytes follow the first, the hold has
     * ended. */
    if (!is_first || !decimal_parse(http_call_header(stream->call, HEADER_HOLD), &stream->hold))
        stream->hold = 0;

    note_wait(stream);
    if (len > stream->expected)
        return fail(stream, "its server sent too many bytes");

    context->failures[stream->source][0] = '\0';
    if (!unread(stream) && context->offer(context->arg, stream, data, len))
        advance(stream, len);
    else
        keep(stream, data, len);

    stream->expected -= len;
    resume_if_short(stream);
    if (!stream->expected)
        add_padding(stream);
    return true;
}

/* Returns true if the source has served its file, or has refused it for a reason that lasts. A
 * source breaks off its response at a corrupt block, and is then asked again for that block. */
static bool is_conclusive(enum status st, int status)
{
    if (st && st != ST_CLOSED && st != ST_PEER)
        return false;
    return status != 0 && status != 401 && status != 403 && status < 502;
}

static void source_ended(void *arg, struct http_call *call, enum status st)
{
    struct stream *stream = arg;
    struct stream_context *context = stream->context;
    int status = http_call_status(call);

    /*
     * A large fragment may be corrupt if its source has refused it or has broken off. It has block
     * checksums, so its intact blocks can be salvaged. ST_CLOSED means that this side has ended the
     * call.
     */
    bool refused_or_broke_off =
        status == 404 || status == 500 || (status == 206 && st != ST_CLOSED);
    if (stream->expected && fragment_size(stream) > CHECKSUMS_ABOVE && refused_or_broke_off)
        context->may_be_corrupt |= 1U << stream->source;
    if (is_conclusive(st, status))
        context->unavailable &= ~(1U << stream->source);
    else
        context->unavailable |= 1U << stream->source;

    /* Record why the source has failed, unless source_data() has done so already. */
    if (st == ST_UNAVAILABLE) {
        const char *why = http_call_why(call);
        (void)fail(stream, why[0] ? why : "its server cannot be reached");
        context->unreachable = context->plan.sources[stream->source].address;
    } else if (!st && status != 206) {
        (void)check_response(stream);
    } else if (st != ST_CLOSED && stream->expected) {
        (void)fail(stream, status_text(st ? st : ST_PEER));
    }

    if (!stream->expected)
        slow_sources_note_response(context->host.slow,
                                   context->plan.sources[stream->source].address,
                                   stream->longest_wait_ms);

    stream->call = NULL;
    context->changed(context->arg);
}

/* --- The interface --- */

static bool request(struct stream *stream)
{
    const struct stream_context *context = stream->context;
    SCOPED_BUF path = {};
    char range[64];
    (void)snprintf(range, sizeof range, "Range: bytes=%" PRIu64 "-%" PRIu64, stream->offset,
                   stream->offset + stream->expected - 1);

    if (add_path(stream, &path))
        return false;
    url_put_text(&path, "md5", fragment_md5(stream));
    if (context->plan.digest[0])
        url_put_text(&path, "digest", context->plan.digest);
    if (stream->salvages)
        url_put_uint(&path, SALVAGE_PARAMETER, fragment_size(stream));
    if (context->plan.vote)
        url_put_flag(&path, UNVERIFIED_PARAMETER);

    const char *const headers[] = {range, stream->is_held ? HEADER_HOLD ": 1" : NULL, NULL};
    const struct http_call_spec spec = {.method = "GET",
                                        .headers = headers,
                                        .write = source_data,
                                        .pause_after_write = true,
                                        .done = source_ended,
                                        .arg = stream,
                                        .connect_timeout_ms = CONNECT_TIMEOUT_MS,
                                        .stall_ms = TIMEOUT_MS};
    stream->call = call_source(stream, &path, &spec);
    return true;
}

struct stream *stream_open(struct stream_context *context, size_t source, uint64_t offset,
                           uint64_t end, bool held)
{
    const struct gather_plan *plan = &context->plan;
    assert(source < plan->count && offset < end);

    struct stream *stream = xmalloc(sizeof *stream);
    *stream = (struct stream){.context = context,
                              .source = source,
                              .label = {plan->manifest.code, (uint8_t)plan->sources[source].number},
                              .offset = offset,
                              .read_ms = loop_coarse_ms(),
                              .salvages = plan->vote || context->salvaged >> source & 1};

    if (code_equal(plan->manifest.code, REPLICAS_AS_CODE))
        stream->label = REPLICA_LABEL;

    uint64_t size = fragment_size(stream);
    if (offset < size)
        stream->expected = (end < size ? end : size) - offset;
    stream->padding = (size_t)(end - offset - stream->expected);

    set_held(stream, held);
    if (!stream->expected) {
        add_padding(stream);
    } else if (!request(stream)) {
        stream_close(stream);
        return NULL;
    }
    return stream;
}

void stream_close(struct stream *stream)
{
    if (!stream)
        return;

    if (stream->call) {
        note_wait(stream);
        http_call_cancel(stream->call);
    }
    if (stream->release)
        http_call_cancel(stream->release);

    set_held(stream, false);
    buf_free(&stream->bytes);
    free(stream);
}

enum stream_state stream_state(const struct stream *stream)
{
    if (unread(stream))
        return STREAM_READY;
    if (!stream->call)
        return stream->has_yielded ? STREAM_ENDED : STREAM_FAILED;
    return stream_wait_ms(stream) < STALL_MS ? STREAM_WAITING : STREAM_STALLED;
}

bool stream_is_flowing(const struct stream *stream)
{
    return stream->call && stream->expected && !stream->is_held;
}

unsigned char *stream_peek(const struct stream *stream, uint64_t offset, size_t *len)
{
    assert(unread(stream) && stream->offset == offset);
    if (*len > unread(stream))
        *len = unread(stream);
    return (unsigned char *)stream->bytes.data + stream->read;
}

void stream_consume(struct stream *stream, size_t len)
{
    assert(len && len <= unread(stream));
    stream->read += len;
    advance(stream, len);
    resume_if_short(stream);
}

void stream_pause(struct stream *stream)
{
    stream->is_paused = true;
}

void stream_resume(struct stream *stream)
{
    if (!stream->is_paused)
        return;
    stream->is_paused = false;
    stream->read_ms = loop_coarse_ms();
    resume_if_short(stream);
}
