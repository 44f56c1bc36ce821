/*
 * Encrypts an upload, or decrypts a download, as its bytes pass from a source to a sink.
 *
 * Both directions collect one frame, transform it in place, and pass it on. The last frame of an
 * upload is sealed only after its source has confirmed the bytes.
 */
#include "master/objects/encryption/cipher_source.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/loop.h"
#include "common/encryption/cipher_label.h"
#include "common/encryption/layout_cache.h"
#include "master/context.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"

struct cipher {
    struct http_source source;
    struct http_source *inner; /* The source whose bytes are transformed. */
    const struct http_body_sink *sink;
    void *arg;
    struct loop_timer *timer; /* Calls advance(). */
    struct frames *frames;
    /* `is_full` is set while the sink accepts no more bytes, and `has_ended` once `st` is the
     * result. `is_delivering` is set while the sink is running. cipher_source_free() then only sets
     * `is_freed`, and deliver() frees the struct afterwards. */
    bool encrypts, is_full, has_ended, is_delivering, is_freed;
    enum status st;
    unsigned part; /* This and `arrived` come from struct encryption_spec. */
    uint64_t *arrived;
    struct md5 *md5; /* That of the plain text, if it is expected or wanted. */
    char expected_md5[MD5_HEX + 1], *computed_md5;
    uint64_t skip, remaining; /* How much plain text to drop, and then to deliver. */
    size_t collected;         /* How much of the next frame has arrived. */
    size_t sent, ready;       /* The sink has yet to accept the bytes of `frame` between these. */
    bool learns_layout;       /* The label has no sizes, so the read uses `layout`. */
    struct layout_read layout;
    unsigned char frame[FRAME_MAX];
};

void cipher_source_free(struct http_source *source)
{
    struct cipher *cipher = (struct cipher *)source;
    if (!cipher)
        return;

    if (!cipher->encrypts)
        reader_free(cipher->inner);
    cipher->inner = NULL;
    cipher->is_freed = true;

    if (cipher->is_delivering)
        return;
    loop_timer_free(cipher->timer);
    frames_free(cipher->frames);
    md5_free(cipher->md5);
    free(cipher);
}

enum delivery { DELIVERED, BLOCKED, FREED };

/* Passes the rest of the current frame to the sink. After FREED, the caller must not use
 * `cipher`. */
static enum delivery deliver(struct cipher *cipher)
{
    if (cipher->sent < cipher->ready && !cipher->is_full) {
        cipher->is_delivering = true;
        cipher->sent += cipher->sink->data(cipher->arg, (char *)cipher->frame + cipher->sent,
                                           cipher->ready - cipher->sent);
        cipher->is_delivering = false;
        if (cipher->is_freed) {
            cipher_source_free(&cipher->source);
            return FREED;
        }
        cipher->is_full = cipher->sent < cipher->ready;
    }
    return cipher->is_full ? BLOCKED : DELIVERED;
}

/* Records the result, unless there is one already. The sink learns it in advance(), once it has
 * accepted all bytes. */
static void end_with(struct cipher *cipher, enum status st)
{
    if (!cipher->has_ended)
        cipher->st = st;
    cipher->has_ended = true;
    loop_timer_set(cipher->timer, 0);
}

/* Encrypts the collected plain text in place, and makes the frame ready for the sink. */
static void seal_frame(struct cipher *cipher, bool last)
{
    if (!frames_seal(cipher->frames, cipher->frame, cipher->collected, cipher->part, last)) {
        end_with(cipher, ST_INTERNAL);
        return;
    }

    cipher->sent = 0;
    cipher->ready = cipher->collected + FRAME_OVERHEAD;
    cipher->collected = 0;
}

/* Collects plain text, and returns how many bytes it has accepted. A full frame is sealed only when
 * another byte arrives, because it might be the last. */
static size_t take_plain(struct cipher *cipher, const char *data, size_t len)
{
    size_t taken = MIN(len, FRAME_TEXT - cipher->collected);
    memcpy(cipher->frame + FRAME_HEAD + cipher->collected, data, taken);
    cipher->collected += taken;
    *cipher->arrived += taken;
    if (cipher->md5)
        md5_update(cipher->md5, data, taken);

    if (!taken)
        seal_frame(cipher, false);
    return taken;
}

/* Decrypts the collected frame in place, and makes the requested part of it ready for the sink. */
static void open_frame(struct cipher *cipher, const struct frame_head *head)
{
    size_t len = head->length;
    size_t skipped = MIN(len, cipher->skip), used = MIN(len - skipped, cipher->remaining);
    cipher->collected = 0;
    cipher->skip -= skipped;
    cipher->remaining -= used;

    if (!frames_open(cipher->frames, cipher->frame)) {
        end_with(cipher, ST_ALTERED);
        return;
    }
    if (cipher->learns_layout)
        layout_cache_learn(&cipher->layout, head);

    cipher->sent = FRAME_HEAD + skipped;
    cipher->ready = cipher->sent + used;
    if (!cipher->remaining)
        end_with(cipher, ST_OK);
}

/* Collects the head of a frame, and then the rest of the frame. Returns how many bytes it has
 * accepted. */
static size_t take_encrypted(struct cipher *cipher, const char *data, size_t len)
{
    bool has_head = cipher->collected >= FRAME_HEAD;
    struct frame_head head = {};
    if (has_head && !frame_read_head(&head, cipher->frame)) {
        end_with(cipher, ST_ALTERED);
        return 0;
    }

    size_t wanted = has_head ? head.length + FRAME_OVERHEAD : FRAME_HEAD;
    size_t taken = MIN(len, wanted - cipher->collected);
    memcpy(cipher->frame + cipher->collected, data, taken);
    cipher->collected += taken;
    if (has_head && cipher->collected == wanted)
        open_frame(cipher, &head);
    return taken;
}

static size_t inner_data(void *arg, const char *data, size_t len)
{
    struct cipher *cipher = arg;
    size_t taken = 0;
    for (;;) {
        enum delivery delivery = deliver(cipher);
        if (delivery == FREED)
            return len;
        if (delivery == BLOCKED || taken >= len || cipher->has_ended)
            return taken;

        if (cipher->encrypts)
            taken += take_plain(cipher, data + taken, len - taken);
        else
            taken += take_encrypted(cipher, data + taken, len - taken);
    }
}

static enum status verify_md5(struct cipher *cipher)
{
    char md5[MD5_HEX + 1];
    enum status st = md5_finish_hex(cipher->md5, md5);
    if (st)
        return st;
    if (*cipher->expected_md5 && strcmp(md5, cipher->expected_md5) != 0)
        return ST_DIGEST;

    if (cipher->computed_md5)
        memcpy(cipher->computed_md5, md5, sizeof md5);
    return ST_OK;
}

static void finish(struct cipher *cipher, enum status st)
{
    const struct http_body_sink *sink = cipher->sink;
    cipher->sink = NULL;
    loop_timer_clear(cipher->timer);
    if (sink)
        sink->end(cipher->arg, st);
}

static void inner_ended(void *arg, enum status st)
{
    struct cipher *cipher = arg;
    if (!cipher->encrypts) {
        end_with(cipher, st ? st : ST_ALTERED); /* open_frame() has noted any success. */
        return;
    }

    if (!st && cipher->md5)
        st = verify_md5(cipher);
    if (st) {
        finish(cipher, st);
        return;
    }

    seal_frame(cipher, true);
    end_with(cipher, ST_OK);
}

static void advance(void *arg)
{
    struct cipher *cipher = arg;
    if (!cipher->sink)
        return;
    if (deliver(cipher) != DELIVERED)
        return;

    if (cipher->has_ended)
        finish(cipher, cipher->st);
    else
        cipher->inner->resume(cipher->inner);
}

static void cipher_resume(struct http_source *source)
{
    struct cipher *cipher = (struct cipher *)source;
    cipher->is_full = false;
    loop_timer_set(cipher->timer, 0);
}

static void cipher_read(struct http_source *source, const struct http_body_sink *sink, void *arg)
{
    static const struct http_body_sink inner_sink = {inner_data, inner_ended};
    struct cipher *cipher = (struct cipher *)source;
    cipher->sink = sink;
    cipher->arg = arg;
    cipher->is_full = false;
    cipher->inner->read(cipher->inner, &inner_sink, cipher);
}

bool cipher_source_is(const struct http_source *source)
{
    return source && source->read == cipher_read;
}

static struct cipher *cipher_new(struct worker *worker, int64_t length)
{
    struct cipher *cipher = xmalloc(sizeof *cipher);
    memset(cipher, 0, offsetof(struct cipher, frame));
    cipher->source = (struct http_source){length, cipher_read, cipher_resume};
    cipher->timer = loop_timer_new(worker->loop, advance, cipher);
    return cipher;
}

struct http_source *cipher_source_encrypting(const struct encryption_spec *spec)
{
    int64_t plain = spec->plain->length;
    struct cipher *cipher =
        cipher_new(spec->worker, plain < 0 ? -1 : (int64_t)segment_stored_size((uint64_t)plain));

    cipher->encrypts = true;
    cipher->inner = spec->plain;
    cipher->part = spec->part;
    cipher->arrived = spec->arrived;
    cipher->frames = frames_new(spec->key, spec->name, spec->id);
    memcpy(cipher->expected_md5, spec->md5, strlen(spec->md5));
    cipher->computed_md5 = spec->computed_md5;
    if (*spec->md5 || spec->computed_md5) {
        cipher->md5 = md5_new();
        if (!cipher->md5) {
            cipher_source_free(&cipher->source);
            return NULL;
        }
    }
    return &cipher->source;
}

/* Returns the stored bytes that must be read for the requested range. If the label does not give
 * the sizes of the parts, the layout cache (layout_cache.h) decides. */
static struct frame_span plan_span(struct cipher *cipher, const struct reader_spec *spec,
                                   const struct cipher_label *label, struct segment_cursor first)
{
    const struct stored *object = spec->object;
    if (first.has_size || !spec->length)
        return segments_span(first, object->meta.stored_size, spec->offset, spec->length);

    struct layout_id *id = &cipher->layout.id;
    memcpy(id->layout_seal, label->layout_seal, sizeof id->layout_seal);
    memcpy(id->md5, object->rec.md5, sizeof id->md5);
    id->stored = object->meta.stored_size;
    cipher->learns_layout = true;
    return layout_cache_span(&cipher->layout, first, spec->offset, spec->length);
}

struct http_source *cipher_source_decrypting(const struct reader_spec *spec)
{
    const struct meta *meta = &spec->object->meta;
    struct cipher_label label;
    struct segment_cursor first;
    if (!cipher_label_read(&label, meta) ||
        !cipher_label_segments(&label, meta->stored_size, &first))
        return NULL;

    struct cipher *cipher = cipher_new(spec->worker, (int64_t)spec->length);
    const struct frame_span span = plan_span(cipher, spec, &label, first);
    struct reader_spec stored = *spec;
    stored.key = NULL;
    stored.offset = span.offset;
    stored.length = span.end - span.offset;
    cipher->inner = reader_new(&stored);

    cipher->frames = frames_new(spec->key, &spec->object->key, label.id);
    frames_expect(cipher->frames, &span);
    cipher->skip = span.skip;
    cipher->remaining = spec->length;
    return &cipher->source;
}
