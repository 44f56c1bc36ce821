/*
 * The fixture of master_access_*.c, which test who may send which request, on both APIs. The store
 * has one bucket with settings, "b", and a row of a table describes its state.
 *
 * expect() sends one request through the real routing and access decision. A row has a name, the
 * expected `outcome`, the `request`, and optionally the sender. The outcome is ALLOWED, REFUSED,
 * MISSING, LATER (try again), an error code of S3, or the text that the request stores. Requests
 * come from 10.1.2.3, and use the S3 API unless `api` is NATIVE or BOTH.
 *
 * The sender (`by`) is anonymous by default. The access keys have these permissions:
 *
 *   root      manages access keys   writer    reads and writes /b/   cdn       downloads from /b/
 *   admin     admin of the store    uploader  writes /b/             home      uses only /b/home/
 *   owner     admin of /b/          reader    reads and lists /b/    stranger  admin of /other/
 *   monitor   reads the metrics
 *
 * The other members of a row are:
 *
 *   aws, minio     The sender is "ann", who has these policies in the dialect of AWS or MinIO.
 *   job, session   The sender's service account "job", or a session, signs instead. It has this
 *                  policy of its own, or none if the text is empty.
 *   anonymous      The permissions of the access key "anonymous", which unsigned requests use.
 *   policy, acl, ownership, block   The settings of the bucket "b". `block` is its public access
 *                  block. An ACL is written "OWNER PERMISSION:GRANTEE ...".
 *   object         The stored headers of every object. The version "null" has none.
 *   lookup         The result of looking up the object, or the marker that records the bucket.
 *   then           The handler that continues an S3 request after it has been authorized.
 *   why            A part of the expected message or response body.
 *   logged         The expected denial in the access log, as "ACTION,POLICY,STATEMENT".
 *
 * ALLOW() and DENY() make a policy's statements, with TO() for the actions, ON() for the resource,
 * and PROVIDED() or WHEN() for a condition.
 */
#pragma once

#include <stdio.h>
#include <stdlib.h>

#include "common/access/secret.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "common/http/server/http_conn.h"
#include "common/protocol/routes.h"
#include "master/accounts/accounts.h"
#include "master/api/permit.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/policy.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/cache/index_prefetch.h"
#include "master/objects/catalog.h"
#include "master/objects/stored.h"
#include "master/router.h"
#include "master/s3/acls.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/dispatch.h"
#include "master/s3/importing.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "tests/unit/policy_fixture.h"
#include "tests/unit/rows.h"

/* An outcome is one of these, another error code of S3, or the text that the request stores. */
#define ALLOWED "allowed"
#define REFUSED "AccessDenied"
#define MISSING "missing"
#define LATER   "try again"

#define ACCOUNTS                                                                                   \
    "root secret keys\nadmin secret admin\nmonitor secret metrics\nowner secret admin /b/\n"       \
    "writer secret read,write /b/\nuploader secret write /b/\nreader secret read /b/\n"            \
    "cdn secret download /b/\nhome secret read,write /b/home/\nstranger secret admin /other/\n"

enum api { S3 = 1, NATIVE = 2, BOTH = S3 | NATIVE };

struct row {
    const char *name, *outcome;
    const char *request;
    /* The sender is one of ACCOUNTS, or "ann" if `aws` or `minio` is set, and otherwise anonymous.
     */
    const char *by;
    const char *aws, *minio; /* The statements of ann's two policies, which have these names. */
    /* The sender's service account "job" or its session signs. It has these statements, if any. */
    const char *job, *session;
    const char *anonymous; /* The permissions of the access key "anonymous". */
    const char *ticket;    /* The holder of the request's ticket, which is invalid for "forger". */
    const char *policy, *acl, *ownership, *block;
    const char *object; /* The stored headers of every object. The version "null" has none. */
    void (*then)(struct s3 *s3); /* This continues an S3 request that has been authorized. */
    const char *why;             /* A part of the refusal's message. */
    const char *logged;          /* "ACTION,POLICY,STATEMENT" in the access log. */
    enum api api;                /* The default is S3. */
    enum status lookup;          /* The result of looking up an object or the bucket's marker. */
    enum versioning versioning;
    bool is_form, has_lock, has_keys, is_unknown, is_incomplete, is_restored, has_tls;
    bool is_clustered, is_revoked; /* A follower learns late that the access key is gone. */
};

static const struct row *current;
static struct bucket_settings bucket;
static struct buf outcome, message;
static bool has_caught_up;

static inline void conclude(const char *what, const char *why)
{
    buf_adds(&outcome, what);
    buf_adds(&message, or_else(why, ""));
}

static inline void conclude_status(enum status st, const char *why)
{
    conclude(st == ST_DENIED || st == ST_UNSIGNED || st == ST_SIGNATURE ? REFUSED
             : st == ST_NOT_FOUND                                       ? MISSING
             : st == ST_LAGGING || st == ST_UNAVAILABLE                 ? LATER
                                                                        : status_text(st),
             why);
}

/* --- The store --- */

FAKE(const struct bucket_settings *, bucket_settings_of, const struct master *, const char *path,
     size_t len)
{
    static const struct bucket_settings none;
    return len >= 3 && !memcmp(path, "/b/", 3) ? &bucket : &none;
}

FAKE(const struct bucket_settings *, bucket_settings_next, const struct master *, const char *after)
{
    static const struct bucket_settings accounts = {.bucket = "admin", .unknown = true};
    return !*after ? &accounts : *after == 'a' ? &bucket : NULL;
}

FAKE(bool, bucket_settings_incomplete, const struct master *)
{
    return current->is_incomplete;
}

FAKE(bool, bucket_settings_trusted, const struct master *)
{
    return !current->is_restored;
}

FAKE(bool, index_should_prefetch, struct index *, const struct index_lookup *)
{
    return false;
}

FAKE(enum status, stored_exists, struct worker *, const struct key *)
{
    return strstr(current->request, "versionId") ? ST_OK : current->lookup;
}

FAKE(void, stored_find_eager, struct worker *, struct stored *object,
     void (*found)(void *, enum status), void *arg)
{
    object->meta.headers = object->version.kind == VERSION_NULL ? "" : or_else(current->object, "");
    found(arg, current->lookup);
}

FAKE(void, stored_check_eager, struct worker *, const struct key *key,
     void (*found)(void *, enum status), void *arg)
{
    found(arg, strcmp(key->bytes, "/admin/s3/b/b") ? ST_NOT_FOUND : current->lookup);
}

FAKE(void, catalog_start, struct catalog *page, struct worker *, void (*done)(void *, enum status),
     void *arg)
{
    if (current->has_keys && !strcmp(page->prefix.data, "/b/"))
        buf_adds(&page->next, "/b/k");
    done(arg, ST_OK);
}

FAKE(bool, accounts_confirm, struct master *, const struct account *account)
{
    return !current->is_revoked || account_is_anonymous(account);
}

FAKE(bool, accounts_are_stored, const struct master *)
{
    return true;
}

FAKE(void, gate_await_eager, struct worker *, struct http_request *, enum gate_scope,
     void (*done)(void *, bool), void *arg)
{
    has_caught_up = true;
    done(arg, true);
}

FAKE(void, gate_resume_eager, struct worker *worker, struct http_request *req, gate_route *serve,
     const struct route *route)
{
    serve(worker, req, route);
}

static inline void set_setting(struct bucket_settings *to, enum setting setting, const char *text)
{
    struct setting_error error;
    to->number++;
    to->text[setting] = strdup(text);
    bool ok = setting_kind(setting)->parse("b", text, strlen(text), &to->parsed[setting], &error);
    ck_assert_msg(ok, "%s: %s", text, error.why);
}

static inline void make_settings(struct bucket_settings *to, const struct row *row)
{
    SCOPED_BUF policy = {}, block = {};
    *to = (struct bucket_settings){
        .bucket = "b", .versioning = row->versioning, .unknown = row->is_unknown};
    if (row->policy)
        set_setting(to, SETTING_POLICY, add_policy(&policy, row->policy));
    if (row->acl)
        set_setting(to, SETTING_ACL, row->acl);
    if (row->ownership)
        set_setting(to, SETTING_OWNERSHIP, ownership_document(row->ownership));
    if (row->has_lock)
        set_setting(to, SETTING_OBJECT_LOCK,
                    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></"
                    "ObjectLockConfiguration>");
    if (row->block) {
        buf_addf(&block, "<PublicAccessBlockConfiguration>%s</PublicAccessBlockConfiguration>",
                 row->block);
        set_setting(to, SETTING_PUBLIC_ACCESS, block.data);
    }
}

static inline void free_settings(struct bucket_settings *settings)
{
    for (enum setting i = 0; i < SETTING_COUNT; i++) {
        if (settings->parsed[i])
            setting_kind(i)->free(settings->parsed[i]);
        free(settings->text[i]);
    }
}

/* --- The sender --- */

static inline void *parse_stored(const char *text, const char *dialect)
{
    char why[POLICY_WHY];
    struct policy *policy = policy_parse_stored(text, dialect, NULL, why);
    ck_assert_msg(policy, "%s: %s", current->name, why);
    return policy;
}

static inline void add_entry(struct buf *lines, const char *name, const char *detail,
                             const char *value, const char *statements)
{
    buf_addf(lines, "%s secret download " DETAILS_MARK " %s%s", name, detail, value);
    if (*statements) {
        buf_adds(lines, " document=");
        add_policy(lines, statements);
    }
    buf_addc(lines, '\n');
}

static inline void add_accounts(struct credentials *credentials, const struct row *row)
{
    SCOPED_BUF lines = {};
    buf_adds(&lines, ACCOUNTS);
    if (row->anonymous)
        buf_addf(&lines, "anonymous - %s\n", row->anonymous);
    if (row->aws)
        add_entry(&lines, POLICY_ENTRY "aws", "", "", row->aws);
    if (row->minio)
        add_entry(&lines, POLICY_ENTRY "minio", "dialect=", DIALECT_MINIO, row->minio);
    add_entry(&lines, "ann", "policies=",
              !row->minio ? "aws"
              : row->aws  ? "aws,minio"
                          : "minio",
              "");
    if (row->job)
        add_entry(&lines, "job", "parent=", or_else(row->by, "ann"), row->job);
    ck_assert_msg(credentials_replace(credentials, &lines, NULL), "%s", row->name);
}

static inline struct account *find_sender(struct credentials *credentials)
{
    const char *name = current->job ? "job" : current->aws || current->minio ? "ann" : current->by;
    struct account *account;
    if (!credentials_find(credentials, name, &account)) {
        ck_assert_ptr_null(name);
        return account_nobody();
    }
    if (!current->session)
        return account;
    char why[POLICY_WHY];
    SCOPED_BUF text = {};
    struct account *session = account_new_session(
        account, "ASIA", "secret", 0, *current->session ? add_policy(&text, current->session) : "");
    if (text.len)
        account_set_policy(session, policy_parse(NULL, text.data, text.len, why), policy_kind.free);
    account_release(account);
    return session;
}

FAKE(enum status, signature_check, struct credentials *credentials, const struct http_head *head,
     const struct signature_context *, struct signer *signer)
{
    *signer =
        (struct signer){.account = current->is_revoked && has_caught_up ? account_nobody()
                                                                        : find_sender(credentials),
                        .in_url = key_query_has(head->query, head->query_len, "Signature"),
                        .version2 = http_head_header(head, "Authorization") ||
                                    key_query_has(head->query, head->query_len, "AWSAccessKeyId")};
    return signer->account == account_nobody() ? ST_UNSIGNED : ST_OK;
}

FAKE(bool, secret_is_set, void)
{
    return true;
}

FAKE(bool, secret_is_claimed, const struct http_head *)
{
    return current->ticket;
}

FAKE(const char *, secret_refusal, const struct http_head *, enum ticket_for server)
{
    return server != TICKET_FOR_MASTER || !strcmp(current->ticket, "forger") ? "forged" : NULL;
}

FAKE(bool, secret_ticket_holder, const struct http_head *, char *name, size_t size)
{
    return snprintf(name, size, "%s", current->ticket) >= 0;
}

/* --- Responses --- */

FAKE(void, http_reply_status, struct http_request *, enum status st, const char *why)
{
    conclude_status(st, why);
}

FAKE(void, s3_fail, struct s3 *s3, enum status st, const char *why)
{
    conclude_status(st, or_else(why, s3_missing_permission(s3)));
}

FAKE(bool, s3_check, struct s3 *s3, enum status st, const char *why)
{
    if (st)
        __wrap_s3_fail(s3, st, why);
    return !st;
}

FAKE(void, s3_fail_reading, struct s3 *, const struct key *, enum status st)
{
    conclude_status(st, NULL);
}

FAKE(void, s3_refuse, struct s3 *, enum s3_error error, const char *why)
{
#define CODE(code, http, text) #code,
    static const char *const codes[] = {"", S3_ERRORS(CODE)};
    conclude(codes[error], why);
}

FAKE(void, s3_respond, struct s3 *s3, int)
{
    conclude(ALLOWED, buf_text(&s3->xml));
}

/* --- Requests --- */

static inline void serve_native(struct worker *, struct http_request *, const struct route *)
{
    conclude(ALLOWED, NULL);
}

typeof(permit_start_eager) __real_permit_start_eager;
FAKE(void, permit_start_eager, struct worker *worker, struct http_request *req,
     enum permission permission, const struct permit_next *next)
{
    __real_permit_start_eager(
        worker, req, permission,
        &(struct permit_next){serve_native, serve_native, next->route, next->stays_here});
}

static inline void serve_s3(struct s3 *)
{
    conclude(ALLOWED, NULL);
}

static inline void send_s3(struct worker *worker, struct http_request *req)
{
    struct s3 s3 = {.worker = worker,
                    .req = req,
                    .head = &req->head,
                    .sent = &req->head,
                    .peer = req->conn->peer};
    s3.post = current->is_form ? (void *)req : NULL;
    enum status st = __wrap_signature_check(worker->master->credentials, s3.head, NULL, &s3.signer);
    ck_assert(st == ST_OK || st == ST_UNSIGNED);
    if (s3.head->path_len > 1) {
        ck_assert(!key_from_bytes(&s3.key, s3.head->path, s3.head->path_len));
        s3.bucket_len = strcspn(s3.key.bytes + 1, "/") + 2;
    }
    if (s3_dispatch(&s3) && __wrap_s3_check(&s3, s3_may_be_allowed(&s3) ? ST_OK : ST_DENIED, NULL))
        s3_authorize_eager(&s3, current->then ? current->then : serve_s3);
    account_release(s3.signer.account);
    buf_free(&s3.xml);
}

static inline void expect_on(enum api api, struct worker *worker, const struct row *row)
{
    static struct http_conn connection = {.peer = "10.1.2.3:80"};
    struct http_request req = {.conn = &connection};
    const struct http_denial *denial = &req.trace.denial;
    SCOPED_BUF logged = {};
    parse_request(&req.head, &req.bytes, row->request);
    has_caught_up = false;
    if (api == S3)
        send_s3(worker, &req);
    else
        router_handle(&req, worker);
    if (denial->action)
        buf_addf(&logged, "%s,%s,%s", denial->action, denial->policy, denial->statement);
    ck_assert_msg(!strcmp(buf_text(&outcome), row->outcome) &&
                      strstr(buf_text(&message), or_else(row->why, "")) &&
                      (!row->logged || !strcmp(buf_text(&logged), row->logged)),
                  "%s (%s, %s): got '%s', '%s', '%s'", row->name, api == S3 ? "S3" : "native",
                  row->request, buf_text(&outcome), buf_text(&message), buf_text(&logged));
    buf_free(&outcome);
    buf_free(&message);
    buf_free(&req.bytes);
    buf_free(&req.headers);
}

static inline void expect(const struct row *row)
{
    static struct config config;
    const struct policy_reader reader = {parse_stored, policy_kind.free};
    struct master master = {.config = &config,
                            .credentials = credentials_new(&reader),
                            .cluster = row->is_clustered ? (void *)&config : NULL};
    struct worker worker = {.master = &master};
    current = row;
    url_scheme_set(row->has_tls);
    add_accounts(master.credentials, row);
    make_settings(&bucket, row);
    if (row->api != NATIVE)
        expect_on(S3, &worker, row);
    if (row->api & NATIVE)
        expect_on(NATIVE, &worker, row);
    free_settings(&bucket);
    credentials_free(master.credentials);
    current = NULL;
}

/* --- The notation of the rows --- */

/* A request is a method, a path with its query, and a line per header. */
#define GET               "GET /b/k"
#define PUT               "PUT /b/k"
#define DELETE            "DELETE /b/k"
#define VERSION           "versionId=1v"
#define COPY              "PUT /b/copy?from=/b/k"
#define WITH_PUBLIC_ACL   "\nx-amz-acl: public-read"
#define WITH_PRIVATE_ACL  "\nx-amz-acl: private"
#define WITH_GRANT_TO_CDN "\nx-amz-grant-read: id=cdn"
#define WITH_TAG          "\nx-amz-tagging: team=red"

/* These are stored headers of an object. */
#define TAGGED_RED        "Larder-Tags: team=red\n"
#define LOST_TAGS         PROPERTY_TAGS ": " TAGS_LOST "\n"
#define PUBLICLY_READABLE "Larder-Acl: owner READ:*all\n"

/* These make statements. Those with ANYONE are for the policy of a bucket. */
#define EVERYTHING            TO("*") ON("*")
#define ALLOW_ONLY(action)    ALLOW(TO(action) ON("*"))
#define ALLOW_ALL_BUT(action) ALLOW(EVERYTHING) DENY(TO(action) ON("*"))
#define ALLOW_ANYONE(action)  ALLOW(ANYONE TO(action) ON("*"))
#define DENY_ANYONE(action)   DENY(ANYONE TO(action) ON("*"))

/* Conditions, and other settings of a row. */
#define IF_STORED_TAG_IS_RED    PROVIDED("StringEquals", "s3:ExistingObjectTag/team", "red")
#define IF_SENT_TAG_IS_RED      PROVIDED("StringEquals", "s3:RequestObjectTag/team", "red")
#define IF_ASSUMED_ROLE         PROVIDED("StringEquals", "aws:PrincipalType", "AssumedRole")
#define SSE_C_HEADER            "x-amz-server-side-encryption-customer-algorithm"
#define IF_NO_SSE_C_KEY         PROVIDED("Null", "s3:" SSE_C_HEADER, "true")
#define IF_UNENCRYPTED          PROVIDED("Null", "s3:x-amz-server-side-encryption", "true")
#define IF_FROM(net)            PROVIDED("IpAddress", "aws:SourceIp", net)
#define BLOCK(name)             "<" name ">true</" name ">"
#define RESTRICT_PUBLIC_BUCKETS BLOCK("RestrictPublicBuckets")
#define OWNER_ENFORCED          "BucketOwnerEnforced"
#define ACLS_ON                 "ObjectWriter"

/* This is the outcome of a request that succeeds without storing an ACL. */
#define STORES_NO_ACL ""

/* --- What handlers do once their request has been authorized --- */

/* conclude() records the outcome and the message that expect() compares with the `current` row. */

static inline struct stored object_of(const struct s3 *s3)
{
    return (struct stored){
        .key = s3->key, .version = s3_version(s3), .meta.headers = or_else(current->object, "")};
}

/* The source of a copy is the object /b/source. */
static inline struct stored source_of(const struct s3 *s3)
{
    struct stored source = object_of(s3);
    ck_assert(!key_from_bytes(&source.key, "/b/source", strlen("/b/source")));
    return source;
}

FAKE(void, s3_find_properties_eager, struct s3 *s3,
     void (*found)(struct s3 *, const struct stored *))
{
    const struct stored object = object_of(s3);
    found(s3, &object);
}

FAKE(void, s3_change_property, struct s3 *, const char *, const char *value, int)
{
    conclude(value, NULL);
}

FAKE(void, s3_change_settings, struct s3 *, const struct settings_change *change, int)
{
    conclude(or_else(change->text[SETTING_ACL], ""), change->text[SETTING_OWNERSHIP]);
}

static inline void run_real_handler(struct s3 *s3)
{
    s3->operation->start(s3);
}

static inline void check_s3_copy(struct s3 *s3)
{
    const struct stored source = source_of(s3);
    if (s3_check_readable(s3, &source, current->lookup) && s3_check_inherited_tags(s3, &source))
        conclude(ALLOWED, NULL);
}
