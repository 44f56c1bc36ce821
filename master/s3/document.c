/*
 * Parses an XML request body with expat as it arrives. The operation receives each element in a
 * callback, and keeps what it needs. The limits below bound the memory that a request can use.
 */
#include "master/s3/document.h"

#include <expat.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/payload.h"
#include "common/base/md5.h"
#include "master/s3/checksums.h"
#include "master/s3/s3.h"

enum {
    BYTES_DEFAULT = 64 * 1024,
    /* The total bytes of distinct element and attribute names, which expat keeps until the end. */
    NAMES_MAX = 1024,
    /* The number of bytes that may arrive without an element ending. Expat may buffer all of
     * them. */
    TOKEN_MAX = 128 * 1024,
    DEPTH_MAX = 8
};

struct document {
    struct s3 *s3;
    const struct s3_document *kind;
    XML_Parser parser;
    struct md5 *md5;
    struct buf text; /* The text of the current element. */
    /* The path of the current element, such as "/Object/Key", or "" for the root. */
    struct buf path;
    struct buf names; /* The distinct names seen so far, each followed by a NUL. */
    size_t bytes, bytes_max, pending;
    unsigned depth;
    bool malformed;
};

static const char *without_prefix(const char *name)
{
    const char *colon = strchr(name, ':');
    return colon ? colon + 1 : name;
}

static void reject(struct document *doc)
{
    doc->malformed = true;
    (void)XML_StopParser(doc->parser, XML_FALSE);
}

/* Records an element or attribute name. Returns false if the document has too many distinct
 * names. */
static bool note_name(struct document *doc, const char *name)
{
    struct buf *names = &doc->names;
    for (size_t at = 0; at < names->len; at += strlen(names->data + at) + 1)
        if (!strcmp(names->data + at, name))
            return true;
    buf_add(names, name, strlen(name) + 1);
    return buf_ok(names) && names->len <= NAMES_MAX;
}

static bool may_open(struct document *doc, const char *name)
{
    const char *const *allowed = doc->kind->elements;
    if (!doc->depth++)
        return !doc->kind->root || !strcmp(name, doc->kind->root);
    buf_addc(&doc->path, '/');
    buf_adds(&doc->path, name);
    if (doc->depth > DEPTH_MAX || !buf_ok(&doc->path))
        return false;
    while (allowed && *allowed && strcmp(*allowed, doc->path.data + 1) != 0)
        allowed++;
    return !allowed || *allowed;
}

static void element_started(void *arg, const char *name, const char **attributes)
{
    struct document *doc = arg;
    bool good = may_open(doc, without_prefix(name)) && note_name(doc, name);
    for (; good && *attributes; attributes += 2)
        good = note_name(doc, *attributes);
    buf_clear(&doc->text);
    if (!good)
        reject(doc);
}

static void text_received(void *arg, const char *text, int len)
{
    struct document *doc = arg;
    buf_add(&doc->text, text, (size_t)len);
}

static void element_ended(void *arg, const char *name)
{
    struct document *doc = arg;
    const char *last = strrchr(buf_text(&doc->path), '/');
    if (last)
        buf_truncate(&doc->path, (size_t)(last - doc->path.data));
    doc->depth--;
    doc->pending = 0;
    if (!doc->malformed &&
        (!buf_ok(&doc->text) ||
         !doc->kind->element(doc->s3->state, without_prefix(name), buf_text(&doc->text))))
        reject(doc);
    buf_clear(&doc->text);
}

/* Rejects any DOCTYPE, so that a document cannot define entities. */
static void doctype_started(void *arg, const char *name UNUSED, const char *system UNUSED,
                            const char *public UNUSED, int subset UNUSED)
{
    reject(arg);
}

/* Returns ST_DIGEST if the request has a Content-MD5 header that does not match the body. */
static enum status check_md5(struct document *doc)
{
    const char *header = s3_header(doc->s3, "Content-MD5");
    unsigned char digest[MD5_SIZE];
    char actual[MD5_HEX + 1], expected[MD5_HEX + 1];
    if (!header)
        return ST_OK;
    enum status st = md5_finish(doc->md5, digest);
    if (st)
        return st;
    md5_hex(digest, actual);
    return md5_parse(header, expected) || strcmp(actual, expected) != 0 ? ST_DIGEST : ST_OK;
}

static void document_free(struct document *doc)
{
    if (!doc)
        return;
    XML_ParserFree(doc->parser);
    md5_free(doc->md5);
    buf_free(&doc->text);
    buf_free(&doc->path);
    buf_free(&doc->names);
    free(doc);
}

static void body_ended(void *arg, enum status st)
{
    struct document *doc = arg;
    bool absent = !doc->bytes && doc->kind->may_be_empty;
    if (!st &&
        (doc->malformed || (!absent && XML_Parse(doc->parser, "", 0, XML_TRUE) != XML_STATUS_OK)))
        s3_refuse(doc->s3, S3_MalformedXML, doc->kind->expected);
    else if (st || (st = check_md5(doc)))
        s3_fail(doc->s3, st, NULL);
    else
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
    doc->pending += len;
    if (doc->bytes > doc->bytes_max ||
        XML_Parse(doc->parser, data, (int)len, XML_FALSE) != XML_STATUS_OK ||
        doc->pending > TOKEN_MAX) {
        doc->malformed = true;
        body_ended(doc, ST_OK);
    }
    return len;
}

void s3_read_document(struct s3 *s3, const struct s3_document *kind)
{
    static const struct http_body_sink sink = {body_received, body_ended};
    size_t bytes_max = kind->bytes_max ? kind->bytes_max : BYTES_DEFAULT;
    if (!s3_open_payload(s3, kind->checksums))
        return;
    struct http_source *source = payload_source(s3->payload);
    if (source->length > (int64_t)bytes_max) {
        s3_refuse(s3, S3_MalformedXML, kind->expected);
        return;
    }
    struct document *doc = calloc(1, sizeof *doc);
    if (!doc || !(doc->parser = XML_ParserCreate(NULL)) || !(doc->md5 = md5_new())) {
        document_free(doc);
        s3_fail(s3, ST_NO_MEMORY, NULL);
        return;
    }
    doc->s3 = s3;
    doc->kind = kind;
    doc->bytes_max = bytes_max;
    XML_SetUserData(doc->parser, doc);
    XML_SetElementHandler(doc->parser, element_started, element_ended);
    XML_SetCharacterDataHandler(doc->parser, text_received);
    XML_SetStartDoctypeDeclHandler(doc->parser, doctype_started);
    source->read(source, &sink, doc);
}
