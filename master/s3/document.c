/* The body goes through expat as it comes: the operation keeps what it needs. */
#include "master/s3/document.h"

#include <expat.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/payload.h"
#include "common/base/md5.h"
#include "master/s3/s3.h"

enum {
    BYTES_MAX = 8 * 1024 * 1024, /* 1,000 keys of which every byte is escaped */
    TOKEN_MAX = 128 * 1024,      /* without the end of an element: expat keeps that much */
    DEPTH_MAX = 8
};

struct document {
    struct s3 *s3;
    const struct s3_document *kind;
    XML_Parser parser;
    struct md5 *md5;
    struct buf text; /* of the element that is open */
    size_t bytes, unended;
    unsigned depth;
    bool bad;
};

static const char *without_prefix(const char *name)
{
    const char *colon = strchr(name, ':');
    return colon ? colon + 1 : name;
}

static void reject(struct document *doc)
{
    doc->bad = true;
    (void)XML_StopParser(doc->parser, XML_FALSE);
}

static void opened(void *arg, const char *name, const char **attributes UNUSED)
{
    struct document *doc = arg;
    const char *root = doc->kind->root;
    buf_clear(&doc->text);
    if ((!doc->depth++ && root && strcmp(without_prefix(name), root) != 0) ||
        doc->depth > DEPTH_MAX)
        reject(doc);
}

static void said(void *arg, const char *text, int len)
{
    struct document *doc = arg;
    buf_add(&doc->text, text, (size_t)len);
}

static void closed(void *arg, const char *name)
{
    struct document *doc = arg;
    doc->depth--;
    doc->unended = 0;
    if (!doc->bad &&
        (!buf_ok(&doc->text) ||
         !doc->kind->element(doc->s3->state, without_prefix(name), buf_text(&doc->text))))
        reject(doc);
    buf_clear(&doc->text);
}

/* So there are no entities. */
static void has_doctype(void *arg, const char *name UNUSED, const char *system UNUSED,
                        const char *public UNUSED, int subset UNUSED)
{
    reject(arg);
}

/* Returns ST_DIGEST if the request has a Content-MD5 header that does not match the body. */
static enum status check_md5(struct document *doc)
{
    const char *header = s3_field(doc->s3, "Content-MD5");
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
    free(doc);
}

static void ended(void *arg, enum status st)
{
    struct document *doc = arg;
    if (!st && (doc->bad || XML_Parse(doc->parser, "", 0, XML_TRUE) != XML_STATUS_OK))
        s3_refuse(doc->s3, S3_MalformedXML, doc->kind->expected);
    else if (st || (st = check_md5(doc)))
        s3_fail(doc->s3, st, NULL);
    else
        doc->kind->read(doc->s3->state);
    document_free(doc);
}

static size_t came(void *arg, const char *data, size_t len)
{
    struct document *doc = arg;
    md5_update(doc->md5, data, len);
    if (doc->kind->kept)
        buf_add(&doc->s3->document, data, len);
    doc->bytes += len;
    doc->unended += len;
    if (doc->bytes > BYTES_MAX ||
        XML_Parse(doc->parser, data, (int)len, XML_FALSE) != XML_STATUS_OK ||
        doc->unended > TOKEN_MAX) {
        doc->bad = true;
        ended(doc, ST_OK);
    }
    return len;
}

void s3_read_document(struct s3 *s3, const struct s3_document *kind)
{
    static const struct http_body_sink sink = {came, ended};
    enum status st = payload_new(&s3->payload, s3->req, s3->head, &s3->signer, kind->checksums);
    struct document *doc = st ? NULL : calloc(1, sizeof *doc);
    if (!doc || !(doc->parser = XML_ParserCreate(NULL)) || !(doc->md5 = md5_new())) {
        document_free(doc);
        s3_fail(s3, st ? st : ST_NO_MEMORY, NULL);
        return;
    }
    doc->s3 = s3;
    doc->kind = kind;
    XML_SetUserData(doc->parser, doc);
    XML_SetElementHandler(doc->parser, opened, closed);
    XML_SetCharacterDataHandler(doc->parser, said);
    XML_SetStartDoctypeDeclHandler(doc->parser, has_doctype);
    struct http_source *source = payload_source(s3->payload);
    source->read(source, &sink, doc);
}
