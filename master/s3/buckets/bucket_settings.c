/*
 * The S3 handlers that all bucket settings share. An XML document is stored in UTF-8, without its
 * declaration, namespaces and layout. A policy is JSON, and is stored as it was sent.
 */
#include "master/s3/buckets/bucket_settings.h"

#include <assert.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/access/payload.h"
#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"
#include "common/format/xml.h"
#include "common/http/server/http_memory.h"
#include "master/buckets/restoring.h"
#include "master/context.h"
#include "master/s3/buckets/buckets.h"
#include "master/s3/buckets/guarded_change.h"
#include "master/s3/checksums.h"
#include "master/s3/importing.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

const struct bucket_settings *s3_settings(const struct s3 *s3)
{
    return bucket_settings_of(s3->worker->master, s3->key.bytes, s3->bucket_len);
}

bool s3_settings_keep_bucket(const struct s3 *s3)
{
    return bucket_settings_keep_bucket(s3_settings(s3));
}

enum setting s3_setting_of(const struct s3 *s3)
{
    if (s3->key.len != s3->bucket_len)
        return SETTING_COUNT;

    for (enum setting setting = 0; setting < SETTING_COUNT; setting++) {
        bool is_internal = setting == SETTING_DELETING || setting == SETTING_ACCOUNTS ||
                           setting == SETTING_KEY_RING;
        if (!is_internal && setting_kind(setting) && s3_has_parameter(s3, setting_name(setting)))
            return setting;
    }
    return SETTING_COUNT;
}

void s3_refuse_setting(struct s3 *s3, const struct setting_error *error)
{
    static const char *const codes[] = {
#define S3_CODE(code, http, text) #code,
        "", S3_ERRORS(S3_CODE)
#undef S3_CODE
    };

    /* Find the S3 error by its name. `codes` is in the order of enum s3_error. */
    enum s3_error found = S3_InvalidArgument;
    for (size_t i = 1; i < countof(codes); i++)
        if (!strcmp(codes[i], error->code))
            found = (enum s3_error)i;
    s3_refuse(s3, found, error->why[0] ? error->why : NULL);
}

/* --- Changing settings --- */

void s3_start_settings_change(struct s3 *s3, const struct settings_change *change,
                              settings_changed *done, void *arg)
{
    char bucket[KEY_BUCKET_MAX + 1];
    s3_bucket_name(s3, bucket);
    settings_change(s3->worker, http_request_id(s3->req), bucket, change, done, arg);
}

bool s3_check_settings_change(struct s3 *s3, enum status st, const struct setting_error *error)
{
    if (!error->code[0])
        return s3_check(s3, st, error->why[0] ? error->why : NULL);
    s3_refuse_setting(s3, error);
    return false;
}

struct pending {
    struct s3 *s3;
    void (*then)(struct s3 *s3);
};

static void changed(void *arg, enum status st, const struct setting_error *error)
{
    const struct pending pending = *(struct pending *)arg;
    free(arg);
    if (s3_check_settings_change(pending.s3, st, error))
        pending.then(pending.s3);
}

const char *s3_quota_denial(const struct s3 *s3, const struct settings_change *change)
{
    bool cleared = change->clear && s3_settings(s3)->text[SETTING_QUOTA];
    if ((!cleared && !change->text[SETTING_QUOTA]) ||
        account_may(s3->signer.account, RIGHT_ADMIN, "/", 1))
        return NULL;

    /*
     * A restore of an offsite copy may set the quota while it keeps the bucket closed
     * (restore_key.h).
     */
    if (account_is_restore_key(s3->signer.account) &&
        restore_policy_closes(s3_settings(s3)->text[SETTING_POLICY]))
        return NULL;

    return cleared ? "deleting a bucket that has a quota needs the admin permission for the whole "
                     "store"
                   : "changing a quota needs the admin permission for the whole store";
}

bool s3_check_quota_change(struct s3 *s3, const struct settings_change *change)
{
    const char *denial = s3_quota_denial(s3, change);
    return s3_check(s3, denial ? ST_DENIED : ST_OK, denial);
}

void s3_change_settings_then(struct s3 *s3, const struct settings_change *change,
                             void (*then)(struct s3 *s3))
{
    if (!s3_check_quota_change(s3, change))
        return;

    struct pending *pending = xmalloc(sizeof *pending);
    *pending = (struct pending){s3, then};
    s3_start_settings_change(s3, change, changed, pending);
}

static void respond(struct s3 *s3)
{
    s3_respond_to_change(s3, s3->status);
}

void s3_change_settings(struct s3 *s3, const struct settings_change *change, int status)
{
    if (importing_is_ended_by(s3_settings(s3)->text[SETTING_POLICY],
                              change->text[SETTING_POLICY]) &&
        !s3_may_import(s3)) {
        s3_refuse(s3, S3_InvalidBucketState,
                  "The policy cannot change until 'larder import' has copied the bucket's history. "
                  "If that command has ended, run it again");
        return;
    }

    s3->status = status;
    if (settings_change_stores(change) || (change->text[SETTING_POLICY] && s3_is_conditional(s3)))
        s3_change_guarded(s3, change, respond);
    else
        s3_change_settings_then(s3, change, respond);
}

/* --- Reading a document from the request --- */

struct reading {
    struct s3 *s3;
    enum setting setting;
    struct buf body;
    void (*read)(struct s3 *s3, const char *text);
};

static void reading_clear(void *state)
{
    struct reading *reading = state;
    buf_free(&reading->body);
}

/* S3 limits a policy to 20 KiB and CORS rules to 64 KiB. It limits the number of tags and of other
 * rules instead of their size. */
static size_t kib_max(enum setting setting)
{
    switch (setting) {
    case SETTING_POLICY:
        return 20;
    case SETTING_TAGS:
        return 128;
    case SETTING_NOTIFICATION:
        return 256;
    case SETTING_LIFECYCLE:
        return 1024;
    default:
        return 64;
    }
}

/* Returns false if it has refused the request. */
static bool check_size(const struct reading *reading, uint64_t bytes)
{
    char why[64];
    if (bytes <= kib_max(reading->setting) * 1024)
        return true;

    (void)snprintf(why, sizeof why, "The document is larger than %zu KiB",
                   kib_max(reading->setting));
    s3_refuse(reading->s3,
              reading->setting == SETTING_POLICY ? S3_MalformedPolicy : S3_MaxMessageLengthExceeded,
              why);
    return false;
}

static size_t body_received(void *arg, const char *data, size_t len)
{
    struct reading *reading = arg;
    if (!check_size(reading, reading->body.len + len))
        return len;

    if (http_memory_reserve(reading->s3->req, reading->body.len + len))
        buf_add(&reading->body, data, len);
    else
        s3_fail(reading->s3, ST_BUSY, NULL);
    return len;
}

/* Returns true if the text is valid UTF-8, is not empty, and has no NUL. */
static bool is_utf8_text(const struct buf *text)
{
    return text->len && strlen(text->data) == text->len && text_is_utf8(text->data);
}

/* Appends the form in which the body is stored. Returns ST_BAD_REQUEST if it has none. */
static enum status normalize(const struct reading *reading, struct buf *text)
{
    const struct buf *body = &reading->body;
    SCOPED_XML *root = NULL;
    enum status st = ST_OK;
    if (reading->setting == SETTING_NOTIFICATION && !body->len)
        return ST_OK; /* An empty body removes the rules. */

    if (reading->setting != SETTING_POLICY)
        st = xml_parse(&root, buf_text(body), body->len);
    else if (!text_decode(text, buf_text(body), body->len) || !is_utf8_text(text))
        st = ST_BAD_REQUEST;
    if (root)
        xml_add_element(text, root);
    return st;
}

static void body_ended(void *arg, enum status st)
{
    const struct reading *reading = arg;
    struct s3 *s3 = reading->s3;
    SCOPED_BUF text = {};
    unsigned char digest[MD5_SIZE];

    if (!st)
        st = md5_pair(buf_text(&reading->body), reading->body.len, NULL, 0, digest);
    if (!s3_check(s3, st, NULL) || !s3_verify_md5(s3, digest))
        return;

    st = normalize(reading, &text);
    if (st == ST_BAD_REQUEST && reading->setting == SETTING_POLICY)
        s3_refuse(s3, S3_MalformedPolicy, "The policy must be JSON text in UTF-8");
    else if (st == ST_BAD_REQUEST)
        s3_refuse(s3, reading->setting == SETTING_ACL ? S3_MalformedACLError : S3_MalformedXML,
                  NULL);
    else if (s3_check(s3, st, NULL))
        reading->read(s3, buf_text(&text));
}

void s3_read_setting(struct s3 *s3, enum setting setting,
                     void (*read)(struct s3 *s3, const char *text))
{
    static const struct http_body_sink sink = {body_received, body_ended};
    struct reading *reading = s3_state(s3, sizeof *reading, reading_clear);
    if (!s3_open_payload(s3, true))
        return;

    struct http_source *source = payload_source(s3->payload);
    reading->setting = setting;
    reading->read = read;
    if (source->length < 0 || check_size(reading, (uint64_t)source->length))
        source->read(source, &sink, reading);
}

/* --- The operations --- */

static void put_read(struct s3 *s3, const char *text)
{
    struct settings_change change = {};
    enum setting setting = s3_setting_of(s3);
    assert(setting < SETTING_COUNT); /* s3_put_setting() has checked this. */

    /* As in S3, an empty set of tags deletes the setting. */
    bool no_tags = setting == SETTING_TAGS && !strcmp(text, "<Tagging><TagSet></TagSet></Tagging>");
    change.text[setting] = no_tags ? "" : text;
    s3_change_settings(s3, &change,
                       setting == SETTING_POLICY || setting == SETTING_TAGS ? 204 : 200);
}

void s3_put_setting(struct s3 *s3)
{
    enum setting setting = s3_setting_of(s3);
    if (setting == SETTING_COUNT)
        s3_refuse(s3, S3_NotImplemented, NULL);
    else
        s3_read_setting(s3, setting, put_read);
}

enum status policy_etag(const char *text, char etag[POLICY_ETAG_SIZE])
{
    unsigned char digest[MD5_SIZE] = {};
    char hex[MD5_HEX + 1];
    enum status st = md5_pair(text, strlen(text), NULL, 0, digest);
    md5_hex(digest, hex);
    (void)snprintf(etag, POLICY_ETAG_SIZE, "\"%s\"", hex);
    return st;
}

void s3_send_setting(struct s3 *s3, enum setting setting)
{
    const char *text = s3_settings(s3)->text[setting];
    SCOPED_BUF body = {};
    int root = (int)strcspn(text, " />");

    /* An XML document is stored without its declaration and namespace, so add them. */
    if (setting == SETTING_POLICY)
        buf_adds(&body, text);
    else
        buf_addf(&body, S3_DECLARATION "%.*s xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"%s",
                 root, text, text + root);

    char etag[POLICY_ETAG_SIZE];
    if (setting == SETTING_POLICY && !policy_etag(text, etag))
        http_reply_header(s3->req, "ETag", etag);

    http_reply_header(s3->req, "Content-Type",
                      setting == SETTING_POLICY ? "application/json" : "application/xml");
    http_reply(s3->req, 200, body.data, body.len);
    s3_free(s3);
}
