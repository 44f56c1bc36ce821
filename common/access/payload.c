/*
 * A payload sits between the HTTP request and the caller's sink. It strips the aws-chunked framing,
 * passes the data on, and verifies the body at its end. Only the bytes that the sink has consumed
 * are hashed, because the request offers the rest again.
 */
#include "common/access/payload.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/aws_chunk.h"
#include "common/access/checksum.h"
#include "common/access/digests.h"
#include "common/access/signature.h"
#include "common/base/alloc.h"

/* How the SHA-256 in `hash` will be verified: not at all, against x-amz-content-sha256, or against
 * the signature of each chunk. In the last case, the state advances from CHUNK_SIGNATURES to
 * TRAILER_SIGNATURE at the first trailer, and to ALL_SIGNED when the trailers' signature
 * arrives. */
enum proof { NO_PROOF, BODY_HASH, CHUNK_SIGNATURES, TRAILER_SIGNATURE, ALL_SIGNED };

struct payload {
    struct http_source source; /* It comes first, so that a source can be cast to its payload. */
    struct http_request *req;
    struct http_source *origin; /* If not NULL, it supplies the body instead of `req`. */
    /* The caller's sink, or NULL once its `end` has been called. */
    const struct http_body_sink *sink;
    void *arg;
    bool begun;  /* The caller has started to read the source. */
    bool *freed; /* Set while the sink's `data` runs, to detect that it has freed the payload. */
    uint64_t delivered; /* The number of bytes that the sink has consumed. */
    bool framed;        /* The body is aws-chunked. */
    struct aws_chunk chunk;
    enum proof proof;
    struct crypto_hash *hash;
    unsigned char body_hash[SHA256_SIZE];
    struct signer signer;
    /* The checksum from the request. At the end of the body, the computed one replaces it. */
    struct checksum_request expected;
    struct checksum checksum;
    struct digests *digests;
    const char *(*why_late)(void *arg); /* May be NULL. */
    void *late_arg;
    const char *why; /* An explanation of the error that the sink received, or NULL. */
};

/*
 * Checks the signature of the chunk that has just ended, or of the trailers. This also resets the
 * hash for the bytes that follow.
 */
static enum status check_signature(struct payload *p, bool trailer)
{
    unsigned char digest[SHA256_SIZE];
    if (!crypto_hash_end(p->hash, digest))
        return ST_INTERNAL;
    return signature_check_chunk(&p->signer, trailer, digest, p->chunk.value);
}

/* Records the checksum in a trailer. Fails if its algorithm was not announced in the headers,
 * because that checksum has not been computed. */
static enum status read_trailing_checksum(struct payload *p, const char *name, const char *text)
{
    struct checksum_value *expected = &p->expected.value, value;
    if (strcasecmp(name, checksum_header(expected->algorithm)) != 0 ||
        !checksum_parse(&value, expected->algorithm, text, strlen(text)) ||
        (expected->base64[0] && !checksum_matches(&value, expected)))
        return ST_CHECKSUM;
    *expected = value;
    return ST_OK;
}

static enum status handle_trailer(struct payload *p)
{
    const char *name = p->chunk.name, *value = p->chunk.value;

    /* No trailer may follow the trailers' signature. */
    if (p->proof == ALL_SIGNED)
        return ST_INCOMPLETE;

    if (p->proof != NO_PROOF) {
        if (strcasecmp(name, "x-amz-trailer-signature") == 0) {
            p->proof = ALL_SIGNED;
            return check_signature(p, true);
        }

        /* The signature of the trailers covers each as "name:value" and a newline. */
        p->proof = TRAILER_SIGNATURE;
        const char *const line[] = {name, ":", value, "\n"};
        for (size_t i = 0; i < countof(line); i++)
            crypto_hash_add(p->hash, line[i], strlen(line[i]));
    }

    if (!strncasecmp(name, CHECKSUM_HEADERS, strlen(CHECKSUM_HEADERS)))
        return read_trailing_checksum(p, name, value);
    if (!strcasestr(name, "digest"))
        return ST_OK;
    p->why = DIGESTS_IN_TRAILER;
    return ST_CHECKSUM;
}

static enum status handle_framing(struct payload *p, char byte)
{
    switch (aws_chunk_next(&p->chunk, byte)) {
    case AWS_CHUNK_MORE:
        /* Refuse a chunk that would exceed the announced length, before the sink gets any of it. */
        return p->source.length >= 0 && p->chunk.left > (uint64_t)p->source.length - p->delivered
                   ? ST_INCOMPLETE
                   : ST_OK;
    case AWS_CHUNK_END:
        return p->proof == CHUNK_SIGNATURES ? check_signature(p, false) : ST_OK;
    case AWS_CHUNK_TRAILER:
        return handle_trailer(p);
    default:
        return ST_INCOMPLETE;
    }
}

static enum status check_body(struct payload *p)
{
    bool lacks_chunks = p->framed && !aws_chunk_complete(&p->chunk);
    bool has_wrong_length = p->source.length >= 0 && p->delivered != (uint64_t)p->source.length;
    bool lacks_trailer = p->expected.trailing && !p->expected.value.base64[0];
    if (lacks_chunks || has_wrong_length || lacks_trailer)
        return ST_INCOMPLETE;

    /* In a signed body, trailers have arrived without their signature. */
    if (p->proof == TRAILER_SIGNATURE)
        return ST_SIGNATURE;
    if (p->proof == BODY_HASH) {
        unsigned char digest[SHA256_SIZE];
        if (!crypto_hash_end(p->hash, digest))
            return ST_INTERNAL;
        if (!crypto_equal(digest, p->body_hash, sizeof digest))
            return ST_PAYLOAD_HASH;
    }

    enum status st = digests_check(p->digests);
    if (st) {
        p->why = st == ST_CHECKSUM ? DIGESTS_MISMATCH : NULL;
        return st;
    }

    const struct checksum_value expected = p->expected.value;
    st = checksum_end(&p->checksum, &p->expected.value);
    if (st || !expected.base64[0])
        return st;
    return checksum_matches(&expected, &p->expected.value) ? ST_OK : ST_CHECKSUM;
}

static void on_end(void *arg, enum status st)
{
    struct payload *p = arg;
    const struct http_body_sink *sink = p->sink;
    p->sink = NULL;
    if (!sink)
        return;

    if (!st)
        st = check_body(p);
    if (!st && p->why_late) {
        p->why = p->why_late(p->late_arg);
        st = p->why ? ST_LAGGING : ST_OK;
    }
    sink->end(p->arg, st);
}

/* Handles the end of the HTTP body. The server reports ST_CHECKSUM for a digest in an HTTP trailer,
 * which cannot be verified. */
static void on_request_end(void *arg, enum status st)
{
    struct payload *p = arg;
    if (st == ST_CHECKSUM)
        p->why = DIGESTS_IN_TRAILER;
    on_end(p, st);
}

static size_t on_data(void *arg, const char *data, size_t len)
{
    struct payload *p = arg;
    size_t at = 0;
    while (at < len && p->sink) {
        if (p->framed && !p->chunk.left) {
            enum status st = handle_framing(p, data[at++]);
            if (!st)
                continue;
            on_end(p, st);
            break;
        }

        size_t offered = p->framed && p->chunk.left < len - at ? (size_t)p->chunk.left : len - at;
        bool freed = false;
        p->freed = &freed;
        size_t consumed = p->sink->data(p->arg, data + at, offered);
        if (freed)
            return at + consumed;
        p->freed = NULL;

        if (p->hash)
            crypto_hash_add(p->hash, data + at, consumed);
        checksum_add(&p->checksum, data + at, consumed);
        digests_add(p->digests, data + at, consumed);

        if (p->framed)
            p->chunk.left -= consumed;
        p->delivered += consumed;
        at += consumed;
        if (consumed < offered)
            break;
    }
    return at;
}

static void source_read(struct http_source *source, const struct http_body_sink *sink, void *arg)
{
    static const struct http_body_sink request_sink = {on_data, on_request_end};
    struct payload *p = (struct payload *)source;
    p->begun = true;
    p->sink = sink;
    p->arg = arg;

    if (p->origin)
        p->origin->read(p->origin, &request_sink, p);
    else
        http_request_read_body(p->req, &request_sink, p);
}

static void source_resume(struct http_source *source)
{
    struct payload *p = (struct payload *)source;
    if (p->sink && p->origin)
        p->origin->resume(p->origin);
    else if (p->sink)
        http_request_resume_body(p->req);
}

/* --- Headers that describe the body --- */

/* Determines from x-amz-content-sha256 how the body is framed and signed. Chunk signatures are
 * verified only if the request itself was authenticated with a version 4 signature. */
static enum status read_proof(struct payload *p, const struct http_head *head)
{
    const char *form = http_head_header(head, "x-amz-content-sha256");
    if (!form || strcmp(form, UNSIGNED_PAYLOAD) == 0)
        return ST_OK;

    if (crypto_unhex(form, p->body_hash))
        p->proof = BODY_HASH;
    else if (strcmp(form, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD") == 0 ||
             strcmp(form, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER") == 0)
        p->proof = p->signer.has_key ? CHUNK_SIGNATURES : NO_PROOF;
    else if (strcmp(form, "STREAMING-UNSIGNED-PAYLOAD-TRAILER") != 0)
        return ST_PAYLOAD_HASH;

    p->framed = p->proof != BODY_HASH;
    if (p->proof == NO_PROOF)
        return ST_OK;

    p->hash = crypto_hash_new(CRYPTO_SHA256);
    return p->hash ? ST_OK : ST_INTERNAL;
}

static enum status read_length(struct payload *p, const struct http_head *head)
{
    const char *decoded = http_head_header(head, "x-amz-decoded-content-length");
    p->source.length = p->framed || head->chunked ? -1 : (int64_t)head->length;
    if (!p->framed || !decoded)
        return ST_OK;

    uint64_t length;
    if (strlen(decoded) > 18 || !decimal_parse(decoded, &length))
        return ST_INCOMPLETE;
    p->source.length = (int64_t)length;
    return ST_OK;
}

/* Returns whether the headers suggest an aws-chunked body, although x-amz-content-sha256 is not a
 * STREAMING- value. If x-amz-content-sha256 is the hash of the body, "Content-Encoding:
 * aws-chunked" alone does not count. Some clients copy that header from a stored object, and send
 * it with a body that has no framing. */
static bool has_unannounced_framing(const struct payload *p, const struct http_head *head)
{
    const char *decoded = http_head_header(head, "x-amz-decoded-content-length");
    if (p->framed)
        return false;
    if (decoded && !head->chunked && strtoull(decoded, NULL, 10) != head->length)
        return true;

    for (size_t i = 0; i < head->header_count; i++)
        if (!strcasecmp(head->headers[i].name, "Content-Encoding") &&
            strcasestr(head->headers[i].value, "aws-chunked"))
            return p->proof != BODY_HASH || decoded;
    return false;
}

static enum status read_checksum(struct payload *p, const struct http_head *head, const char **why)
{
    enum status st = checksum_read_request(&p->expected, head, why);
    if (st)
        return st;

    if (p->expected.trailing && !p->framed) {
        *why = "a trailing checksum can only be verified in an aws-chunked body; set "
               "x-amz-content-sha256 to STREAMING-UNSIGNED-PAYLOAD-TRAILER, or send the checksum "
               "as a header";
        return ST_BAD_REQUEST;
    }

    /* A single body cannot have a composite checksum. */
    if (p->expected.value.parts)
        return ST_CHECKSUM;
    return checksum_begin(&p->checksum, p->expected.value.algorithm);
}

enum status payload_new(struct payload **out, struct http_request *req,
                        const struct http_head *head, const struct signer *signer, bool checksums,
                        const char **why)
{
    *why = NULL;
    *out = NULL;

    struct payload *p = xcalloc(1, sizeof *p);
    p->source = (struct http_source){.read = source_read, .resume = source_resume};
    p->req = req;
    p->signer = *signer;

    enum status st = read_proof(p, head);
    if (!st)
        st = read_length(p, head);
    if (!st && has_unannounced_framing(p, head)) {
        *why = "the body is announced as aws-chunked, but x-amz-content-sha256 is not a STREAMING- "
               "value; set it to STREAMING-UNSIGNED-PAYLOAD-TRAILER, or send a plain body without "
               "aws-chunked and x-amz-decoded-content-length";
        st = ST_BAD_REQUEST;
    }
    if (!st)
        st = digests_new(&p->digests, head, why);
    if (!st && checksums)
        st = read_checksum(p, head, why);

    if (st)
        payload_free(p);
    else
        *out = p;
    return st;
}

void payload_read_from(struct payload *p, struct http_source *origin)
{
    p->origin = origin;
}

void payload_refuse_if_late(struct payload *p, const char *(*why_late)(void *arg), void *arg)
{
    p->why_late = why_late;
    p->late_arg = arg;
}

struct http_source *payload_source(struct payload *p)
{
    return &p->source;
}

bool payload_has_started(const struct payload *p)
{
    return p->begun;
}

const struct checksum_value *payload_checksum(const struct payload *p)
{
    return &p->expected.value;
}

const char *payload_why(const struct payload *p)
{
    return p->why;
}

void payload_free(struct payload *p)
{
    if (!p)
        return;

    if (p->freed)
        *p->freed = true;
    crypto_hash_free(p->hash);
    checksum_free(&p->checksum);
    digests_free(p->digests);
    free(p);
}
