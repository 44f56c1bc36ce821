/*
 * What S3 requests make of locks: the headers of an upload, later changes, the bypass, and the
 * headers that report a lock or an expiry.
 *
 * A row has a name and the handler to run, which is optionally followed by the request's XML body,
 * the object's stored headers, and the expected trace. The trace shows what the handler stores and
 * responds, such as "NAME=VALUE 200 ". `error` is the expected refusal. The bucket has object lock
 * unless `plain_bucket` is set. A stored retention ends at a time in milliseconds, so 5001 is SOON.
 * A lock is LOST if the internal object that held it cannot be recovered.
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
#include "master/shards/old_servers.h"
#include "tests/flow/fakes/fake_base.h"
#include "tests/unit/fake.h"

/* The trusted time is NOW, and the system clock is far ahead of it. */
#define NOW  "1970-01-01T00:00:05.000Z"
#define SOON "1970-01-01T00:00:05.001Z"
#define MODE(value)                                                                                \
    {                                                                                              \
        S3_LOCK_MODE, value                                                                        \
    }
#define UNTIL(value)                                                                               \
    {                                                                                              \
        S3_LOCK_UNTIL, value                                                                       \
    }
#define HOLD(value)                                                                                \
    {                                                                                              \
        S3_LOCK_LEGAL_HOLD, value                                                                  \
    }
#define BYPASS(value)                                                                              \
    {                                                                                              \
        "x-amz-bypass-governance-retention", value                                                 \
    }
#define GOVERNED PROPERTY_RETENTION ": GOVERNANCE 5001\n"
#define HELD     PROPERTY_LEGAL_HOLD ": ON\n"
#define RELEASED PROPERTY_LEGAL_HOLD ": OFF\n"
#define LOST     PROPERTY_LEGAL_HOLD ": " SIDECAR_LOST "\n"

enum { HEADERS_MAX = 3, DAY_MS = 86400000, GENERATION = 7 };

/* The fakes respond as the current row says. */
static const struct row {
    const char *name;
    void (*start)(struct s3 *s3);
    const char *body, *stored, *trace;
    struct http_header headers[HEADERS_MAX];
    enum s3_error error;
    enum action denied; /* By default, this is an action that no row needs. */
    enum status
        old_servers; /* ST_CONFLICT if a server is too old, ST_UNAVAILABLE if one is down. */
    enum status edit_error;
    uint64_t receipt_age_ms;
    bool plain_bucket, is_admin, has_failed_write, is_noncurrent;
} * row;

static struct bucket_settings settings;
static enum s3_error refusal;

/* --- Other modules --- */

FAKE(uint64_t, clock_earliest_ms, const struct master *master UNUSED)
{
    return 5000;
}

FAKE(const struct bucket_settings *, s3_settings, const struct s3 *s3 UNUSED)
{
    return &settings;
}

FAKE(const char *, http_head_header, const struct http_head *head UNUSED, const char *name)
{
    for (size_t i = 0; i < HEADERS_MAX && row->headers[i].name; i++)
        if (!strcmp(row->headers[i].name, name))
            return row->headers[i].value;
    return NULL;
}

FAKE(const char *, http_request_id, const struct http_request *req UNUSED)
{
    return "test";
}

FAKE(bool, input_version, const struct http_request *req UNUSED, const char *name UNUSED,
     struct version_id *id)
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

FAKE(bool, s3_may, const struct s3 *s3 UNUSED, enum right right, const struct key *key UNUSED)
{
    return right != RIGHT_ADMIN || row->is_admin;
}

FAKE(enum status, old_servers_check, struct master *master UNUSED, char why[OLD_SERVERS_WHY] UNUSED)
{
    return row->old_servers;
}

FAKE(bool, index_has_versions, const struct index *index UNUSED)
{
    return false;
}

FAKE(bool, sidecar_has_failed_write, const struct master *master UNUSED,
     const struct stored *object UNUSED)
{
    return row->has_failed_write;
}

FAKE(void, stored_find_eager, struct worker *worker UNUSED, struct stored *object,
     void (*found)(void *arg, enum status st), void *arg)
{
    object->meta.headers = row->stored ? row->stored : "";
    found(arg, ST_OK);
}

FAKE(enum status, edit_submit, struct worker *worker UNUSED, const struct key *key UNUSED,
     const struct edit_flow *flow, const struct edit_operation *op)
{
    ck_assert(flow == &sidecar_flow && op->version.generation == GENERATION);
    note("%s=%s%s", op->sidecar->name, op->sidecar->value, op->bypass_governance ? " bypass" : "");
    op->done(op->arg, row->edit_error, NULL, "");
    return ST_OK;
}

/* --- Responses --- */

FAKE(void, s3_refuse, struct s3 *s3 UNUSED, enum s3_error error, const char *why UNUSED)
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

FAKE(void, s3_deny_extra, struct s3 *s3, enum action action UNUSED, const char *needs)
{
    s3_refuse(s3, S3_AccessDenied, needs);
}

FAKE(void, s3_version_header, const struct s3 *s3 UNUSED, struct version_id id UNUSED)
{
}

FAKE(void, s3_xml, struct s3 *s3 UNUSED, const char *name, const char *text)
{
    note("%s=%s", name, text);
}

FAKE(void, s3_respond, struct s3 *s3 UNUSED, int status)
{
    note("%d", status);
}

FAKE(void, http_reply_header, struct http_request *req UNUSED, const char *name, const char *value)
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

static void run_request(void)
{
    static const struct config config = {.lifecycle_day_ms = DAY_MS,
                                         .abandon_after_ms = 7 * DAY_MS};
    struct master master = {.config = &config};
    struct worker worker = {.master = &master};
    struct receipt receipt = {.age_ms = row->receipt_age_ms};
    struct s3 s3 = {
        .worker = &worker, .bucket_len = 3, .receipt = receipt.age_ms ? &receipt : NULL};
    ck_assert_int_eq(key_from_bytes(&s3.key, "/b/k", 4), ST_OK);
    settings.parsed[SETTING_OBJECT_LOCK] = row->plain_bucket ? NULL : &settings;
    refusal = S3_OK;
    trace[0] = 0;
    row->start(&s3);
    ck_assert_msg(refusal == row->error && !strcmp(trace, row->trace ? row->trace : ""),
                  "%s: error %d, '%s'", row->name, refusal, trace);
    if (s3.clear)
        s3.clear(s3.state);
    free(s3.state);
    buf_free(&s3.document);
    buf_free(&s3.xml);
}

static void upload(struct s3 *s3)
{
    SCOPED_BUF lines = BUF_INIT;
    if (s3_collect_lock(s3, &lines))
        note("%sstored", buf_text(&lines));
}

static void create(struct s3 *s3)
{
    struct settings_change change = {0};
    if (s3_initial_lock(s3, &change))
        note("%s%screated", change.text[SETTING_VERSIONING] ? "versioned " : "",
             change.text[SETTING_OBJECT_LOCK] ? "locked " : "");
}

START_TEST(new_objects_and_buckets_get_the_requested_lock)
{
    static const struct row rows[] = {
        {"no lock", upload, .trace = "stored "},
        {"a retention and a hold", upload, .headers = {MODE("GOVERNANCE"), UNTIL(SOON), HOLD("ON")},
         .trace = GOVERNED HELD "stored "},
        {"only a hold", upload, .headers = {HOLD("ON")}, .trace = HELD "stored "},
        {"no hold", upload, .headers = {HOLD("OFF")}, .trace = RELEASED "stored "},
        {"only a mode", upload, .headers = {MODE("GOVERNANCE")}, S3_InvalidArgument},
        {"only a date", upload, .headers = {UNTIL(SOON)}, S3_InvalidArgument},
        {"an unknown mode", upload, .headers = {MODE("NEVER"), UNTIL(SOON)}, S3_InvalidArgument},
        {"an unknown hold", upload, .headers = {HOLD("YES")}, S3_InvalidArgument},
        {"a hold in lower case", upload, .headers = {HOLD("on")}, S3_InvalidArgument},
        {"no date", upload, .headers = {MODE("GOVERNANCE"), UNTIL("tomorrow")}, S3_InvalidArgument},
        {"the date has come", upload, .headers = {MODE("COMPLIANCE"), UNTIL(NOW)},
         S3_InvalidArgument},
        {"it came during the upload", upload, .headers = {MODE("COMPLIANCE"), UNTIL(NOW)},
         .receipt_age_ms = 1, .trace = PROPERTY_RETENTION ": COMPLIANCE 5000\nstored "},
        {"plain bucket: empty headers", upload, .headers = {MODE(""), UNTIL(""), HOLD("")},
         .plain_bucket = true, .trace = "stored "},
        {"plain bucket: no hold", upload, .headers = {HOLD("off")}, .plain_bucket = true,
         .trace = "stored "},
        {"plain bucket: a hold", upload, .headers = {HOLD("ON")}, S3_InvalidRequest,
         .plain_bucket = true},
        {"plain bucket: a retention", upload,
         .headers = {MODE("GOVERNANCE"), UNTIL(SOON), HOLD("OFF")}, S3_InvalidRequest,
         .plain_bucket = true},

        {"a plain bucket", create, .headers = {{S3_BUCKET_LOCK, "false"}}, .trace = "created "},
        {"a locked bucket", create, .headers = {{S3_BUCKET_LOCK, "True"}},
         .trace = "versioned locked created "},
        {"without the permission", create, .headers = {{S3_BUCKET_LOCK, "true"}}, S3_AccessDenied,
         .denied = ACTION_PutBucketObjectLockConfiguration},
        {"with an old server", create, .headers = {{S3_BUCKET_LOCK, "true"}}, S3_InvalidBucketState,
         .old_servers = ST_CONFLICT},
        {"with an unknown server", create, .headers = {{S3_BUCKET_LOCK, "true"}},
         S3_ServiceUnavailable, .old_servers = ST_UNAVAILABLE},
    };
    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++)
        run_request();
}
END_TEST

#define RETAIN(mode, date)                                                                         \
    s3_put_retention, "<Mode>" mode "</Mode><RetainUntilDate>" date "</RetainUntilDate>"
#define SET_HOLD(status) s3_put_legal_hold, "<Status>" status "</Status>"
#define REMOVE           s3_put_retention, ""
#define REMOVED          PROPERTY_RETENTION "= 200 "

START_TEST(a_change_of_a_lock_is_checked_and_submitted)
{
    static const struct row rows[] = {
        {"retain", RETAIN("COMPLIANCE", SOON), .trace = PROPERTY_RETENTION "=COMPLIANCE 5001 200 "},
        {"a mode in lower case", RETAIN("governance", SOON), .error = S3_MalformedXML},
        {"no date", RETAIN("GOVERNANCE", "tomorrow"), .error = S3_MalformedXML},
        {"a past date", RETAIN("GOVERNANCE", NOW), .error = S3_InvalidArgument},
        {"an unknown element", s3_put_retention, "<Days>1</Days>", .error = S3_MalformedXML},
        {"retain in a plain bucket", RETAIN("GOVERNANCE", SOON), .plain_bucket = true,
         .error = S3_InvalidRequest},
        {"hold", SET_HOLD("ON"), .trace = PROPERTY_LEGAL_HOLD "=ON 200 "},
        {"release", SET_HOLD("OFF"), HELD, .trace = PROPERTY_LEGAL_HOLD "=OFF 200 "},
        {"an unknown status", SET_HOLD("on and off"), .error = S3_MalformedXML},
        {"no status", s3_put_legal_hold, "", .error = S3_MalformedXML},
        {"hold in a plain bucket", SET_HOLD("ON"), .plain_bucket = true,
         .error = S3_InvalidRequest},

        {"remove", REMOVE, GOVERNED, .trace = REMOVED},
        {"the lock forbids it", REMOVE, GOVERNED, PROPERTY_RETENTION "= ",
         .edit_error = ST_OBJECT_LOCKED, .error = S3_AccessDenied},
        {"a bypass", REMOVE, GOVERNED, PROPERTY_RETENTION "= bypass 200 ",
         .headers = {BYPASS("True")}},
        {"a bypass that is off", REMOVE, GOVERNED, REMOVED, .headers = {BYPASS("false")}},
        {"a bypass without the permission",
         REMOVE,
         GOVERNED,
         REMOVED,
         {BYPASS("true")},
         .denied = ACTION_BypassGovernanceRetention},
        {"nothing to remove", REMOVE, HELD, .trace = "200 "},
        {"a failed write may have set it", REMOVE, "", REMOVED, .has_failed_write = true},
        {"a lost lock", SET_HOLD("OFF"), LOST, .error = S3_ServiceUnavailable},
        {"a lost lock and an admin", REMOVE, LOST, REMOVED, .is_admin = true},
        {"an old server", SET_HOLD("ON"), .old_servers = ST_CONFLICT,
         .error = S3_InvalidBucketState},
        {"a server that is down", REMOVE, GOVERNED, REMOVED, .old_servers = ST_UNAVAILABLE},
        {"an import", REMOVE, "", REMOVED, .headers = {{IMPORT_HEADER, "x"}}},
        {"an import that may not lock", REMOVE, .headers = {{IMPORT_HEADER, "x"}}, S3_AccessDenied,
         .denied = ACTION_PutBucketObjectLockConfiguration},
        {"an import that may not notify", REMOVE, .headers = {{IMPORT_HEADER, "x"}},
         S3_AccessDenied, .denied = ACTION_PutBucketNotification},
    };
    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++)
        run_request();
}
END_TEST

static void head(struct s3 *s3)
{
    s3_property_headers(s3, row->stored);
}

START_TEST(a_lock_is_reported_to_those_who_may_read_it)
{
    static const struct row rows[] = {
        {"a retention", s3_get_retention, .stored = GOVERNED,
         "Mode=GOVERNANCE RetainUntilDate=" SOON " 200 "},
        {"no retention", s3_get_retention, .stored = HELD,
         .error = S3_NoSuchObjectLockConfiguration},
        {"a lost retention", s3_get_retention, .stored = LOST, .error = S3_ServiceUnavailable},
        {"a retention in a plain bucket", s3_get_retention, .plain_bucket = true,
         .error = S3_InvalidRequest},
        {"a hold", s3_get_legal_hold, .stored = HELD, "Status=ON 200 "},
        {"a released hold", s3_get_legal_hold, .stored = RELEASED, "Status=OFF 200 "},
        {"no hold", s3_get_legal_hold, .stored = GOVERNED,
         .error = S3_NoSuchObjectLockConfiguration},
        {"a lost hold", s3_get_legal_hold, .stored = LOST, .error = S3_ServiceUnavailable},
        {"a hold in a plain bucket", s3_get_legal_hold, .plain_bucket = true,
         .error = S3_InvalidRequest},

        /* A HEAD reports only the properties that its sender may read. */
        {"HEAD without a lock", head, .stored = ""},
        {"HEAD of a released hold", head, .stored = RELEASED, S3_LOCK_LEGAL_HOLD "=OFF "},
        {"HEAD hides the retention", head, .stored = GOVERNED HELD, S3_LOCK_LEGAL_HOLD "=ON ",
         .denied = ACTION_GetObjectRetention},
        {"HEAD hides the hold", head, .stored = GOVERNED HELD,
         S3_LOCK_MODE "=GOVERNANCE " S3_LOCK_UNTIL "=" SOON " ",
         .denied = ACTION_GetObjectLegalHold},
        {"HEAD counts the tags", head, .stored = PROPERTY_TAGS ": a=1\n", "x-amz-tagging-count=1 "},
        {"HEAD hides the tags", head, .stored = PROPERTY_TAGS ": a=1\n",
         .denied = ACTION_GetObjectVersionTagging},
    };

    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++)
        run_request();
}
END_TEST

/* Adds the headers that announce the expiry of an object of five bytes, and the abort of an upload.
 * Both date from 2 January 1970. The row's body is a lifecycle rule, whose days end at the
 * following midnight. An upload is abandoned after 7 days in any case. */
static void expiry(struct s3 *s3)
{
    const struct stored object = {.meta = {.stored_size = 5, .time_ms = DAY_MS, .headers = ""},
                                  .in_history = row->is_noncurrent};
    struct setting_error error;
    struct key marker;
    char id[UPLOAD_ID + 1];
    SCOPED_BUF text = BUF_INIT;
    buf_addf(&text,
             "<" LIFECYCLE_ROOT
             "><Rule><ID>a b</ID><Status>Enabled</Status>%s</Rule></" LIFECYCLE_ROOT ">",
             row->body);
    ck_assert(lifecycle_kind.parse("b", text.data, text.len, &settings.parsed[SETTING_LIFECYCLE],
                                   &error));
    ck_assert(names_new_id(DAY_MS, id) && names_upload(&marker, &s3->key, id));
    s3_expiration_header(s3, &object, "");
    s3_abort_headers(s3, &marker);
    lifecycle_kind.free(settings.parsed[SETTING_LIFECYCLE]);
}

#define EXPIRE(filter) "<Filter>" filter "</Filter><Expiration><Days>9</Days></Expiration>"
#define EXPIRES        "x-amz-expiration=expiry-date=\"Mon, 12 Jan 1970 00:00:00 GMT\", rule-id=\"a%20b\" "
#define ABORT(days)                                                                                \
    "<Filter/><AbortIncompleteMultipartUpload><DaysAfterInitiation>" days                          \
    "</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
#define ABORTS(day) "x-amz-abort-date=" day " Jan 1970 00:00:00 GMT x-amz-abort-rule-id=a b "

START_TEST(an_expiry_is_announced)
{
    static const struct row rows[] = {
        {"by prefix", expiry, EXPIRE("<Prefix>k</Prefix>"), .trace = EXPIRES},
        {"by size", expiry, EXPIRE("<ObjectSizeGreaterThan>4</ObjectSizeGreaterThan>"),
         .trace = EXPIRES},
        {"without the tag", expiry, EXPIRE("<Tag><Key>a</Key><Value>1</Value></Tag>"), .trace = ""},
        {"a noncurrent version", expiry, EXPIRE(""), .is_noncurrent = true},
        {"an upload", expiry, ABORT("2"), .trace = ABORTS("Mon, 05")},
        {"an upload that is abandoned sooner", expiry, ABORT("30"), .trace = ABORTS("Fri, 09")},
    };
    for (row = rows; row < rows + sizeof rows / sizeof *rows; row++)
        run_request();
}
END_TEST

int main(void)
{
    const struct played tests[] = {{new_objects_and_buckets_get_the_requested_lock, 1},
                                   {a_change_of_a_lock_is_checked_and_submitted, 1},
                                   {a_lock_is_reported_to_those_who_may_read_it, 1},
                                   {an_expiry_is_announced, 1},
                                   {NULL, 0}};
    return play_all("master_lock_requests", tests, be_quiet, NULL);
}
