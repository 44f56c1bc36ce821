/*
 * Provides what all S3 operations share: the lifetime of a request, access to its headers and
 * parameters, and building and sending the XML response.
 */
#include "master/s3/s3.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/access/payload.h"
#include "common/base/alloc.h"
#include "common/base/idle.h"
#include "common/format/iso_time.h"
#include "common/format/xml.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_trace.h"
#include "master/context.h"
#include "master/http/client_address.h"
#include "master/http/input.h"
#include "master/s3/objects/deposit.h"
#include "master/s3/objects/post_object.h"
#include "master/s3/objects/receipt.h"
#include "master/s3/objects/versions.h"

/* During a slow operation, a space is sent at this interval to keep the client waiting
 * (s3_may_take_long()). boto3 times out after 60 s. */
enum { SILENCE_MS = 10000 };

struct s3 *s3_new(struct worker *worker, struct http_request *req)
{
    struct s3 *s3 = xcalloc(1, sizeof *s3);
    atomic_fetch_add_explicit(&worker->requests, 1, memory_order_relaxed);

    s3->worker = worker;
    s3->req = req;
    http_request_trace(req)->context = s3; /* The access log reads it when the response ends. */
    s3->peer = client_address(req);
    s3->head = s3->sent = http_request_head(req);
    http_reply_header(req, "x-amz-request-id", http_request_id(req));
    return s3;
}

static void drop_state(struct s3 *s3)
{
    if (s3->clear)
        s3->clear(s3->state);
    free(s3->state);
}

void *s3_state(struct s3 *s3, size_t size, void (*clear)(void *state))
{
    struct s3 **state = xcalloc(1, size);

    drop_state(s3);
    *state = s3;
    s3->state = state;
    s3->clear = clear;
    s3->stores_data = false;
    return state;
}

void s3_free(struct s3 *s3)
{
    if (!s3->probe)
        idle_note_work();

    drop_state(s3);
    deposit_free(s3->deposit);
    receipt_free(s3->receipt);
    buf_free(&s3->document);
    payload_free(s3->payload);
    post_object_free(s3->post);
    account_release(s3->signer.account);
    loop_timer_free(s3->timer);
    buf_free(&s3->xml);
    free(s3->merged);
    free(s3->unwrapped);
    explicit_bzero(&s3->client_key, sizeof s3->client_key);
    explicit_bzero(&s3->source_key, sizeof s3->source_key);
    free(s3);
}

/* --- Reading the request --- */

enum s3_error s3_read_path(struct key *key, size_t *bucket_len, const char *path, size_t len)
{
    enum status st = key_from_path(key, path, len);
    if (st)
        return st == ST_URI_TOO_LONG ? S3_KeyTooLongError : S3_InvalidURI;

    size_t name = strcspn(key->bytes + 1, "/");
    if (!name || name > KEY_BUCKET_MAX)
        return S3_InvalidBucketName;

    *bucket_len = name + 2;
    if (key->len < *bucket_len) {
        memcpy(key->bytes + key->len, "/", 2);
        key->len++;
    }
    return key_is_admin(key->bytes, key->len) ? S3_InvalidBucketName : S3_OK;
}

bool s3_reads(const struct s3 *s3)
{
    return s3->head->method == HTTP_GET || s3->head->method == HTTP_HEAD;
}

const char *s3_nonempty_header(const struct s3 *s3, const char *name)
{
    const char *value = s3_header(s3, name);
    return value && *value ? value : NULL;
}

const char *s3_header(const struct s3 *s3, const char *name)
{
    return http_head_header(s3->head, name);
}

bool s3_is_conditional(const struct s3 *s3)
{
    return s3_header(s3, "If-Match") || s3_header(s3, "If-None-Match") ||
           s3_header(s3, "If-Unmodified-Since");
}

bool s3_has_parameter(const struct s3 *s3, const char *name)
{
    return key_query_has(s3->head->query, s3->head->query_len, name);
}

bool s3_parameter(const struct s3 *s3, const char *name, struct buf *out)
{
    return !input_text(s3->req, name, out) && strlen(buf_text(out)) == out->len;
}

bool s3_may(const struct s3 *s3, enum right right, const struct key *key)
{
    return account_may(s3->signer.account, right, key->bytes, key->len);
}

/* --- XML --- */

void s3_xml_begin(struct s3 *s3, const char *root)
{
    s3->root = root;
    buf_addf(&s3->xml, "<%s xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">", root);
}

/* Appends `opening`, which is "<" or "</", the name, and ">". */
static void add_tag(struct buf *out, const char *opening, const char *name)
{
    char *at = buf_extend(out, strlen(opening) + strlen(name) + 1);
    *stpcpy(stpcpy(at, opening), name) = '>';
}

void s3_xml_bytes(struct s3 *s3, const char *name, const char *text, size_t len, bool as_url)
{
    add_tag(&s3->xml, "<", name);
    if (as_url)
        key_encode(&s3->xml, text, len);
    else
        xml_add_text(&s3->xml, text, len);
    add_tag(&s3->xml, "</", name);
}

void s3_xml(struct s3 *s3, const char *name, const char *text)
{
    s3_xml_bytes(s3, name, text, strlen(text), false);
}

bool s3_xml_forbids(const char *text, size_t len)
{
    for (const char *at = text; at < text + len; at++)
        if ((unsigned char)*at < ' ' && *at != '\t' && *at != '\n' && *at != '\r')
            return true;
    return memmem(text, len, "\uFFFE", 3) || memmem(text, len, "\uFFFF", 3);
}

void s3_xml_number(struct s3 *s3, const char *name, uint64_t number)
{
    add_tag(&s3->xml, "<", name);
    buf_add_number(&s3->xml, number);
    add_tag(&s3->xml, "</", name);
}

/* The time is truncated to seconds, because clients compare it with Last-Modified. */
void s3_xml_time(struct s3 *s3, const char *name, uint64_t ms)
{
    char text[ISO_TIME_TEXT];
    s3_xml(s3, name, iso_time_text(ms - ms % 1000, text));
}

void s3_xml_bucket(struct s3 *s3, const char *name)
{
    s3_xml_bytes(s3, name, s3->key.bytes + 1, s3->bucket_len - 2, false);
}

void s3_xml_account(struct s3 *s3, const char *name)
{
    if (name)
        add_tag(&s3->xml, "<", name);
    s3_xml(s3, "ID", account_name(s3->signer.account));
    s3_xml(s3, "DisplayName", account_name(s3->signer.account));
    if (name)
        add_tag(&s3->xml, "</", name);
}

/* --- Sending the response --- */

static void blank_sent(void *arg, bool)
{
    struct s3 *s3 = arg;
    s3->sending = false;
    if (s3->finished)
        s3_respond(s3, 200);
    else
        loop_timer_set(s3->timer, SILENCE_MS);
}

/*
 * Keeps the client waiting. The first call sends a 200 and the XML declaration, and each later call
 * sends a space.
 */
static void send_blank(void *arg)
{
    struct s3 *s3 = arg;
    const char *text = s3->started ? " " : S3_DECLARATION;
    if (!s3->started) {
        s3->announced = s3->changed.id;
        s3_changed_headers(s3);
        http_reply_header(s3->req, "Content-Type", "application/xml");
        http_reply_start(s3->req, 200);
    }

    s3->started = s3->sending = true;
    http_reply_piece(s3->req, text, strlen(text), blank_sent, s3);
}

void s3_may_take_long(struct s3 *s3)
{
    if (s3->timer)
        return;

    s3->timer = loop_timer_new(s3->worker->loop, send_blank, s3);
    loop_timer_set(s3->timer, SILENCE_MS);
}

static void text_sent(void *text, int)
{
    free(text);
}

/* If a 200 has already been sent (s3_may_take_long()), an error closes the connection. Sending an
 * <Error> body instead would look like success to minio-py. The connection is also closed if the
 * version did not get the ID that was sent with the 200. */
void s3_respond(struct s3 *s3, int status)
{
    enum { BEFORE = sizeof S3_DECLARATION - 1 };
    struct buf *xml = &s3->xml;
    if (status == 200 && !http_memory_admit_response(s3->req, xml->len)) {
        buf_free(xml); /* The error would otherwise be sent from this large buffer. */
        s3_fail(s3, ST_BUSY, NULL);
        return;
    }

    s3->finished = true;
    if (s3->sending && status == 200)
        return; /* blank_sent() calls this function again. */

    if (s3->root)
        add_tag(xml, "</", s3->root);

    if (s3->started) {
        bool wrong_id = s3->announced.kind && !version_id_equal(s3->announced, s3->changed.id);
        bool complete = status == 200 && !wrong_id;
        if (complete)
            http_reply_piece(s3->req, xml->data, xml->len, NULL, NULL);
        else /* The access log must not show the early 200. */
            http_request_trace(s3->req)->status = status == 200 ? 500 : status;
        http_reply_end(s3->req, complete);
    } else if (xml->len) {
        (void)buf_extend(xml, BEFORE);
        memmove(xml->data + BEFORE, xml->data, xml->len - BEFORE);
        memcpy(xml->data, S3_DECLARATION, BEFORE);
        http_reply_header(s3->req, "Content-Type", "application/xml");
        http_reply_block_eager(s3->req, status, xml->data, xml->len, text_sent, xml->data);
        *xml = (struct buf){};
    } else {
        http_reply(s3->req, status, NULL, 0);
    }

    s3_free(s3);
}
