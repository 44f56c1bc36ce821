/*
 * Streams a file of the copy to the store, through S3 or the native API. The store verifies the
 * MD5, so a file is hashed here only after the store has refused it.
 */
#include "tools/larder/offsite/restore/uploader.h"

#include "common/access/signature.h"
#include "common/base/text.h"
#include "common/format/objects/modified_time.h"
#include "common/format/xml.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/ciphertext.h"
#include "common/protocol/headers.h"
#include "common/protocol/import_claim.h"
#include "tools/larder/import/kept_upload.h"
#include "tools/larder/offsite/restore/plan.h"
#include "tools/larder/terminal/interrupt.h"

enum { STALL_MS = 300 * 1000 }; /* A large object is synced after its last byte. */

/* The result of one request through either API. */
struct response {
    int http;      /* It is 0 if no response has arrived. */
    bool is_fatal; /* Requests for other objects would fail too. */
    bool retries;  /* The request should be sent again. The pause before that is over. */
};

/* How long a request has been retried. A zeroed struct is for the first attempt. */
struct retrying {
    uint64_t since_ms;
    unsigned tries;
};

/* --- Connections --- */

static bool connect_for(struct uploader *uploader, const struct key *key)
{
    buf_clear(&uploader->why);
    if (plan_uses_s3(key)) {
        if (!uploader->s3.fetcher && !offsite_store_open_s3(uploader->store, &uploader->s3))
            return false;
        uploader->s3.endpoint.has_responded = true; /* The plan has used this store. */
        return true;
    }
    if (uploader->native)
        return true;

    uploader->native = offsite_token_further_client(&uploader->store->token);
    if (uploader->native)
        client_find_leader(uploader->native);
    return uploader->native != NULL;
}

void uploader_close(struct uploader *uploader)
{
    remote_close(&uploader->s3);
    client_free(uploader->native);
    buf_free(&uploader->why);
}

/* --- Requests --- */

static bool is_fatal(int http)
{
    return !http || http == 401 || http == 503 || http == 507;
}

/* A key as S3 addresses it. */
struct s3_name {
    char bucket[KEY_BUCKET_MAX + 1];
    const char *key;
};

static struct s3_name s3_name_of(const struct key *key)
{
    struct s3_name name;
    (void)plan_name_bucket(key->bytes, name.bucket);
    name.key = key->bytes + strlen(name.bucket) + 2;
    return name;
}

/* Returns the result of the last S3 request. */
static struct response s3_response(struct uploader *uploader, bool has_succeeded)
{
    const struct remote *s3 = &uploader->s3;
    if (has_succeeded)
        return (struct response){.http = s3->http};

    buf_clear(&uploader->why);
    buf_adds(&uploader->why, s3->why);
    bool has_expired =
        text_is_one_of("InvalidAccessKeyId|ExpiredToken", xml_text(s3->error, "Code"));
    return (struct response){.http = s3->http, .is_fatal = is_fatal(s3->http) || has_expired};
}

/* Sends a request, to which it adds the bucket and the name. */
static struct response send_s3(struct uploader *uploader, const struct key *key,
                               struct remote_request request)
{
    const struct s3_name name = s3_name_of(key);
    request.bucket = name.bucket;
    request.key = name.key;
    return s3_response(uploader, remote_send(&uploader->s3, &request));
}

static struct response send_native(struct uploader *uploader, const struct key *key,
                                   const struct http_call_spec *spec, const char *query,
                                   enum status *st)
{
    *st = client_key_send(uploader->native, spec, key, query);
    int http = *st ? 0 : client_status(uploader->native);
    if (http / 100 == 2)
        return (struct response){.http = http};

    SCOPED_BUF why = {};
    client_why(uploader->native, *st, &why);
    buf_clear(&uploader->why);
    buf_adds(&uploader->why, buf_text(&why) + strspn(buf_text(&why), ": "));
    return (struct response){.http = http, .is_fatal = is_fatal(http)};
}

/* Decides whether to send the last request again, and then pauses. A request that is not repeatable
 * is sent again only if it has certainly had no effect. */
static bool should_retry_s3(const struct remote *s3, bool is_repeatable, struct retrying *retrying)
{
    bool had_no_effect = s3->st == ST_UNAVAILABLE || xml_has_text(s3->error, "Code", "SlowDown");
    return (is_repeatable || had_no_effect) && remote_should_retry(s3, &retrying->since_ms);
}

static enum attempt attempt_of(struct response response)
{
    if (response.http / 100 == 2)
        return ATTEMPT_DONE;
    if (response.http == 412)
        return ATTEMPT_EXISTS;
    return response.is_fatal ? ATTEMPT_STOPPED : ATTEMPT_FAILED;
}

/* --- Uploading a file --- */

struct stream {
    struct medium_reader *reader;
    uint64_t left;
    bool has_ended_early;
};

static size_t supply(void *arg, char *to, size_t max)
{
    struct stream *stream = arg;
    if (interrupt_seen())
        return HTTP_READ_ABORT;

    size_t len = medium_read(stream->reader, to, max < stream->left ? max : (size_t)stream->left);
    stream->left -= len;
    stream->has_ended_early = !len;
    return len ? len : HTTP_READ_ABORT;
}

static struct response put_s3(struct uploader *uploader, struct file_upload *upload,
                              struct stream *stream, struct retrying *retrying)
{
    const struct s3_name name = s3_name_of(&upload->file->lines->key);
    const struct kept_upload kept = {.bucket = name.bucket,
                                     .key = name.key,
                                     .headers = upload->headers,
                                     .size = stream->left,
                                     .read = supply,
                                     .arg = stream};
    struct response response = s3_response(uploader, kept_upload_put(&uploader->s3, &kept));
    upload->has_kept_time = kept_upload_has_time(&uploader->s3);

    bool is_repeatable = upload->is_repeatable || stream->left;
    if (!stream->has_ended_early)
        response.retries = should_retry_s3(&uploader->s3, is_repeatable, retrying);
    return response;
}

static struct response put_native(struct uploader *uploader, struct file_upload *upload,
                                  struct stream *stream, struct retrying *retrying)
{
    /* One text with several lines lets a header have an empty value. */
    SCOPED_BUF lines = {};
    buf_adds(&lines, "x-amz-content-sha256: " UNSIGNED_PAYLOAD "\r\n" HEADER_EMPTY ": 1");
    for (const char *at = upload->headers, *end; (end = strchr(at, '\n')); at = end + 1)
        buf_addf(&lines, "\r\n%.*s", (int)(end - at), at);

    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = (const char *[]){lines.data, NULL},
                                        .has_body = true,
                                        .body_length = (int64_t)stream->left,
                                        .read = supply,
                                        .arg = stream,
                                        .stall_ms = STALL_MS};
    enum status st;
    struct response response = send_native(uploader, &upload->file->lines->key, &spec, "", &st);
    upload->has_kept_time = client_header(uploader->native, STORED_MODIFIED) != NULL;

    if (stream->left)
        client_note_incomplete(uploader->native);
    if (!stream->has_ended_early)
        response.retries = client_should_retry(uploader->native, st, &retrying->tries);
    if (response.retries)
        client_find_leader(uploader->native);
    return response;
}

/* Finds out whether the store has refused a file because that is corrupt. */
static enum attempt examine_refused(const struct saved_file *file)
{
    char md5[MD5_HEX + 1];
    enum status st = copy_hash_file(file->source->chosen.copy.medium, file->name.data, false, md5);
    if (st)
        return saved_file_read_failed(file, st);
    return strcmp(md5, file->line->version.md5) ? ATTEMPT_CORRUPT : ATTEMPT_FAILED;
}

enum attempt uploader_put(struct uploader *uploader, struct file_upload *upload)
{
    const struct saved_file *file = upload->file;
    const struct key *key = &file->lines->key;
    if (!connect_for(uploader, key))
        return ATTEMPT_STOPPED;

    struct retrying retrying = {};
    struct response response;
    do {
        struct stream stream = {.left = file->size};
        stream.reader = medium_read_begin(file->source->chosen.copy.medium, file->name.data, false);

        if (plan_uses_s3(key))
            response = put_s3(uploader, upload, &stream, &retrying);
        else
            response = put_native(uploader, upload, &stream, &retrying);

        enum status st = medium_read_end(stream.reader);
        if (stream.has_ended_early) {
            buf_clear(&uploader->why);
            buf_adds(&uploader->why, "its file could not be read");
            return saved_file_read_failed(file, st ? st : ST_CORRUPT);
        }
    } while (response.retries);

    if (plan_uses_s3(key) && xml_has_text(uploader->s3.error, "Code", "XLarderKeyMissing"))
        return ATTEMPT_NO_KEY;

    /* For a wrong Content-MD5, S3 responds with 400, and the native API with 422. */
    if ((response.http == 400 || response.http == 422) && !file->is_corrupt)
        return examine_refused(file);
    return attempt_of(response);
}

/* --- Other changes --- */

enum attempt uploader_put_property(struct uploader *uploader, const struct key *key,
                                   const char *query, const struct buf *document)
{
    if (!connect_for(uploader, key))
        return ATTEMPT_STOPPED;

    const struct remote_request request = {.method = "PUT", .query = query, .body = document};
    struct retrying retrying = {};
    struct response response;
    do
        response = send_s3(uploader, key, request);
    while (should_retry_s3(&uploader->s3, true, &retrying));
    return attempt_of(response);
}

enum attempt uploader_add_marker(struct uploader *uploader, const struct key *key, uint64_t kept_ms)
{
    if (!connect_for(uploader, key))
        return ATTEMPT_STOPPED;

    const struct s3_name name = s3_name_of(key);
    const struct kept_marker marker = {
        .bucket = name.bucket, .key = name.key, .stamp = IMPORT_NO_STAMP, .modified_ms = kept_ms};
    struct retrying retrying = {};
    struct response response;
    do
        response = s3_response(uploader, kept_upload_marker(&uploader->s3, &marker));
    while (should_retry_s3(&uploader->s3, false, &retrying));
    return attempt_of(response);
}

/* --- Reading an object --- */

/* Returns a request that reads the store's object in the form that the copy has. */
static struct remote_request read_request(const char *method, const struct key_lines *saved)
{
    bool is_plain = !saved->lines->version.encrypted_size;
    return (struct remote_request){.method = method,
                                   .headers = is_plain ? HEADER_DECRYPT ": yes\n" : NULL};
}

void uploader_find_mtime(struct uploader *uploader, const struct key_lines *saved,
                         struct stored_version *found)
{
    const struct key *key = &saved->key;
    *found = (struct stored_version){};
    if (!plan_uses_s3(key) || !connect_for(uploader, key))
        return;
    if (send_s3(uploader, key, read_request("HEAD", saved)).http != 200)
        return;

    uint64_t seconds;
    const char *mtime = remote_header(&uploader->s3, STORED_USER_PREFIX "mtime");
    if (decimal_next(&mtime, &seconds) &&
        decimal_parse(remote_header(&uploader->s3, "Content-Length"), &found->size))
        found->time_ms = seconds * 1000;
}

static bool fetch_headers(struct uploader *uploader, const struct key_lines *saved,
                          struct buf *lines)
{
    const struct key *key = &saved->key;
    if (!connect_for(uploader, key))
        return false;

    if (plan_uses_s3(key)) {
        if (send_s3(uploader, key, read_request("HEAD", saved)).http != 200)
            return false;
        http_fetch_each_header(uploader->s3.fetcher, header_match_collect, lines);
        return true;
    }

    enum status st;
    const struct http_call_spec spec = {.method = "HEAD", .stall_ms = STALL_MS};
    if (send_native(uploader, key, &spec, "?relay", &st).http != 200)
        return false;
    client_each_header(uploader->native, header_match_collect, lines);
    return true;
}

enum header_match uploader_compare_headers(struct uploader *uploader, const struct key_lines *saved)
{
    const struct version_entry *version = &saved->lines->version;
    if (version->state != HEADERS_COMPLETE)
        return MATCH_SAME;

    SCOPED_BUF present = {};
    if (!fetch_headers(uploader, saved, &present))
        return MATCH_UNKNOWN;
    return header_match_compare(version, &present);
}

static bool hash_piece(void *digest, const char *data, size_t len)
{
    md5_update(digest, data, len);
    return true;
}

/* A corrupt replica ends its response early, so even a failure without a response may concern only
 * this object. */
enum attempt uploader_hash_object(struct uploader *uploader, const struct key_lines *saved,
                                  char md5[MD5_HEX + 1])
{
    const struct key *key = &saved->key;
    struct md5 *digest = connect_for(uploader, key) ? md5_new() : NULL;
    if (!digest)
        return ATTEMPT_STOPPED;

    enum status st;
    struct response response;
    if (plan_uses_s3(key)) {
        struct remote_request request = read_request("GET", saved);
        request.write = hash_piece;
        request.arg = digest;
        response = send_s3(uploader, key, request);
        st = uploader->s3.st;
    } else {
        const struct http_call_spec spec = {
            .method = "GET", .write = hash_piece, .arg = digest, .stall_ms = STALL_MS};
        response = send_native(uploader, key, &spec, "?relay", &st);
    }

    bool is_hashed = response.http == 200 && !md5_finish_hex(digest, md5);
    md5_free(digest);
    if (st == ST_UNAVAILABLE || interrupt_seen())
        return ATTEMPT_STOPPED;
    return is_hashed ? ATTEMPT_DONE : ATTEMPT_FAILED;
}
