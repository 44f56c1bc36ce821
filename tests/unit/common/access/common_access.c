/*
 * Tests the credentials file, the signatures of requests, and the verification of their bodies.
 *
 * A line of the credentials file is "ACCESS-KEY SECRET-KEY PERMISSIONS [PREFIX...]". `heads` has
 * requests that botocore and curl signed at SIGNED_AT with the access key "K" and the secret key
 * "secret". V4 and V2 are the signature versions, and the _URL forms are presigned for an hour.
 *
 * Each test starts with the account "K secret admin", and with the clock at SIGNED_AT.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/access/accounts/link_entry.h"
#include "common/access/checksum.h"
#include "common/access/payload.h"
#include "common/access/signature.h"
#include "common/access/signing_keys.h"
#include "common/base/buf.h"
#include "common/base/thread.h"
#include "common/format/objects/key.h"
#include "tests/unit/common/access/access_vectors.h"
#include "tests/unit/rows.h"

#define PUT           "PUT /b/k HTTP/1.1\r\nHost: h\r\n"
#define CHUNKED_PUT   PUT "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\r\n"
#define ck_ok(status) ck_assert_int_eq((status), ST_OK)

static int file; /* The credentials file, which exists only in memory. */
static struct credentials *credentials;
static struct signature_context context; /* The clock and the settings for a check. */
static struct signer signer;             /* Who has signed the last checked request. */
static struct http_head head;            /* The last checked request. */
static struct buf why;                   /* Why the last credentials file was refused. */
static unsigned seed;

/* Returns a random number below `n`. */
static size_t random_below(size_t n)
{
    return (size_t)rand_r(&seed) % n;
}

/* Makes these bytes the credentials file, and loads it. `why` gets the reason for a refusal. */
static enum status load_bytes(const char *bytes, size_t len)
{
    char path[40];
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    ck_assert(ftruncate(file, 0) == 0);
    ck_assert(pwrite(file, bytes, len, 0) == (ssize_t)len);

    buf_clear(&why);
    if (!credentials)
        return credentials_open(&credentials, path, &why);

    const bool is_reload = true;
    const bool is_optional = false;
    SCOPED_BUF lines = {};
    enum status st = credentials_read(path, is_reload, is_optional, &lines, &why);
    if (st == ST_OK)
        ck_assert(credentials_replace(credentials, &lines, NULL));
    return st;
}

static enum status load_credentials(const char *text)
{
    return load_bytes(text, strlen(text));
}

static void setup(void)
{
    seed = 1;
    file = memfd_create("credentials", 0);
    context = (struct signature_context){.now_ms = SIGNED_AT * 1000};
    ck_assert_int_eq(load_credentials("K secret admin"), ST_OK);
}

static void teardown(void)
{
    credentials_free(credentials);
    credentials = NULL;
    close(file);
}

/* Checks the signature of a request's head, and leaves the result in `head` and `signer`. */
static enum status authenticate(const char *text)
{
    static char bytes[HTTP_HEAD_MAX];
    int len = snprintf(bytes, sizeof bytes, "%s\r\n", text);
    ck_assert_int_eq(http_head_parse(&head, bytes, (size_t)len), ST_OK);
    account_release(signer.account);
    return signature_check(credentials, &head, &context, &signer);
}

/* Returns the text with the first `from` replaced by `to`. */
static const char *edit(const char *text, const char *from, const char *to)
{
    static char edited[2048];
    const char *at = strstr(text, from);
    ck_assert_ptr_nonnull(at);
    snprintf(edited, sizeof edited, "%.*s%s%s", (int)(at - text), text, to, at + strlen(from));
    return edited;
}

static bool may(const struct account *account, enum right right, const char *key)
{
    return account_may(account, right, key, strlen(key));
}

static bool may_see(const struct account *account, const char *key)
{
    return account_may_see(account, key, strlen(key));
}

TEST(rights_and_prefixes_outlive_a_reload)
{
    /* The file has a byte order mark, CRLF, a tab, mixed case, an encoded prefix and comments. */
    ck_ok(load_credentials("\xef\xbb\xbf# who\r\n\r\nK\tsecret Read, WRITE /a/ b%20c # /d\r\n"));
    ck_ok(authenticate(heads[V4]));

    /* The new file is "L # admin" in UTF-16. */
    static const char utf16[] = "\xff\xfeL\0 \0#\0 \0a\0d\0m\0i\0n";
    ck_ok(load_bytes(utf16, sizeof utf16));

    /* The request's account keeps its permissions and prefixes. */
    const struct account *old = signer.account;
    ck_assert(may(old, RIGHT_READ, "/a/"));
    ck_assert(may(old, RIGHT_WRITE, "/b cd"));
    ck_assert(!may(old, RIGHT_ADMIN, "/a/"));
    ck_assert(!account_may(old, RIGHT_READ, "/a/", strlen("/a"))); /* Only the length counts. */
    ck_assert(may_see(old, "/"));
    ck_assert(may_see(old, "/a/x"));
    ck_assert(!may_see(old, "/d"));

    /* A new lookup finds the new account. */
    struct account *found;
    ck_assert(credentials_find(credentials, "L", &found));
    ck_assert(may(found, RIGHT_WRITE, "/x"));
    account_release(found);
}

TEST(a_store_without_credentials_allows_everything)
{
    const struct account *no_account = NULL;
    ck_assert(may(no_account, RIGHT_ADMIN, "/"));
}

TEST(an_invalid_file_leaves_the_old_credentials_in_force)
{
    static const struct {
        const char *name;
        const char *second_line;
    } rows[] = {
        {"the permissions are missing", "L hush"},
        {"the secret key and the permissions are swapped", "L read hush"},
        {"line 1 has this access key already", "A hush read"},
        {"a space takes the place of the comma", "L hush read write"},
        {"a prefix has a wildcard", "L hush read /a/*"},
        {"a prefix has a NUL", "L hush read %00"},
        {"a permission is empty", "L hush read,"},
        {"only anonymous has no secret key", "L - read"},
        {"anonymous cannot have a secret key", "anonymous hush read"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        buf_addf(&text, "A a read\n%s", row->second_line);

        ck_row(load_credentials(buf_text(&text)) != ST_OK);

        /* The message names the line, but never reveals the secret key "hush". */
        ck_row(strstr(buf_text(&why), "line 2: "));
        ck_row(!strstr(buf_text(&why), "hush"));
        ck_row(authenticate(heads[V4]) == ST_OK);
    }
}

TEST(an_empty_file_leaves_the_old_credentials_in_force)
{
    ck_assert_int_ne(load_credentials(""), ST_OK);
    ck_ok(authenticate(heads[V4]));
}

TEST(a_directory_is_refused_as_a_credentials_file)
{
    struct credentials *none;
    ck_assert_int_ne(credentials_open(&none, "/", &why), ST_OK);
    ck_assert(strstr(buf_text(&why), "directory"));
}

/* --- The requests of real clients --- */

TEST(the_signatures_of_real_clients_are_accepted)
{
    ck_ok(load_credentials("K secret read"));
    for (int i = 0; i < HEADS; i++)
        ck_assert_msg(authenticate(heads[i]) == ST_OK, "%s", heads[i]);
}

TEST(a_signature_is_refused_for_another_path)
{
    ck_ok(load_credentials("K secret read"));
    for (int i = 0; i < HEADS; i++) {
        ck_ok(authenticate(heads[i])); /* This leaves an account, which the refusal must clear. */
        ck_assert_int_ne(authenticate(edit(heads[i], " /", " /x")), ST_OK);
        ck_assert_ptr_null(signer.account);
    }
}

TEST(a_signature_is_refused_after_more_than_an_hour)
{
    enum { MORE_THAN_AN_HOUR_MS = 3700000 };
    ck_ok(load_credentials("K secret read"));
    for (int i = 0; i < HEADS; i++) {
        context.now_ms = SIGNED_AT * 1000;
        ck_ok(authenticate(heads[i]));

        context.now_ms += MORE_THAN_AN_HOUR_MS;
        bool is_presigned = i == V4_URL || i == V2_URL;
        ck_assert_int_eq(authenticate(heads[i]), is_presigned ? ST_EXPIRED : ST_SKEWED);
    }
}

TEST(a_signature_is_refused_once_the_secret_key_has_changed)
{
    for (int i = 0; i < HEADS; i++) {
        ck_ok(load_credentials("K secret read"));
        ck_ok(authenticate(heads[i]));

        /* curl 7 sends no hash of its upload, so the status says that it may have signed the body.
         */
        ck_ok(load_credentials("K other read"));
        ck_assert_int_eq(authenticate(heads[i]), i == CURL7_UPLOAD ? ST_BODY_SIGNED : ST_SIGNATURE);
    }
}

TEST(a_signature_is_refused_once_the_access_key_is_gone)
{
    for (int i = 0; i < HEADS; i++) {
        ck_ok(load_credentials("K secret read"));
        ck_ok(authenticate(heads[i]));

        ck_ok(load_credentials("L secret read"));
        ck_assert_int_eq(authenticate(heads[i]), ST_NO_ACCOUNT);
    }
}

TEST(only_equivalent_changes_keep_a_signature_valid)
{
    static const struct {
        const char *name;
        int head;
        const char *from; /* This text in the head is replaced by `to`. */
        const char *to;
        enum status expected;
    } rows[] = {
        {.name = "a slash in the query is not encoded",
         .head = V4,
         .from = "=%2F",
         .to = "=/",
         .expected = ST_OK},
        {.name = "a space in the query becomes a plus",
         .head = V4,
         .from = "x%20y",
         .to = "x+y",
         .expected = ST_OK},
        {.name = "an optional space is removed",
         .head = V4,
         .from = ", Sig",
         .to = ",Sig",
         .expected = ST_OK},
        {.name = "a signed header changes",
         .head = V4,
         .from = "a: 3",
         .to = "a: 4",
         .expected = ST_SIGNATURE},
        {.name = "Host is not signed",
         .head = V4,
         .from = "host;",
         .to = "",
         .expected = ST_HEADER_UNSIGNED},
        {.name = "the date is missing",
         .head = V4,
         .from = "X-Amz-Date",
         .to = "X",
         .expected = ST_UNDATED},
        {.name = "the scope lacks its service",
         .head = V4,
         .from = "/s3/",
         .to = "/",
         .expected = ST_AUTHORIZATION},
        {.name = "an unsigned x-amz header is added",
         .head = V4_URL,
         .from = "Host:",
         .to = "x-amz-copy-source: b/c\r\nHost:",
         .expected = ST_HEADER_UNSIGNED},
        {.name = "a parameter's name is encoded",
         .head = V4_URL,
         .from = "uploadId",
         .to = "%75ploadId",
         .expected = ST_BAD_REQUEST},
        {.name = "the URL lasts more than a week",
         .head = V4_URL,
         .from = "=3600",
         .to = "=604801",
         .expected = ST_EXPIRED},
        {.name = "the URL is extended by a second",
         .head = V4_URL,
         .from = "=3600",
         .to = "=3601",
         .expected = ST_SIGNATURE},
        {.name = "a header that the query repeats is removed",
         .head = V2_URL,
         .from = "x-amz-acl: private\r\n",
         .to = "",
         .expected = ST_OK},
        {.name = "a subresource is added",
         .head = V2_URL,
         .from = "?",
         .to = "?acl&",
         .expected = ST_SIGNATURE},
    };

    FOR_EACH (row, rows) {
        const char *edited = edit(heads[row->head], row->from, row->to);
        ck_row(authenticate(edited) == row->expected);
    }
}

/* With --data, curl 7 signs the hash of the body, but does not send that hash. */
TEST(a_signed_body_without_its_hash_gets_its_own_status)
{
    ck_assert_int_eq(authenticate(curl7_signed_data), ST_BODY_SIGNED);
}

TEST(a_version_2_signature_covers_a_bucket_that_is_named_in_the_host)
{
    context.host_bucket = "b";
    const char *without_bucket_in_path = edit(heads[V2_URL], "/b/", "/");

    ck_ok(authenticate(without_bucket_in_path));
    ck_assert(signer.version2);
}

/* --- Requests without a signature --- */

TEST(an_unsigned_request_needs_the_anonymous_account)
{
    ck_assert_int_eq(authenticate(PUT), ST_UNSIGNED);

    ck_ok(load_credentials("K secret read\nAnonymous - read"));
    ck_ok(authenticate(PUT));
    ck_assert(account_is_anonymous(signer.account));
}

TEST(basic_authentication_is_refused_unless_it_is_enabled)
{
    ck_ok(load_credentials("K secret read\nAnonymous - read"));
    /* The Base64 text is "K:secret". */
    ck_assert_int_eq(authenticate(PUT "Authorization: Basic SzpzZWNyZXQ=\r\n"), ST_BASIC_EXPOSED);
}

TEST(basic_authentication_needs_the_secret_key_of_a_real_account)
{
    static const struct {
        const char *name; /* The decoded text. */
        const char *request;
        enum status expected;
    } rows[] = {
        {"K:secret", PUT "Authorization: basic SzpzZWNyZXQ=\r\n", ST_OK},
        {"K:secr", PUT "Authorization: Basic SzpzZWNy\r\n", ST_SIGNATURE},
        {"anonymous:-", PUT "Authorization: Basic YW5vbnltb3VzOi0=\r\n", ST_NO_ACCOUNT},
        {"not Base64", PUT "Authorization: Basic !\r\n", ST_AUTHORIZATION},
    };
    ck_ok(load_credentials("K secret read\nAnonymous - read"));
    context.basic = true;

    FOR_EACH (row, rows)
        ck_row(authenticate(row->request) == row->expected);
}

TEST(a_target_with_an_invalid_escape_cannot_be_signed)
{
    SCOPED_BUF lines = {}, target = {};
    buf_adds(&target, "/b/%zz");

    ck_assert(!signature_sign(&lines, "K", "secret", NULL, "GET", "h", target.data, 0));
    ck_assert(!signature_presign_link(&target, LINK_ENTRY "a", "secret", 0));
    ck_assert(!signature_presign(&target, "K", "secret", NULL, "h", 60, 0));
}

/* --- Signing keys. Each is derived from a secret key and a scope, which includes the day. --- */

static enum status check_signed_by(const char *access_key, const char *secret)
{
    struct buf text = {};
    buf_adds(&text, "GET /b/k HTTP/1.1\r\nHost: h\r\n");
    ck_assert(signature_sign(&text, access_key, secret, NULL, "GET", "h", "/b/k", context.now_ms));
    enum status st = authenticate(buf_text(&text));
    buf_free(&text);
    return st;
}

/* Returns whether the cache has this signing key. If so, the cached key must be correct. */
static bool is_cached(const char *secret, const char *scope)
{
    struct signing_key_id id;
    unsigned char cached[SHA256_SIZE], derived[SHA256_SIZE];
    ck_assert(signing_key_identify(secret, scope, &id));
    if (!signing_keys_find(&id, cached))
        return false;
    ck_assert(signing_key_derive(secret, scope, derived));
    ck_assert_mem_eq(cached, derived, sizeof cached);
    return true;
}

TEST(a_failed_check_adds_no_signing_key_to_the_cache)
{
    /* A successful check shows today's scope, and caches the signing key of the old secret key. */
    ck_ok(check_signed_by("K", "secret"));
    char scope[sizeof signer.scope];
    memcpy(scope, signer.scope, sizeof scope);
    ck_assert(is_cached("secret", scope));

    ck_ok(load_credentials("K first read\nL second read"));
    ck_assert_int_eq(check_signed_by("K", "secret"), ST_SIGNATURE);
    ck_assert_int_eq(check_signed_by("M", "the secret of no account"), ST_NO_ACCOUNT);

    ck_assert(!is_cached("first", scope));
    ck_assert(!is_cached("the secret of no account", scope));
}

TEST(a_cached_signing_key_serves_only_its_account_and_day)
{
    ck_ok(load_credentials("K first read\nL second read"));

    /* The first round derives the signing keys, and the second finds them in the cache. */
    char scope[sizeof signer.scope];
    for (int round = 0; round < 2; round++) {
        ck_ok(check_signed_by("K", "first"));
        ck_assert(signer.has_key);
        memcpy(scope, signer.scope, sizeof scope);
        ck_ok(check_signed_by("L", "second"));
        ck_assert_int_eq(check_signed_by("L", "first"), ST_SIGNATURE);
    }
    ck_assert(is_cached("first", scope));
    ck_assert(is_cached("second", scope));

    /* The next day has another scope. */
    context.now_ms += 24ULL * 3600 * 1000;
    ck_ok(check_signed_by("K", "first"));
    ck_assert_str_ne(signer.scope, scope);

    /* A cached signing key does not outlive its account. */
    ck_ok(load_credentials("L second read"));
    ck_assert_int_eq(check_signed_by("K", "first"), ST_NO_ACCOUNT);
}

/* Computes an HMAC with some key, and then writes the HMAC of an empty text with an empty key to
 * `hex`. Both use this thread's context. A failure leaves `hex` as it is. */
static void *hmac_after_another_key(void *hex)
{
    unsigned char mac[SHA256_SIZE];
    if (!crypto_digest(CRYPTO_SHA256, "a", 1, mac))
        return NULL;
    if (!crypto_hmac(CRYPTO_SHA256, mac, sizeof mac, "a", 1, mac))
        return NULL;
    if (crypto_hmac(CRYPTO_SHA256, NULL, 0, "", 0, mac))
        crypto_hex(mac, hex);
    return NULL;
}

/* With a sanitizer, this also shows that the thread's contexts are freed. */
TEST(a_reused_context_forgets_its_key)
{
    char hex[SHA256_HEX + 1] = "";
    pthread_t thread;
    ck_assert(thread_start(&thread, hmac_after_another_key, hex));
    ck_assert(!pthread_join(thread, NULL));

    /* This is the HMAC-SHA256 of an empty text with an empty key. */
    ck_assert_str_eq(hex, "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad");
}

TEST(any_key_can_be_granted_and_signed_for)
{
    for (int round = 0; round < 300; round++) {
        char key[20] = "/";
        for (size_t i = 1; i < sizeof key; i++)
            key[i] = (char)(1 + random_below(255));
        SCOPED_BUF target = {};
        key_encode(&target, key, sizeof key);

        /* The account's only prefix is this random key. */
        SCOPED_BUF line = {};
        buf_addf(&line, "K secret read %s", buf_text(&target));
        ck_ok(load_credentials(buf_text(&line)));

        /* The request has the key in its path, and a part of the key in its query. */
        buf_adds(&target, "?start=");
        key_encode(&target, key, random_below(sizeof key));
        SCOPED_BUF request = {};
        buf_addf(&request, "GET %s HTTP/1.1\r\nHost: h\r\n", buf_text(&target));
        ck_assert(signature_sign(&request, "K", "secret", NULL, "GET", "h", buf_text(&target),
                                 context.now_ms));

        ck_ok(authenticate(buf_text(&request)));
        ck_assert(account_may(signer.account, RIGHT_READ, key, sizeof key));

        /* A key that differs in one bit is outside the prefix. */
        key[random_below(sizeof key)] ^= 1;
        ck_assert(!account_may_see(signer.account, key, sizeof key));
    }
}

/* --- Bodies --- */

/* A payload decodes and verifies a body on its way from the connection to a sink. The test plays
 * both the connection and the sink. */
static struct payload *payload;
static const struct http_body_sink *reader; /* The connection passes its bytes to this. */
static void *reader_arg;
static struct buf received; /* The bytes that the sink has accepted. */
static enum status outcome; /* The status with which the body has ended. */
static bool sink_is_full;   /* The sink has refused bytes, and must get no more until it resumes. */
static char final_checksum[100]; /* The body's checksum at its end, as "HEADER:BASE64". */

void http_request_read_body(struct http_request *req, const struct http_body_sink *sink, void *arg)
{
    (void)req;
    reader = sink;
    reader_arg = arg;
}

void http_request_resume_body(struct http_request *req)
{
    (void)req;
    sink_is_full = false;
}

static void sink_end(void *arg, enum status st)
{
    (void)arg;
    const struct checksum_value *checksum = payload_checksum(payload);
    snprintf(final_checksum, sizeof final_checksum, "%s:%s", checksum_header(checksum->algorithm),
             checksum->base64);
    outcome = st;
    payload_free(payload);
    payload = NULL;
}

/* Accepts a random number of the bytes. At a '!', it ends the body with ST_TOO_LARGE. */
static size_t sink_data(void *arg, const char *data, size_t len)
{
    ck_assert(!sink_is_full);
    bool accepts_all = random_below(2);
    size_t accepted = accepts_all ? len : random_below(len);
    sink_is_full = accepted < len;
    buf_add(&received, data, accepted);
    if (memchr(data, '!', len))
        sink_end(arg, ST_TOO_LARGE);
    return accepted;
}

/* Sends a request's body in pieces of random sizes, and returns the payload's verdict. */
static enum status upload(const char *request, const char *body)
{
    (void)authenticate(
        request); /* This sets `head` and `signer`. Most of the requests are unsigned. */
    head.length = strlen(body);
    buf_clear(&received);

    const bool checksums_describe_body = true;
    const char *reason;
    enum status st = payload_new(&payload, NULL, &head, &signer, checksums_describe_body, &reason);
    if (st != ST_OK)
        return st;

    static const struct http_body_sink sink = {.data = sink_data, .end = sink_end};
    struct http_source *source = payload_source(payload);
    uint64_t announced_length = (uint64_t)source->length;
    source->read(source, &sink, NULL);
    while (payload && *body) {
        source->resume(source);
        size_t piece = 1 + random_below(strlen(body));
        body += reader->data(reader_arg, body, piece);
    }
    if (payload)
        reader->end(reader_arg, ST_OK);

    ck_assert_uint_le(received.len, announced_length);
    return outcome;
}

TEST(a_body_must_match_its_hash_or_checksum)
{
    static const struct {
        const char *name; /* A header that describes the body "123456789". */
        enum status mismatch;
    } rows[] = {
        {"x-amz-checksum-crc32:y/Q5Jg==", ST_CHECKSUM},
        {"X-Amz-Checksum-CRC32C:4waSgw==", ST_CHECKSUM},
        {"x-amz-checksum-crc64nvme:rosUhgp5mIg=", ST_CHECKSUM},
        {"x-amz-checksum-sha1:98O8HYCOBHMq32eZZczDTKeuNEE=", ST_CHECKSUM},
        {"x-amz-checksum-sha256:FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=", ST_CHECKSUM},
        {"x-amz-content-sha256:15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225",
         ST_PAYLOAD_HASH},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF request = {};
        buf_addf(&request, PUT "%s\r\n", row->name);

        /* Each round cuts the body into other pieces. */
        for (int round = 0; round < 50; round++) {
            ck_row(upload(buf_text(&request), "123456789") == ST_OK);
            ck_row(upload(buf_text(&request), "123456780") == row->mismatch);
        }
    }
}

#define MALFORMED_CHECKSUM PUT "x-amz-checksum-crc32: AAAAAA==-2\r\n"

TEST(a_malformed_hash_or_checksum_is_refused)
{
    ck_assert_int_eq(upload(PUT "x-amz-content-sha256: x\r\n", ""), ST_PAYLOAD_HASH);
    ck_assert_int_eq(upload(MALFORMED_CHECKSUM, ""), ST_CHECKSUM);
}

TEST(a_checksum_that_does_not_describe_the_body_is_ignored)
{
    ck_assert_int_eq(authenticate(MALFORMED_CHECKSUM), ST_UNSIGNED);
    head.length = 0;

    const bool checksums_describe_body = false;
    const char *reason;
    ck_ok(payload_new(&payload, NULL, &head, &signer, checksums_describe_body, &reason));
    payload_free(payload);
}

/* This is "abc" in two chunks, without a trailer. */
static const char abc_in_chunks[] = "1\r\na\r\n2\r\nbc\r\n0\r\n\r\n";

TEST(unsigned_chunks_are_decoded)
{
    ck_ok(upload(CHUNKED_PUT, abc_in_chunks));
    ck_assert_str_eq(buf_text(&received), "abc");
}

TEST(a_sink_can_end_a_body_between_chunks)
{
    const char *body = edit(abc_in_chunks, "a", "!"); /* The sink fails at the '!'. */
    ck_assert_int_eq(upload(CHUNKED_PUT, body), ST_TOO_LARGE);
}

TEST(unsigned_chunks_must_have_the_announced_length)
{
    ck_assert_int_eq(upload(CHUNKED_PUT "x-amz-decoded-content-length: 2\r\n", abc_in_chunks),
                     ST_INCOMPLETE);
    ck_assert_int_eq(upload(CHUNKED_PUT "x-amz-decoded-content-length: 4\r\n", abc_in_chunks),
                     ST_INCOMPLETE);
}

TEST(an_announced_trailer_must_arrive_and_match)
{
    const char *request = CHUNKED_PUT "x-amz-trailer: x-amz-checksum-crc32\r\n";
    ck_assert_int_eq(upload(request, abc_in_chunks), ST_INCOMPLETE);

    /* The CRC32 of an empty body is 0, which is "AAAAAA==" in Base64. */
    ck_ok(upload(request, "0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n"));
    ck_assert_int_eq(upload(request, "0\r\nx-amz-checksum-crc32:BAAAAA==\r\n\r\n"), ST_CHECKSUM);
}

/* `stream_body` belongs to heads[STREAM]. It is "123456789" in signed chunks, with a checksum in
 * its trailer. */
TEST(signed_chunks_allow_no_change_and_no_cut)
{
    for (size_t i = 0; i < strlen(stream_body); i++) {
        char body[sizeof stream_body];
        memcpy(body, stream_body, sizeof body);
        ck_ok(upload(heads[STREAM], body));
        ck_assert_str_eq(buf_text(&received), "123456789");
        ck_assert_str_eq(final_checksum, "x-amz-checksum-crc32:y/Q5Jg==");

        body[i] ^= 0x10;
        ck_assert_msg(upload(heads[STREAM], body) != ST_OK, "changed at %zu", i);

        body[i] = '\0';
        ck_assert_msg(upload(heads[STREAM], body) != ST_OK, "cut at %zu", i);
    }
}

TEST(a_store_without_credentials_ignores_the_signatures_of_chunks)
{
    credentials_free(credentials);
    credentials = NULL;

    const char *wrongly_signed = edit(stream_body, "signature=", "signature=x");
    ck_ok(upload(heads[STREAM], wrongly_signed));
}

/* --- Times --- */

TEST(a_signature_is_valid_only_in_its_time_and_scope)
{
    static const struct {
        const char *name;
        int head;
        int after_s;    /* The check happens this long after the signing. */
        unsigned age_s; /* The check happens this long after the request arrived. */
        /* If `from` is set, it is replaced by `to` in the head. ST_SIGNATURE then shows that the
         * edited request has passed the other checks. */
        const char *from;
        const char *to;
        enum status expected;
    } rows[] = {
        {.name = "15 minutes old", .head = V4, .after_s = 900, .expected = ST_OK},
        {.name = "older", .head = V4, .after_s = 901, .expected = ST_SKEWED},
        {.name = "15 minutes ahead", .head = V4, .after_s = -900, .expected = ST_OK},
        {.name = "further ahead", .head = V4, .after_s = -901, .expected = ST_SKEWED},
        {.name = "an unsigned Date renews nothing",
         .head = V4,
         .after_s = 3600,
         .expected = ST_SKEWED,
         .from = "Host",
         .to = "Date: Fri, 25 Dec 2026 01:31:48 GMT\r\nHost"},
        {.name = "a time zone is understood",
         .head = V4,
         .expected = ST_SIGNATURE,
         .from = "20261225T003148Z",
         .to = "Fri, 25 Dec 2026 02:31:48 +0200"},
        {.name = "yesterday's signing key",
         .head = V4,
         .expected = ST_AUTHORIZATION,
         .from = "K/20261225",
         .to = "K/20261224"},
        {.name = "a longer day",
         .head = V4,
         .expected = ST_AUTHORIZATION,
         .from = "K/20261225",
         .to = "K/202612250"},
        {.name = "another kind of scope",
         .head = V4,
         .expected = ST_AUTHORIZATION,
         .from = "aws4_request",
         .to = "aws5_request"},
        {.name = "the signature's last digit",
         .head = V4,
         .expected = ST_SIGNATURE,
         .from = "81b6\r",
         .to = "81b7\r"},
        {.name = "a URL's last second", .head = V4_URL, .after_s = 3600, .expected = ST_OK},
        {.name = "an expired URL", .head = V4_URL, .after_s = 3601, .expected = ST_EXPIRED},
        {.name = "a URL that arrived in time",
         .head = V4_URL,
         .after_s = 3610,
         .expected = ST_OK,
         .age_s = 10},
        {.name = "a URL that arrived too late",
         .head = V4_URL,
         .after_s = 3611,
         .expected = ST_EXPIRED,
         .age_s = 10},
        {.name = "a URL that is 15 minutes ahead",
         .head = V4_URL,
         .after_s = -900,
         .expected = ST_OK},
        {.name = "a postdated URL", .head = V4_URL, .after_s = -901, .expected = ST_SKEWED},
        {.name = "a week is not too long",
         .head = V4_URL,
         .expected = ST_SIGNATURE,
         .from = "=3600",
         .to = "=604800"},
        {.name = "a second is not too short",
         .head = V4_URL,
         .expected = ST_SIGNATURE,
         .from = "=3600",
         .to = "=1"},
        {.name = "no time at all",
         .head = V4_URL,
         .expected = ST_EXPIRED,
         .from = "=3600",
         .to = "=0"},
        {.name = "a unit",
         .head = V4_URL,
         .expected = ST_AUTHORIZATION,
         .from = "=3600",
         .to = "=1h"},
        {.name = "another algorithm",
         .head = V4_URL,
         .expected = ST_AUTHORIZATION,
         .from = "SHA256",
         .to = "SHA512"},
        {.name = "the last second in version 2",
         .head = V2_URL,
         .after_s = 3600,
         .expected = ST_OK},
        {.name = "expired in version 2", .head = V2_URL, .after_s = 3601, .expected = ST_EXPIRED},
        {.name = "extended in version 2",
         .head = V2_URL,
         .expected = ST_SIGNATURE,
         .from = "Expires=17",
         .to = "Expires=18"},
        {.name = "the last digits in version 2",
         .head = V2_URL,
         .expected = ST_SIGNATURE,
         .from = "X6g%3D",
         .to = "X6A%3D"},
    };

    FOR_EACH (row, rows) {
        const char *request = heads[row->head];
        if (row->from)
            request = edit(request, row->from, row->to);
        context.now_ms = (uint64_t)(SIGNED_AT + row->after_s) * 1000;
        context.age_ms = row->age_s * UINT64_C(1000);

        enum status st = authenticate(request);

        ck_assert_msg(st == row->expected, "%s: %s", row->name, status_text(st));
        bool is_presigned = row->head != V4;
        if (st == ST_OK)
            ck_row(signer.in_url == is_presigned);
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
