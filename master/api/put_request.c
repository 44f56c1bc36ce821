/*
 * Handles a native PUT. This file translates the request's headers into a put_operation, presents
 * the body as that operation's source, and sends the response. objects/put/put.c stores the object.
 *
 * A restore may claim a time and an ETag (import_claim.h), because S3 cannot address an object
 * outside of a bucket.
 *
 * If the request names a SHA-256 or another digest of its body, the digest is computed here while
 * the body passes through. A mismatch ends the source with an error, so nothing becomes visible.
 */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/restore_key.h"
#include "common/access/checksum.h"
#include "common/access/digests.h"
#include "common/access/signature.h"
#include "common/base/alloc.h"
#include "common/base/hashes/crypto.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/modified_time.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/http_source.h"
#include "common/protocol/headers.h"
#include "common/store_key/masked_digests.h"
#include "master/api/api.h"
#include "master/api/edit_request.h"
#include "master/api/permit.h"
#include "master/api/upload_key.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/encryption/cipher_source.h"
#include "master/objects/encryption/encrypting.h"
#include "master/objects/import_grant.h"
#include "master/objects/put/put.h"

struct put_request {
    struct http_source body; /* must be the first member */
    struct worker *worker;
    struct http_request *req; /* NULL once the response has been sent */
    struct key key;
    struct put_operation op;
    struct version_result version;
    bool has_claim;
    struct import_claim claim;
    struct encrypting encrypting;
    struct buf headers;                /* the stored headers, which `op` points to */
    const struct http_body_sink *sink; /* the receiver of the body in objects/put/put.c */
    void *sink_arg;
    bool has_data;              /* The sink has accepted at least one byte. */
    bool in_sink;               /* sink->data() is running, so this struct must not be freed. */
    struct crypto_hash *sha256; /* NULL unless the request names the SHA-256 of its body */
    unsigned char expected_sha256[SHA256_SIZE];
    struct digests *digests; /* NULL unless the request has a header such as Content-Digest */
    const char *why;         /* the message for the client if a digest is refused */
};

/* An empty body is usually an accident, so the client must confirm it with a header. */
static bool may_be_empty(const struct http_request *req)
{
    const char *empty = http_request_header(req, HEADER_EMPTY);
    return empty && strcmp(empty, "1") == 0;
}

/* Prepares to verify the body against x-amz-content-sha256. The header is ignored if it has the
 * hash of an empty body, because some versions of curl send that hash with every upload. */
static enum status read_sha256(struct put_request *put)
{
    static const char of_empty_body[] =
        "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    const char *hex = http_request_header(put->req, "x-amz-content-sha256");
    if (!hex || !*hex || !strcmp(hex, of_empty_body) || !strcmp(hex, UNSIGNED_PAYLOAD))
        return ST_OK;
    if (!crypto_unhex(hex, put->expected_sha256) || !http_request_has_body(put->req))
        return ST_PAYLOAD_HASH;

    put->sha256 = crypto_hash_new(CRYPTO_SHA256);
    return put->sha256 ? ST_OK : ST_INTERNAL;
}

/* Returns whether a header may be split across several lines (RFC 9110, section 5.3). */
static bool is_list(const char *name)
{
    return !strcmp(name, "Cache-Control") || !strcmp(name, "Content-Encoding") ||
           !strcmp(name, "Content-Language");
}

enum status put_read_headers(struct buf *lines, const struct http_head *head)
{
    enum status st = ST_OK;

    /* The first STORED_HTTP names are the standard HTTP headers. If a header is repeated, the
     * values of a list are joined, and otherwise the first value counts. */
    for (size_t i = 0; i < STORED_HTTP && !st; i++) {
        const char *name = stored_headers[i];
        SCOPED_BUF value = {};
        for (size_t j = 0; j < head->header_count; j++) {
            const struct http_header *header = &head->headers[j];
            if (strcasecmp(header->name, name) != 0 || !*header->value)
                continue;
            if (!value.len || (is_list(name) && strcmp(value.data, header->value) != 0))
                buf_addf(&value, "%s%s", value.len ? ", " : "", header->value);
        }
        st = stored_headers_add(lines, name, value.data);
    }
    return st;
}

/* Adds the user metadata of an upload with a claim, and then what it claims. */
static enum status add_claimed_headers(struct put_request *put)
{
    const struct http_head *head = http_request_head(put->req);
    for (size_t i = 0; i < head->header_count; i++) {
        const struct http_header *header = &head->headers[i];
        if (!stored_headers_is_user_metadata(header->name))
            continue;

        /* A restore never repeats a name, so the values need not be joined. */
        if (http_head_header(head, header->name) != header->value)
            return ST_BAD_REQUEST;
        enum status st = stored_headers_add(&put->headers, header->name, header->value);
        if (st)
            return st;
    }

    import_grant(put->worker->master, &put->claim, &put->headers);
    return ST_OK;
}

/* These two add the masked MD5 of an encrypted object, once its body has ended. */
static const char *add_last_headers(void *arg)
{
    struct put_request *put = arg;
    masked_digests_add(&put->headers, put->encrypting.md5, &(struct checksum_value){}, NULL, false);
    return put->headers.data;
}

static void add_index_headers(void *arg, struct buf *lines)
{
    const struct put_request *put = arg;
    masked_digests_add(lines, put->encrypting.md5, &(struct checksum_value){}, NULL, true);
}

/* Even an empty object needs its source, because it has a frame. */
static enum status encrypt_body(struct put_request *put)
{
    masked_digests_hide_etag(&put->headers);
    put->op.source = &put->body;
    put->op.last_headers = add_last_headers;
    put->op.add_index_headers = add_index_headers;
    return encrypting_wrap(&put->encrypting, put->worker, &put->key, &put->op);
}

/* Fills in the operation from the request's headers. */
static enum status read_headers(struct put_request *put)
{
    const struct config *config = put->worker->master->config;
    const char *md5 = http_request_header(put->req, "Content-MD5");
    if (!http_request_has_body(put->req) && !may_be_empty(put->req))
        return ST_LENGTH_REQUIRED;
    if (md5 && md5_parse(md5, put->op.md5))
        return ST_BAD_REQUEST;

    enum status st = read_sha256(put);
    if (!st)
        st = encrypting_add_label(&put->encrypting, &put->key, NULL, false, &put->headers);
    if (!st)
        st = put_read_headers(&put->headers, http_request_head(put->req));
    if (!st && put->has_claim)
        st = add_claimed_headers(put);

    put->op.source = put->body.length ? &put->body : NULL;
    put->op.type = http_request_header(put->req, "Content-Type");
    put->op.headers = put->headers.data;
    put->op.overwrite = config->overwrite;
    put->op.skip_md5 = !config->md5sum;
    put->op.unverified = !put->sha256 && !put->digests;
    if (!st && put->encrypting.key)
        st = encrypt_body(put);
    return st;
}

static void put_request_free(struct put_request *put)
{
    crypto_hash_free(put->sha256);
    digests_free(put->digests);
    buf_free(&put->headers);
    free(put);
}

/* Passes a piece of the body to the sink, and hashes the bytes that the sink has accepted. */
static size_t body_data(void *arg, const char *data, size_t len)
{
    struct put_request *put = arg;
    put->in_sink = true;
    size_t taken = put->sink->data(put->sink_arg, data, len);
    put->in_sink = false;

    if (!put->req) { /* The sink has ended the PUT. */
        put_request_free(put);
        return taken;
    }

    put->has_data = put->has_data || taken;
    if (put->sha256)
        crypto_hash_add(put->sha256, data, taken);
    digests_add(put->digests, data, taken);
    return taken;
}

static enum status verify_body(struct put_request *put)
{
    unsigned char sha256[SHA256_SIZE];
    if (!put->has_data && !may_be_empty(put->req))
        return ST_LENGTH_REQUIRED; /* A chunked body turned out to be empty. */
    if (put->sha256 && !crypto_hash_end(put->sha256, sha256))
        return ST_INTERNAL;
    if (put->sha256 && !crypto_equal(sha256, put->expected_sha256, sizeof sha256))
        return ST_PAYLOAD_HASH;
    return digests_check(put->digests);
}

/* `received` is ST_CHECKSUM if the HTTP server refused the body because its digest came in a
 * trailer, too late to be verified. */
static void body_ended(void *arg, enum status received)
{
    struct put_request *put = arg;
    enum status st = received ? received : verify_body(put);
    if (st == ST_CHECKSUM)
        put->why = received ? DIGESTS_IN_TRAILER : DIGESTS_MISMATCH;
    put->sink->end(put->sink_arg, st);
}

static void body_read(struct http_source *source, const struct http_body_sink *sink, void *arg)
{
    static const struct http_body_sink verifier = {body_data, body_ended};
    struct put_request *put = (struct put_request *)source;
    put->sink = sink;
    put->sink_arg = arg;
    http_request_read_body(put->req, &verifier, put);
}

static void body_resume(struct http_source *source)
{
    http_request_resume_body(((struct put_request *)source)->req);
}

/* Repeats a stored header in the response, if the object has got it. */
static void report_kept(const struct put_request *put, const char *name)
{
    size_t len;
    SCOPED_CLIENT_META shown =
        client_meta_of(&(struct meta){.headers = buf_text(&put->headers)}, "");
    const char *value = stored_headers_find(shown.meta.headers, name, &len);
    if (value)
        http_reply_headerf(put->req, name, "%.*s", (int)len, value);
}

/* Responds to the request. If this happens within the sink, body_data() frees the struct. */
static void put_done(void *arg, enum status st, const char *why, const char *md5)
{
    struct put_request *put = arg;
    cipher_source_free(put->encrypting.source);
    if (!st) {
        edit_request_add_md5(put->req, encrypting_shown_md5(&put->encrypting, md5));
        upload_key_confirm(put->req, put->encrypting.key);
    }
    if (!st && put->has_claim) {
        report_kept(put, STORED_MODIFIED);
        report_kept(put, STORED_MULTIPART);
    }
    edit_request_add_version(put->req, put->version);

    /* Another shard cannot get the part of the body that has been read. */
    if (st == ST_WRONG_SHARD && put->sink)
        http_reply_status(put->req, st, NULL);
    else
        edit_request_reply(put->worker, put->req, &put->key, st, put->why ? put->why : why, 201);

    put->req = NULL;
    if (!put->in_sink)
        put_request_free(put);
}

/* Reads the request's claim, if it has one. The master that stores the object decides on it,
 * because a ticket does not cover headers. Returns false if it has refused the request. */
static bool accept_claim(struct put_request *put, struct edit_operation *op)
{
    const char *text = http_request_header(put->req, IMPORT_HEADER);
    put->has_claim = text && *text;
    if (!put->has_claim)
        return true;

    struct account *sender;
    if (!permit_find_sender(put->worker, put->req, &sender))
        return false;

    /* For a restore, a closed bucket counts as open here, because it is restored through S3. */
    bool is_admin = account_may(sender, RIGHT_ADMIN, put->key.bytes, put->key.len);
    enum import_right right =
        import_decide(&(struct importer){.is_restore_key = account_is_restore_key(sender),
                                         .is_admin = is_admin,
                                         .may_bypass = is_admin});
    account_release(sender);

    if (right == IMPORT_IF_ABSENT) {
        op->none_match = "*";
    } else if (right != IMPORT_GRANTED) {
        http_reply_status(put->req, ST_DENIED,
                          IMPORT_HEADER
                          " needs the admin permission, or the access key of a restore");
        return false;
    }

    /* The parts cannot be compared with a body of unknown length. */
    bool is_valid = import_claim_parse(&put->claim, text, (uint64_t)put->body.length) &&
                    (put->body.length >= 0 || !*put->claim.runs);
    if (!is_valid)
        http_reply_status(put->req, ST_BAD_REQUEST, IMPORT_HEADER IMPORT_CLAIM_MALFORMED);
    return is_valid;
}

void put_request_start(struct worker *worker, struct http_request *req, const struct key *key)
{
    const struct client_key *store_key;
    if (!upload_key_choose(worker, req, key, false, put_request_start, &store_key))
        return;

    struct put_request *put = xmalloc(sizeof *put);
    int64_t length = http_request_has_body(req) ? http_request_body_length(req) : 0;
    *put = (struct put_request){.body = {length, body_read, body_resume},
                                .worker = worker,
                                .req = req,
                                .key = *key,
                                .encrypting.key = store_key};
    struct edit_operation op = edit_operation_of(req, put_done, put);
    op.put = &put->op;
    op.result = &put->version;
    op.exclusive = true;
    if (!accept_claim(put, &op)) {
        put_request_free(put);
        return;
    }

    /* If there is no body, supported.c has already checked the digests. */
    const char *why = NULL;
    enum status st = length ? digests_new(&put->digests, http_request_head(req), &why) : ST_OK;
    if (st) {
        put_done(put, st, why, "");
        return;
    }

    put->op.refusal = read_headers(put);
    edit_submit_eager(worker, key, &put_flow, &op);
}
