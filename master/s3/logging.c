/* Counts S3 requests, and writes their entries in the access log. Operations have the names that S3
 * gives them. */
#include "master/s3/logging.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/protocol/headers.h"
#include "master/access_log/traffic.h"
#include "master/buckets/copy_source.h"
#include "master/context.h"
#include "master/http/request_log.h"
#include "master/s3/acls.h"
#include "master/s3/dispatch.h"
#include "master/s3/objects/post_object.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/receipt.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

/* Returns the sender's name for the log, or NULL if the sender is anonymous or unknown. */
static const char *name_sender(const struct s3 *s3)
{
    const struct account *account = s3->signer.account;
    if (account)
        return account_is_anonymous(account) ? NULL : account_display_name(account);
    return secret_has_signed(s3->sent) ? REQUEST_LOG_BY_SECRET : NULL;
}

static void describe_s3_sender(struct access_entry *entry, const struct s3 *s3)
{
    const struct account *account = s3->signer.account;
    entry->access_key = name_sender(s3);
    entry->session = s3->issued_key[0] ? s3->issued_key : account_session_key(account);
    entry->may_write =
        entry->access_key && (!account || account_permissions(account) & RIGHT_WRITE);
    request_log_set_client(entry, s3->req, s3->peer);
}

/* Returns NULL for an operation whose name follows from its method, target and selector. */
static const char *irregular_name(const struct s3 *s3)
{
    static const struct {
        void (*start)(struct s3 *s3);
        const char *name;
    } names[] = {{s3_create_upload, "CreateMultipartUpload"},
                 {s3_complete_upload, "CompleteMultipartUpload"},
                 {s3_abort_upload, "AbortMultipartUpload"},
                 {s3_list_parts, "ListParts"},
                 {s3_list_annotations, "ListObjectAnnotations"},
                 {s3_list_uploads, "ListMultipartUploads"},
                 {s3_list_versions, "ListObjectVersions"},
                 {s3_list_objects, "ListObjects"},
                 {s3_create_bucket, "CreateBucket"},
                 {s3_create_with_policy, "CreateBucket"},
                 {s3_delete_objects, "DeleteObjects"}};

    const struct s3_operation *operation = s3->operation;
    if (operation->needs & MC_COMMAND)
        return operation->selector;
    if (operation->start == s3_put_object)
        return operation->needs & COPIES ? "CopyObject" : "PutObject";
    if (operation->start == s3_upload_part)
        return operation->needs & COPIES ? "UploadPartCopy" : "UploadPart";
    if (operation->start == s3_delete_object)
        return request_log_name_deletion(s3->head);
    if (operation->target == ON_STORE)
        return "ListBuckets";

    for (size_t i = 0; i < countof(names); i++)
        if (names[i].start == operation->start)
            return names[i].name;
    return NULL;
}

/* A request that was refused before its operation was chosen has only a method. */
static const char *name_s3_operation(const struct s3 *s3, char text[REQUEST_LOG_OPERATION])
{
    static const char *const verbs[HTTP_OTHER + 1] = {
        [HTTP_GET] = "Get", [HTTP_HEAD] = "Head", [HTTP_PUT] = "Put", [HTTP_DELETE] = "Delete"};
    const struct s3_operation *operation = s3->operation;
    const char *name = operation ? irregular_name(s3) : s3->sts_action;
    const char *verb = verbs[s3->head->method];
    if (name)
        return name;
    if (!operation || !verb) {
        (void)snprintf(text, REQUEST_LOG_OPERATION, "%s", s3->head->method_name);
        return text;
    }

    /* For example, a GET of a bucket with "?object-lock" becomes "GetBucketObjectLock". */
    const char *selector =
        operation->action == S3_NO_ACTION ? s3_named_setting(s3) : operation->selector;
    char *end = stpcpy(text, verb);
    end = stpcpy(end, operation->target == ON_OBJECT ? "Object" : "Bucket");
    for (const char *at = selector; at && *at; at++) {
        bool starts_word = at == selector || at[-1] == '-';
        if (*at != '-')
            *end++ = (char)(starts_word ? toupper((unsigned char)*at) : *at);
    }
    *end = 0;
    return text;
}

void s3_log_as_absent(struct s3 *s3)
{
    s3->changed.was_absent = true;
    if (s3->unwrapped)
        http_reply_header(s3->req, HEADER_ABSENT, "1");
}

static void set_error(struct http_trace *trace, enum s3_error error, const char *message)
{
    trace->error = s3_errors[error].code;
    trace->has_bad_credentials = error == S3_AuthorizationHeaderMalformed ||
                                 error == S3_AuthorizationQueryParametersError ||
                                 error == S3_ExpiredToken || error == S3_ExpiredTokenException ||
                                 error == S3_InvalidIdentityToken;
    (void)snprintf(trace->reason, sizeof trace->reason, "%s",
                   message ? message : s3_errors[error].text);
}

/* Returns whether the error only tells the console or a command that it has nothing to show. They
 * ask the native port for every setting and lock, whatever the bucket and the access key. */
static bool is_expected(const struct s3 *s3, enum s3_error error)
{
    if (s3->on_s3_port || !s3_reads(s3))
        return false;
    if (error == S3_InvalidBucketName)
        return true;
    if (!s3->operation)
        return false;

    void (*start)(struct s3 *) = s3->operation->start;
    bool reads_lock = start == s3_get_retention || start == s3_get_legal_hold;
    if (error == S3_InvalidRequest)
        return reads_lock;

    bool reads_setting =
        start == s3_get_setting || start == s3_get_bucket_acl || s3_has_parameter(s3, "tagging");
    return error == S3_AccessDenied && name_sender(s3) && (reads_lock || reads_setting);
}

void s3_log_as_failed(struct s3 *s3, enum s3_error error, const char *message)
{
    struct http_trace *trace = http_request_trace(s3->req);
    set_error(trace, error, message);
    trace->is_expected = is_expected(s3, error);
}

static void add_entry(const struct s3 *s3, const struct http_trace *trace,
                      const struct access_entry *entry)
{
    if (!request_log_is_refusal(trace)) {
        access_log_add(entry);
        return;
    }

    char claimed[CLAIMED_ACCESS_KEY_SIZE];
    const char *in_form = s3->post ? post_object_credential(s3) : NULL;
    if (in_form)
        (void)snprintf(claimed, sizeof claimed, "%.*s", (int)strcspn(in_form, "/"), in_form);
    else
        claimed_access_key_read(s3->sent, claimed);
    request_log_add_refusal(s3->worker->master, trace, *entry, claimed);
}

/* Logs the read of a copy's source, unless its header is invalid. */
static void log_source(const struct s3 *s3, const struct access_entry *entry)
{
    SCOPED_BUF path = {};
    struct key source;
    struct version_id id;
    char text[VERSION_ID_TEXT];
    const char *named = copy_source_split(s3_header(s3, "x-amz-copy-source"), &path);
    if (key_from_path(&source, path.data, path.len))
        return;

    const char *version = named && version_id_parse(&id, named)
                              ? version_id_text(id, text)
                              : request_log_version(s3->req, "x-amz-copy-source-version-id", text);
    request_log_add_source(entry, &source, version);
}

static void log_request(const struct s3 *s3, const struct http_trace *trace)
{
    struct access_entry entry = request_log_begin(s3->req);
    char operation[REQUEST_LOG_OPERATION], version[VERSION_ID_TEXT];

    describe_s3_sender(&entry, s3);
    entry.operation = name_s3_operation(s3, operation);
    entry.detail = trace->detail;
    if (s3->receipt)
        entry.bytes = (uint64_t)s3->receipt->body.length;
    entry.key = s3->key.bytes;
    entry.key_len = s3->bucket_len ? s3->key.len : 0;
    entry.version = request_log_version(s3->req, "x-amz-version-id", version);
    entry.was_absent = s3->changed.was_absent;

    /* DeleteObjects responds with 200 even if it has refused every key. */
    if (!request_log_is_read(s3->head) && s3->operation &&
        s3->operation->start != s3_delete_objects)
        entry.stream =
            request_log_stream(s3->worker->master, &entry, s3->head->method == HTTP_DELETE);

    if (s3->operation && s3->operation->needs & COPIES)
        log_source(s3, &entry);
    add_entry(s3, trace, &entry);
}

static void count_request(const struct s3 *s3, const struct http_trace *trace)
{
    bool has_bucket = s3->bucket_len && !(s3->operation && s3->operation->needs & MC_COMMAND);
    struct traffic_request request = {
        .access_key = name_sender(s3),
        .bucket = s3->key.bytes + 1,
        .bucket_len = has_bucket ? s3->bucket_len - 2 : 0,
        .proves_bucket =
            s3->operation && (trace->status < 400 || trace->error == s3_errors[S3_NoSuchKey].code),
        .figures[TRAFFIC_RECEIVED] =
            s3->receipt ? (uint64_t)s3->receipt->body.length : trace->received};
    request_log_count(trace, s3->head, &request);
}

void s3_log_request(const struct s3 *s3)
{
    const struct http_trace *trace = http_request_trace(s3->req);
    /* A health probe is never counted, and is logged only if it was tried as the read of an
     * object. */
    if (s3->probe && !s3->operation)
        return;
    if (!trace->is_passed_on && !s3->probe)
        count_request(s3, trace);
    if (request_log_is_wanted(trace, http_request_head(s3->req)))
        log_request(s3, trace);
}

void s3_log_deletion(const struct s3 *s3, const char *key, struct version_id named,
                     const struct version_result *result, enum s3_error error, const char *why)
{
    char version[VERSION_ID_TEXT];
    struct http_trace trace = {.status = error ? s3_errors[error].http : 204};
    if (error)
        set_error(&trace, error, why);
    if (!result) {
        trace.failure = ST_DENIED;
        trace.denial = http_request_trace(s3->req)->denial;
    }

    struct access_entry entry = {
        .operation = named.kind ? "DeleteObjectVersion" : "DeleteObject",
        .key = key,
        .key_len = strnlen(key, KEY_CAPACITY),
        .version = version_id_text(named.kind || !result ? named : result->id, version),
        .status = trace.status,
        .was_absent = result && result->was_absent};

    describe_s3_sender(&entry, s3);
    entry.stream = request_log_stream(s3->worker->master, &entry, true);
    add_entry(s3, &trace, &entry);
}
