/*
 * Reads checksums from S3 requests, adds them to responses, and computes the checksum of a stored
 * object.
 */
#include "master/s3/checksums.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/access/payload.h"
#include "common/base/alloc.h"
#include "master/http/key_era.h"
#include "master/objects/reader.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/objects/post_object.h"
#include "master/s3/s3.h"

/* --- Requests --- */

bool s3_read_checksum(struct s3 *s3, struct checksum_request *request)
{
    const char *why;
    enum status st = checksum_read_request(request, s3->head, &why);
    if (!st && request->trailing) {
        st = ST_BAD_REQUEST;
        why = "this operation cannot verify a checksum in a trailer; send it as a header";
    }
    return s3_check(s3, st, why);
}

bool s3_verify_md5(struct s3 *s3, const unsigned char digest[MD5_SIZE])
{
    char actual[MD5_HEX + 1];
    md5_hex(digest, actual);
    bool differs = s3->content_md5[0] && strcmp(actual, s3->content_md5) != 0;
    return s3_check(s3, differs ? ST_DIGEST : ST_OK, NULL);
}

static bool open_payload(struct s3 *s3, bool of_body)
{
    const char *why;
    const char *md5 = s3_header(s3, "Content-MD5");
    if (md5 && md5_parse(md5, s3->content_md5)) {
        s3_refuse(s3, S3_InvalidDigest, NULL);
        return false;
    }

    enum status st = payload_new(&s3->payload, s3->req, s3->head, &s3->signer, of_body, &why);
    if (!st && s3->post)
        payload_read_from(s3->payload, post_object_source(s3->post));
    return s3_check(s3, st, why);
}

/*
 * Returns why the body must be refused, which is that all secret keys have been rotated since the
 * request began (key_era.h). Otherwise returns NULL.
 */
static const char *why_late(void *arg)
{
    const struct s3 *s3 = arg;
    return key_era_has_ended(s3->worker, s3->req) ? KEY_ERA_ENDED : NULL;
}

static bool is_bucket_closed(const struct s3 *s3)
{
    return restore_policy_closes(s3_settings(s3)->text[SETTING_POLICY]);
}

/* The access key of a restore has further rights that end when the bucket opens. It must not keep
 * them by delaying a body. */
static bool restores_closed_bucket(const struct s3 *s3)
{
    return account_is_restore_key(s3->signer.account) && is_bucket_closed(s3);
}

static const char *why_opened(void *arg)
{
    return is_bucket_closed(arg) ? NULL : "the bucket was opened during this request";
}

static const char *why_late_for_restore(void *arg)
{
    const char *why = why_opened(arg);
    return why ? why : why_late(arg);
}

bool s3_open_payload(struct s3 *s3, bool of_body)
{
    if (!open_payload(s3, of_body))
        return false;

    bool restores = restores_closed_bucket(s3);
    payload_refuse_if_late(s3->payload, restores ? why_late_for_restore : why_late, s3);
    return true;
}

bool s3_open_upload(struct s3 *s3)
{
    if (!open_payload(s3, true))
        return false;

    if (restores_closed_bucket(s3))
        payload_refuse_if_late(s3->payload, why_opened, s3);
    return true;
}

/* --- Responses --- */

static const char *type_of(const struct checksum_value *value)
{
    return checksum_type_name(value->parts ? CHECKSUM_COMPOSITE : CHECKSUM_FULL_OBJECT);
}

void s3_checksum_headers(const struct s3 *s3, const struct checksum_value *value)
{
    char text[CHECKSUM_TEXT];
    if (!value->base64[0])
        return;
    http_reply_header(s3->req, checksum_header(value->algorithm), checksum_format(value, text));
    http_reply_header(s3->req, CHECKSUM_HEADERS "type", type_of(value));
}

void s3_xml_checksum(struct s3 *s3, const struct checksum_value *value)
{
    char name[32], text[CHECKSUM_TEXT];
    if (!value->base64[0])
        return;
    (void)snprintf(name, sizeof name, "Checksum%s", checksum_name(value->algorithm));
    s3_xml(s3, name, checksum_format(value, text));
}

void s3_xml_checksum_type(struct s3 *s3, const struct checksum_value *value)
{
    if (value->base64[0])
        s3_xml(s3, "ChecksumType", type_of(value));
}

/* --- Stored objects --- */

struct computation {
    struct http_source *source;
    struct checksum sum;
    struct checksum_value *result;
    void (*done)(void *arg, enum status st);
    void *arg;
};

static size_t bytes_read(void *arg, const char *data, size_t len)
{
    struct computation *computation = arg;
    checksum_add(&computation->sum, data, len);
    return len;
}

static void all_read(void *arg, enum status st)
{
    struct computation computation = *(struct computation *)arg;
    free(arg);
    if (!st)
        st = checksum_end(&computation.sum, computation.result);
    checksum_free(&computation.sum);
    reader_free(computation.source);
    computation.done(computation.arg, st);
}

enum status s3_compute_checksum(const struct reader_spec *spec, enum checksum_algorithm algorithm,
                                struct checksum_value *result,
                                void (*done)(void *arg, enum status st), void *arg)
{
    static const struct http_body_sink sink = {bytes_read, all_read};
    struct http_source *source = reader_new(spec);
    if (!source)
        return ST_ALTERED;

    struct computation *computation = xmalloc(sizeof *computation);
    enum status st = checksum_begin(&computation->sum, algorithm);
    if (st) {
        free(computation);
        reader_free(source);
        return st;
    }

    *computation = (struct computation){source, computation->sum, result, done, arg};
    source->read(source, &sink, computation);
    return ST_OK;
}
