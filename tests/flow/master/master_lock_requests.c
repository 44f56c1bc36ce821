/*
 * Tests the S3 requests and headers that set, change or report an object's lock, or its expiry.
 *
 * A lock is a retention or a legal hold. Each row runs one handler for the object "k" in the bucket
 * "b". The fakes write a trace of what the handler stores and responds, such as "NAME=VALUE 200 ".
 * A stored retention ends at a time in milliseconds, so 5001 is SOON. A lock is LOST if the
 * internal object that held it cannot be recovered.
 */
#include "common/format/objects/properties.h"
#include "master/buckets/lifecycle.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/clock.h"
#include "master/objects/settings_change.h"
#include "master/objects/stored.h"
#include "master/objects/versions/sidecar.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/document.h"
#include "master/s3/importing.h"
#include "master/s3/lifecycle/lifecycle.h"
#include "master/s3/names.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/receipt.h"
#include "master/s3/objects/versions.h"
#include "master/volumes/webdav_limits.h"
#include "tests/flow/fakes/fake_base.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

/* The trusted time is NOW, and the system clock is far ahead of it. */
#define NOW  "1970-01-01T00:00:05.000Z"
#define SOON "1970-01-01T00:00:05.001Z"

/* The headers of a request. */
#define MODE(text)   S3_LOCK_MODE, (text)
#define UNTIL(text)  S3_LOCK_UNTIL, (text)
#define HOLD(text)   S3_LOCK_LEGAL_HOLD, (text)
#define BYPASS(text) "x-amz-bypass-governance-retention", (text)

/* The stored headers of an object. */
#define GOVERNED PROPERTY_RETENTION ": GOVERNANCE 5001\n"
#define HELD     PROPERTY_LEGAL_HOLD ": ON\n"
#define RELEASED PROPERTY_LEGAL_HOLD ": OFF\n"
#define LOST     PROPERTY_LEGAL_HOLD ": " SIDECAR_LOST "\n"

enum { HEADERS_MAX = 3, DAY_MS = 86400000, GENERATION = 7 };

struct row {
    const char *name;

    /* The request. */
    void (*handler)(struct s3 *s3);
    const char *body; /* The XML inside its root element. */
    struct http_header headers[HEADERS_MAX];
    uint64_t receipt_age_ms; /* The request began this long ago. */
    bool is_admin;
    enum action
        denied; /* The sender may not do this. By default, it is an action that no row needs. */

    /* The object and the store. */
    const char *stored; /* The object's stored headers. */
    bool is_noncurrent;
    bool has_failed_write; /* An earlier change of the lock has failed, and may have left files. */
    bool plain_bucket;     /* The bucket has no object lock. */
    enum status
        volumes; /* ST_CONFLICT with a WebDAV volume, or ST_UNAVAILABLE with an unknown one. */
    enum status edit_error; /* The change is submitted, and fails with this status. */

    /* The expected outcome. By default, the trace is empty, and there is no refusal. */
    const char *trace;
    enum s3_error error;
};

/* The fakes respond as this row says. */
static const struct row *row;

static struct bucket_settings settings;
static enum s3_error refusal;

/* --- Other modules --- */

FAKE(uint64_t, clock_earliest_ms, const struct master *)
{
    return 5000;
}

FAKE(const struct bucket_settings *, s3_settings, const struct s3 *)
{
    return &settings;
}

FAKE(const char *, http_head_header, const struct http_head *, const char *name)
{
    for (size_t i = 0; i < HEADERS_MAX && row->headers[i].name; i++)
        if (!strcmp(row->headers[i].name, name))
            return row->headers[i].value;
    return NULL;
}

FAKE(const char *, http_request_id, const struct http_request *)
{
    return "test";
}

FAKE(bool, input_version, const struct http_request *, const char *, struct version_id *id)
{
    *id = (struct version_id){VERSION_OBJECT, GENERATION};
    return true;
}

FAKE(void, s3_read_document, struct s3 *s3, const struct s3_document *kind)
{
    buf_addf(&s3->document, "<%s>%s</%s>", kind->root, row->body, kind->root);
    kind->done(s3->state);
}

FAKE(bool, s3_allows, const struct s3 *s3, enum action action, const char *key, size_t len)
{
    /* An import needs permissions for the bucket. Any other request needs them for its own path. */
    bool is_for_bucket =
        s3_header(s3, IMPORT_HEADER) && (action == ACTION_PutBucketNotification ||
                                         action == ACTION_PutBucketObjectLockConfiguration);
    ck_assert(key == s3->key.bytes);
    ck_assert_uint_eq(len, is_for_bucket ? s3->bucket_len : s3->key.len);
    return action != row->denied;
}

FAKE(bool, s3_may, const struct s3 *, enum right right, const struct key *)
{
    return right != RIGHT_ADMIN || row->is_admin;
}

FAKE(bool, s3_may_lift_hold, const struct s3 *, const struct stored *)
{
    return row->denied != ACTION_PutObjectLegalHold;
}

FAKE(enum status, webdav_check_versions, struct volumes *, char[VOLUMES_WHY])
{
    return row->volumes;
}

FAKE(bool, index_has_versions, const struct index *)
{
    return false;
}

FAKE(bool, sidecar_has_failed_write, const struct master *, const struct stored *)
{
    return row->has_failed_write;
}

FAKE(void, stored_find_eager, struct worker *, struct stored *object,
     void (*found)(void *arg, enum status st), void *arg)
{
    object->meta.headers = row->stored ? row->stored : "";
    found(arg, ST_OK);
}

FAKE(void, edit_submit, struct worker *, const struct key *, const struct edit_flow *flow,
     const struct edit_operation *op)
{
    ck_assert(flow == &sidecar_flow);
    ck_assert(op->version.generation == GENERATION);
    note("%s=%s%s", op->sidecar->name, op->sidecar->value, op->bypass_governance ? " bypass" : "");
    op->done(op->arg, row->edit_error, NULL, "");
}

/* --- Responses --- */

FAKE(void, s3_refuse, struct s3 *, enum s3_error error, const char *)
{
    ck_assert_int_eq(refusal, S3_OK);
    refusal = error;
}

FAKE(void, s3_fail, struct s3 *s3, enum status st, const char *why)
{
    s3_refuse(s3, s3_error_of(st), why);
}

FAKE(bool, s3_check, struct s3 *s3, enum status st, const char *why)
{
    s3_refuse(s3, st ? s3_error_of(st) : S3_OK, why);
    return !st;
}

FAKE(void, s3_deny_extra, struct s3 *s3, enum action, const char *needs)
{
    s3_refuse(s3, S3_AccessDenied, needs);
}

FAKE(void, s3_version_header, const struct s3 *, struct version_id)
{
}

FAKE(void, s3_xml, struct s3 *, const char *name, const char *text)
{
    note("%s=%s", name, text);
}

FAKE(void, s3_respond, struct s3 *, int status)
{
    note("%d", status);
}

FAKE(void, http_reply_header, struct http_request *, const char *name, const char *value)
{
    note("%s=%s", name, value);
}

FAKE(void, http_reply_headerf, struct http_request *req, const char *name, const char *format, ...)
{
    char value[200];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(value, sizeof value, format, args);
    va_end(args);
    http_reply_header(req, name, value);
}

/* --- Tests --- */

static void run_and_check(const struct row *next)
{
    row = next;
    static const struct config config = {.lifecycle_day_ms = DAY_MS,
                                         .abandon_after_ms = 7 * DAY_MS};
    struct master master = {.config = &config};
    struct worker worker = {.master = &master};
    struct receipt receipt = {.age_ms = row->receipt_age_ms};
    struct s3 s3 = {.worker = &worker,
                    .bucket_len = strlen("/b/"),
                    .receipt = receipt.age_ms ? &receipt : NULL};
    ck_assert_int_eq(key_from_bytes(&s3.key, "/b/k", strlen("/b/k")), ST_OK);
    /* Any pointer other than NULL turns object lock on. */
    settings.parsed[SETTING_OBJECT_LOCK] = row->plain_bucket ? NULL : &settings;
    refusal = S3_OK;
    trace[0] = 0;

    row->handler(&s3);

    const char *expected_trace = row->trace ? row->trace : "";
    ck_assert_msg(refusal == row->error, "%s: error %d", row->name, refusal);
    ck_assert_msg(strcmp(trace, expected_trace) == 0, "%s: '%s'", row->name, trace);

    if (s3.clear)
        s3.clear(s3.state);
    free(s3.state);
    buf_free(&s3.document);
    buf_free(&s3.xml);
}

/* The part of PutObject that turns the request's headers into stored headers. */
static void put_object(struct s3 *s3)
{
    SCOPED_BUF lines = {};
    if (s3_collect_lock(s3, &lines))
        note("%sstored", buf_text(&lines));
}

/* The part of CreateBucket that chooses the initial settings. */
static void create_bucket(struct s3 *s3)
{
    struct settings_change change = {};
    if (s3_initial_lock(s3, &change))
        note("%s%screated", change.text[SETTING_VERSIONING] ? "versioned " : "",
             change.text[SETTING_OBJECT_LOCK] ? "locked " : "");
}

TEST(a_new_object_gets_the_requested_lock_if_it_is_valid)
{
    static const struct row rows[] = {
        {.name = "no lock", .handler = put_object, .trace = "stored "},
        {.name = "a retention and a hold",
         .handler = put_object,
         .headers = {{MODE("GOVERNANCE")}, {UNTIL(SOON)}, {HOLD("ON")}},
         .trace = GOVERNED HELD "stored "},
        {.name = "only a hold",
         .handler = put_object,
         .headers = {{HOLD("ON")}},
         .trace = HELD "stored "},
        {.name = "no hold",
         .handler = put_object,
         .headers = {{HOLD("OFF")}},
         .trace = RELEASED "stored "},
        {.name = "only a mode",
         .handler = put_object,
         .headers = {{MODE("GOVERNANCE")}},
         .error = S3_InvalidArgument},
        {.name = "only a date",
         .handler = put_object,
         .headers = {{UNTIL(SOON)}},
         .error = S3_InvalidArgument},
        {.name = "an unknown mode",
         .handler = put_object,
         .headers = {{MODE("NEVER")}, {UNTIL(SOON)}},
         .error = S3_InvalidArgument},
        {.name = "an unknown hold",
         .handler = put_object,
         .headers = {{HOLD("YES")}},
         .error = S3_InvalidArgument},
        {.name = "a hold in lower case",
         .handler = put_object,
         .headers = {{HOLD("on")}},
         .error = S3_InvalidArgument},
        {.name = "no date",
         .handler = put_object,
         .headers = {{MODE("GOVERNANCE")}, {UNTIL("tomorrow")}},
         .error = S3_InvalidArgument},
        {.name = "the date has come",
         .handler = put_object,
         .headers = {{MODE("COMPLIANCE")}, {UNTIL(NOW)}},
         .error = S3_InvalidArgument},
        {.name = "the date came during the upload",
         .handler = put_object,
         .headers = {{MODE("COMPLIANCE")}, {UNTIL(NOW)}},
         .receipt_age_ms = 1,
         .trace = PROPERTY_RETENTION ": COMPLIANCE 5000\nstored "},
        {.name = "plain bucket: empty headers",
         .handler = put_object,
         .headers = {{MODE("")}, {UNTIL("")}, {HOLD("")}},
         .plain_bucket = true,
         .trace = "stored "},
        {.name = "plain bucket: no hold",
         .handler = put_object,
         .headers = {{HOLD("off")}},
         .plain_bucket = true,
         .trace = "stored "},
        {.name = "plain bucket: a hold",
         .handler = put_object,
         .headers = {{HOLD("ON")}},
         .error = S3_InvalidRequest,
         .plain_bucket = true},
        {.name = "plain bucket: a retention",
         .handler = put_object,
         .headers = {{MODE("GOVERNANCE")}, {UNTIL(SOON)}, {HOLD("OFF")}},
         .error = S3_InvalidRequest,
         .plain_bucket = true},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

TEST(a_new_bucket_gets_object_lock_on_request)
{
    static const struct row rows[] = {
        {.name = "a plain bucket",
         .handler = create_bucket,
         .headers = {{S3_BUCKET_LOCK, "false"}},
         .trace = "created "},
        {.name = "a locked bucket",
         .handler = create_bucket,
         .headers = {{S3_BUCKET_LOCK, "True"}},
         .trace = "versioned locked created "},
        {.name = "without the permission",
         .handler = create_bucket,
         .headers = {{S3_BUCKET_LOCK, "true"}},
         .error = S3_AccessDenied,
         .denied = ACTION_PutBucketObjectLockConfiguration},
        {.name = "with a WebDAV volume",
         .handler = create_bucket,
         .headers = {{S3_BUCKET_LOCK, "true"}},
         .error = S3_InvalidBucketState,
         .volumes = ST_CONFLICT},
        {.name = "with an unknown server",
         .handler = create_bucket,
         .headers = {{S3_BUCKET_LOCK, "true"}},
         .error = S3_ServiceUnavailable,
         .volumes = ST_UNAVAILABLE},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

#define RETENTION_XML(mode, date) "<Mode>" mode "</Mode><RetainUntilDate>" date "</RetainUntilDate>"
#define HOLD_XML(status)          "<Status>" status "</Status>"
/* A request with an empty document removes the retention. This is the trace if it succeeds. */
#define RETENTION_REMOVED PROPERTY_RETENTION "= 200 "

TEST(a_change_of_a_lock_is_submitted_only_if_it_is_valid)
{
    static const struct row rows[] = {
        {.name = "retain",
         .handler = s3_put_retention,
         .body = RETENTION_XML("COMPLIANCE", SOON),
         .trace = PROPERTY_RETENTION "=COMPLIANCE 5001 200 "},
        {.name = "a mode in lower case",
         .handler = s3_put_retention,
         .body = RETENTION_XML("governance", SOON),
         .error = S3_MalformedXML},
        {.name = "no date",
         .handler = s3_put_retention,
         .body = RETENTION_XML("GOVERNANCE", "tomorrow"),
         .error = S3_MalformedXML},
        {.name = "a past date",
         .handler = s3_put_retention,
         .body = RETENTION_XML("GOVERNANCE", NOW),
         .error = S3_InvalidArgument},
        {.name = "an unknown element",
         .handler = s3_put_retention,
         .body = "<Days>1</Days>",
         .error = S3_MalformedXML},
        {.name = "retain in a plain bucket",
         .handler = s3_put_retention,
         .body = RETENTION_XML("GOVERNANCE", SOON),
         .plain_bucket = true,
         .error = S3_InvalidRequest},
        {.name = "hold",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("ON"),
         .trace = PROPERTY_LEGAL_HOLD "=ON 200 "},
        {.name = "release",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("OFF"),
         .stored = HELD,
         .trace = PROPERTY_LEGAL_HOLD "=OFF 200 "},
        {.name = "release without the permission",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("OFF"),
         .stored = HELD,
         .denied = ACTION_PutObjectLegalHold,
         .error = S3_AccessDenied},
        {.name = "an unknown status",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("on and off"),
         .error = S3_MalformedXML},
        {.name = "no status", .handler = s3_put_legal_hold, .body = "", .error = S3_MalformedXML},
        {.name = "hold in a plain bucket",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("ON"),
         .plain_bucket = true,
         .error = S3_InvalidRequest},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

TEST(a_change_of_a_lock_depends_on_permissions_and_on_the_store)
{
    static const struct row rows[] = {
        {.name = "remove",
         .handler = s3_put_retention,
         .body = "",
         .stored = GOVERNED,
         .trace = RETENTION_REMOVED},
        {.name = "the lock forbids it",
         .handler = s3_put_retention,
         .body = "",
         .stored = GOVERNED,
         .trace = PROPERTY_RETENTION "= ",
         .edit_error = ST_OBJECT_LOCKED,
         .error = S3_AccessDenied},
        {.name = "a bypass",
         .handler = s3_put_retention,
         .body = "",
         .stored = GOVERNED,
         .trace = PROPERTY_RETENTION "= bypass 200 ",
         .headers = {{BYPASS("True")}}},
        {.name = "a bypass that is off",
         .handler = s3_put_retention,
         .body = "",
         .stored = GOVERNED,
         .trace = RETENTION_REMOVED,
         .headers = {{BYPASS("false")}}},
        {.name = "a bypass without the permission",
         .handler = s3_put_retention,
         .body = "",
         .stored = GOVERNED,
         .trace = RETENTION_REMOVED,
         .headers = {{BYPASS("true")}},
         .denied = ACTION_BypassGovernanceRetention},
        {.name = "nothing to remove",
         .handler = s3_put_retention,
         .body = "",
         .stored = HELD,
         .trace = "200 "},
        {.name = "a failed write may have set it",
         .handler = s3_put_retention,
         .body = "",
         .stored = "",
         .trace = RETENTION_REMOVED,
         .has_failed_write = true},
        {.name = "a lost lock",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("OFF"),
         .stored = LOST,
         .error = S3_ServiceUnavailable},
        {.name = "a lost lock and an admin",
         .handler = s3_put_retention,
         .body = "",
         .stored = LOST,
         .trace = RETENTION_REMOVED,
         .is_admin = true},
        {.name = "a WebDAV volume",
         .handler = s3_put_legal_hold,
         .body = HOLD_XML("ON"),
         .volumes = ST_CONFLICT,
         .error = S3_InvalidBucketState},
        {.name = "a server that is down",
         .handler = s3_put_retention,
         .body = "",
         .stored = GOVERNED,
         .trace = RETENTION_REMOVED,
         .volumes = ST_UNAVAILABLE},
        {.name = "an import",
         .handler = s3_put_retention,
         .body = "",
         .stored = "",
         .trace = RETENTION_REMOVED,
         .headers = {{IMPORT_HEADER, "x"}}},
        {.name = "an import that may not lock",
         .handler = s3_put_retention,
         .body = "",
         .headers = {{IMPORT_HEADER, "x"}},
         .error = S3_AccessDenied,
         .denied = ACTION_PutBucketObjectLockConfiguration},
        {.name = "an import that may not notify",
         .handler = s3_put_retention,
         .body = "",
         .headers = {{IMPORT_HEADER, "x"}},
         .error = S3_AccessDenied,
         .denied = ACTION_PutBucketNotification},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

/* The part of HeadObject that reports the properties. */
static void head_object(struct s3 *s3)
{
    s3_property_headers(s3, row->stored);
}

TEST(a_request_for_a_retention_or_a_hold_returns_the_stored_value)
{
    static const struct row rows[] = {
        {.name = "a retention",
         .handler = s3_get_retention,
         .stored = GOVERNED,
         .trace = "Mode=GOVERNANCE RetainUntilDate=" SOON " 200 "},
        {.name = "no retention",
         .handler = s3_get_retention,
         .stored = HELD,
         .error = S3_NoSuchObjectLockConfiguration},
        {.name = "a lost retention",
         .handler = s3_get_retention,
         .stored = LOST,
         .error = S3_ServiceUnavailable},
        {.name = "a retention in a plain bucket",
         .handler = s3_get_retention,
         .plain_bucket = true,
         .error = S3_InvalidRequest},
        {.name = "a hold", .handler = s3_get_legal_hold, .stored = HELD, .trace = "Status=ON 200 "},
        {.name = "a released hold",
         .handler = s3_get_legal_hold,
         .stored = RELEASED,
         .trace = "Status=OFF 200 "},
        {.name = "no hold",
         .handler = s3_get_legal_hold,
         .stored = GOVERNED,
         .error = S3_NoSuchObjectLockConfiguration},
        {.name = "a lost hold",
         .handler = s3_get_legal_hold,
         .stored = LOST,
         .error = S3_ServiceUnavailable},
        {.name = "a hold in a plain bucket",
         .handler = s3_get_legal_hold,
         .plain_bucket = true,
         .error = S3_InvalidRequest},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

TEST(a_head_reports_only_the_properties_that_its_sender_may_read)
{
    static const struct row rows[] = {
        {.name = "HEAD without a lock", .handler = head_object, .stored = ""},
        {.name = "HEAD of a released hold",
         .handler = head_object,
         .stored = RELEASED,
         .trace = S3_LOCK_LEGAL_HOLD "=OFF "},
        {.name = "HEAD hides the retention",
         .handler = head_object,
         .stored = GOVERNED HELD,
         .trace = S3_LOCK_LEGAL_HOLD "=ON ",
         .denied = ACTION_GetObjectRetention},
        {.name = "HEAD hides the hold",
         .handler = head_object,
         .stored = GOVERNED HELD,
         .trace = S3_LOCK_MODE "=GOVERNANCE " S3_LOCK_UNTIL "=" SOON " ",
         .denied = ACTION_GetObjectLegalHold},
        {.name = "HEAD counts the tags",
         .handler = head_object,
         .stored = PROPERTY_TAGS ": a=1\n",
         .trace = "x-amz-tagging-count=1 "},
        {.name = "HEAD hides the tags",
         .handler = head_object,
         .stored = PROPERTY_TAGS ": a=1\n",
         .denied = ACTION_GetObjectVersionTagging},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

/* Adds the headers that announce the expiry of an object of five bytes, and the abort of an upload.
 * Both date from 2 January 1970. The row's body is a lifecycle rule, whose days end at the
 * following midnight. An upload is abandoned after 7 days in any case. */
static void announce_expiry(struct s3 *s3)
{
    const struct stored object = {.meta = {.stored_size = 5, .time_ms = DAY_MS, .headers = ""},
                                  .in_history = row->is_noncurrent};
    struct setting_error error;
    struct key marker;
    char id[UPLOAD_ID + 1];
    SCOPED_BUF text = {};
    buf_addf(&text,
             "<" LIFECYCLE_ROOT
             "><Rule><ID>a b</ID><Status>Enabled</Status>%s</Rule></" LIFECYCLE_ROOT ">",
             row->body);
    ck_assert(lifecycle_kind.parse("b", text.data, text.len, &settings.parsed[SETTING_LIFECYCLE],
                                   &error));
    ck_assert(names_new_id(DAY_MS, id));
    ck_assert(names_upload(&marker, &s3->key, id));

    s3_expiration_header(s3, &object, "");
    s3_abort_headers(s3, &marker);

    lifecycle_kind.free(settings.parsed[SETTING_LIFECYCLE]);
}

/* These are lifecycle rules, and the traces of the headers that they cause. */
#define EXPIRE_AFTER_9_DAYS(filter)                                                                \
    "<Filter>" filter "</Filter><Expiration><Days>9</Days></Expiration>"
#define EXPIRES_ON_12_JANUARY                                                                      \
    "x-amz-expiration=expiry-date=\"Mon, 12 Jan 1970 00:00:00 GMT\", rule-id=\"a%20b\" "
#define ABORT_AFTER_DAYS(days)                                                                     \
    "<Filter/><AbortIncompleteMultipartUpload><DaysAfterInitiation>" days                          \
    "</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
#define ABORTS_ON(day) "x-amz-abort-date=" day " Jan 1970 00:00:00 GMT x-amz-abort-rule-id=a b "

TEST(an_expiry_is_announced)
{
    static const struct row rows[] = {
        {.name = "by prefix",
         .handler = announce_expiry,
         .body = EXPIRE_AFTER_9_DAYS("<Prefix>k</Prefix>"),
         .trace = EXPIRES_ON_12_JANUARY},
        {.name = "by size",
         .handler = announce_expiry,
         .body = EXPIRE_AFTER_9_DAYS("<ObjectSizeGreaterThan>4</ObjectSizeGreaterThan>"),
         .trace = EXPIRES_ON_12_JANUARY},
        {.name = "without the tag",
         .handler = announce_expiry,
         .body = EXPIRE_AFTER_9_DAYS("<Tag><Key>a</Key><Value>1</Value></Tag>"),
         .trace = ""},
        {.name = "a noncurrent version",
         .handler = announce_expiry,
         .body = EXPIRE_AFTER_9_DAYS(""),
         .is_noncurrent = true},
        {.name = "an upload",
         .handler = announce_expiry,
         .body = ABORT_AFTER_DAYS("2"),
         .trace = ABORTS_ON("Mon, 05")},
        {.name = "an upload that is abandoned sooner",
         .handler = announce_expiry,
         .body = ABORT_AFTER_DAYS("30"),
         .trace = ABORTS_ON("Fri, 09")},
    };

    FOR_EACH (next, rows)
        run_and_check(next);
}

int main(void)
{
    return run_tests_with_fixture(be_quiet, NULL);
}
