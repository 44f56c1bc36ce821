/*
 * Parses an XML request body as it arrives. The operation receives each element in a
 * callback, and keeps what it needs.
 */
#include "master/s3/document.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/payload.h"
#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/format/xml.h"
#include "common/http/server/http_memory.h"
#include "master/s3/checksums.h"
#include "master/s3/s3.h"

enum { BYTES_DEFAULT = 64 * 1024 };

struct document {
    struct s3 *s3;
    const struct s3_document *kind;
    struct xml_stream *stream;
    struct md5 *md5;
    /* The path of the current element, such as "/Object/Key", or "" for the root. */
    struct buf path;
    size_t bytes, bytes_max;
    unsigned depth;
    bool malformed; /* The body was too large, or the parser has refused it. */
};

/* Extends the path. Returns false if the element is not allowed there. */
static bool element_started(void *arg, const char *name, const char *)
{
    struct document *doc = arg;
    const char *const *allowed = doc->kind->elements;
    doc->depth++;
    if (doc->depth == 1)
        return !doc->kind->root || !strcmp(name, doc->kind->root);

    buf_addc(&doc->path, '/');
    buf_adds(&doc->path, name);

    while (allowed && *allowed && strcmp(*allowed, doc->path.data + 1) != 0)
        allowed++;
    return !allowed || *allowed;
}

static bool element_ended(void *arg, const char *name, const char *text)
{
    struct document *doc = arg;
    const char *last = strrchr(buf_text(&doc->path), '/');
    if (last)
        buf_truncate(&doc->path, (size_t)(last - doc->path.data));
    doc->depth--;
    return doc->kind->element(doc->s3->state, name, text);
}

static void document_free(struct document *doc)
{
    xml_stream_free(doc->stream);
    md5_free(doc->md5);
    buf_free(&doc->path);
    free(doc);
}

/* Refuses the request or calls `done`, and frees the document in either case. */
static void body_ended(void *arg, enum status st)
{
    struct document *doc = arg;
    unsigned char digest[MD5_SIZE];
    bool absent = !doc->bytes && doc->kind->may_be_empty;

    bool malformed = !st && doc->malformed;
    if (!st && !malformed && !absent)
        malformed = !xml_stream_add_eager(doc->stream, "", 0, true);
    if (!st && !malformed)
        st = md5_finish(doc->md5, digest);

    if (malformed)
        s3_refuse(doc->s3, S3_MalformedXML, doc->kind->expected);
    else if (st)
        s3_fail(doc->s3, st, NULL);
    else if (s3_verify_md5(doc->s3, digest))
        doc->kind->done(doc->s3->state);
    document_free(doc);
}

static size_t body_received(void *arg, const char *data, size_t len)
{
    struct document *doc = arg;
    md5_update(doc->md5, data, len);
    if (doc->kind->keep_body)
        buf_add(&doc->s3->document, data, len);

    doc->bytes += len;

    /* Refuse a body without waiting for its end. body_ended() frees `doc`, and its response frees
     * the payload (payload.h), so neither callback is called again. The response counts towards the
     * memory, because DeleteObjects adds its errors while it parses. */
    if (doc->bytes > doc->bytes_max || !xml_stream_add_eager(doc->stream, data, len, false)) {
        doc->malformed = true;
        body_ended(doc, ST_OK);
    } else if (!http_memory_reserve(doc->s3->req, doc->bytes + doc->s3->xml.len)) {
        body_ended(doc, ST_BUSY);
    }
    return len;
}

void s3_read_document(struct s3 *s3, const struct s3_document *kind)
{
    static const struct http_body_sink sink = {body_received, body_ended};
    static const struct xml_events events = {element_started, element_ended};
    size_t bytes_max = kind->bytes_max ? kind->bytes_max : BYTES_DEFAULT;

    if (!s3_open_payload(s3, kind->checksums))
        return;
    struct http_source *source = payload_source(s3->payload);
    if (source->length > (int64_t)bytes_max) {
        s3_refuse(s3, S3_MalformedXML, kind->expected);
        return;
    }

    struct md5 *md5 = md5_new();
    if (!md5) {
        s3_fail(s3, ST_INTERNAL, NULL);
        return;
    }

    struct document *doc = xcalloc(1, sizeof *doc);
    doc->stream = xml_stream_new(&events, doc);
    doc->md5 = md5;
    doc->s3 = s3;
    doc->kind = kind;
    doc->bytes_max = bytes_max;
    source->read(source, &sink, doc);
}
