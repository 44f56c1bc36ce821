/*
 * Credentials, signatures and bodies, from the file to the sink. The test plays the connection.
 *
 * A line of the credentials file is "ACCESS-KEY SECRET-KEY PERMISSIONS [PREFIX...]". `heads` has
 * requests that botocore and curl signed at SIGNED_AT with the access key "K" and the secret key
 * "secret". V4 and V2 are the signature versions, and the _URL forms are presigned for an hour.
 * Functions that return a status return 0 on success, so `!check(...)` means that a request is
 * accepted.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/access/checksum.h"
#include "common/access/payload.h"
#include "common/access/signature.h"
#include "common/access/signing_keys.h"
#include "common/base/buf.h"
#include "common/base/thread.h"
#include "common/format/objects/key.h"
#include "tests/unit/common/access/access_vectors.h"
#include "tests/unit/suite.h"

#define PUT         "PUT /b/k HTTP/1.1\r\nHost: h\r\n"
#define FRAMED      PUT "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\r\n"
#define COUNT(rows) (sizeof(rows) / sizeof(rows)[0])

static int file;
static struct credentials *credentials;
static struct signature_context context;
static struct signer signer;
static struct http_head head;
static struct buf why, got;
static unsigned seed;

/* Returns a random number below `n`. */
static size_t below(size_t n)
{
    return (size_t)rand_r(&seed) % n;
}

/* Makes these bytes the credentials file, and loads it. `why` gets the reason for a refusal. */
static enum status load_bytes(const char *bytes, size_t len)
{
    char path[40];
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    ck_assert(ftruncate(file, 0) == 0 && pwrite(file, bytes, len, 0) == (ssize_t)len);
    buf_clear(&why);
    if (!credentials)
        return credentials_open(&credentials, path, &why);
    struct buf lines = BUF_INIT;
    enum status st = credentials_read(path, true, false, &lines, &why);
    ck_assert(st || credentials_replace(credentials, &lines, NULL));
    buf_free(&lines);
    return st;
}

static enum status load(const char *text)
{
    return load_bytes(text, strlen(text));
}

static void setup(void)
{
    seed = 1;
    file = memfd_create("credentials", 0);
    context = (struct signature_context){.now_ms = SIGNED_AT * 1000};
    ck_assert_int_eq(load("K secret admin"), ST_OK);
}

static void teardown(void)
{
    credentials_free(credentials);
    credentials = NULL;
    close(file);
}

/* Checks the signature of a request's head, and leaves the result in `head` and `signer`. */
static enum status check(const char *text)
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

START_TEST(rights_and_prefixes_outlive_a_reload)
{
    /* The file has a byte order mark, CRLF, a tab, mixed case, an encoded prefix and comments. */
    ck_assert(!load("\xef\xbb\xbf# who\r\n\r\nK\tsecret Read, WRITE /a/ b%20c # /d\r\n"));
    ck_assert(!check(heads[V4]));

    /* Load other credentials, this time in UTF-16. */
    static const char utf16[] = "\xff\xfeL\0 \0#\0 \0a\0d\0m\0i\0n";
    ck_assert(!load_bytes(utf16, sizeof utf16));

    /* The request's account keeps its permissions and prefixes. */
    struct account *a = signer.account;
    ck_assert(account_may(a, RIGHT_READ, "/a/", 3) && account_may(a, RIGHT_WRITE, "/b cd", 5));
    ck_assert(!account_may(a, RIGHT_ADMIN, "/a/", 3) && !account_may(a, RIGHT_READ, "/a/", 2));
    ck_assert(account_may_see(a, "/", 1) && account_may_see(a, "/a/x", 4) &&
              !account_may_see(a, "/d", 2));

    /* A new lookup finds the new account. */
    ck_assert(credentials_find(credentials, "L", &a) && account_may(a, RIGHT_WRITE, "/x", 2));
    account_release(a);

    /* A store without credentials has no account, and allows everything. */
    ck_assert(account_may(NULL, RIGHT_ADMIN, "/", 1));
}
END_TEST

START_TEST(an_invalid_file_leaves_the_old_credentials_in_force)
{
    const char *const lines[] = {
        "L hush",              /* The permissions are missing. */
        "L read hush",         /* The secret key and the permissions are swapped. */
        "A hush read",         /* Line 1 has this access key already. */
        "L hush read write",   /* A space takes the place of the comma. */
        "L hush read /a/*",    /* A prefix has a wildcard. */
        "L hush read %00",     /* A prefix has a NUL. */
        "L hush read,",        /* A permission is empty. */
        "L - read",            /* Only "anonymous" has no secret key. */
        "anonymous hush read", /* "anonymous" cannot have a secret key. */
    };

    /* The message names the line, but never reveals the secret key "hush". */
    for (size_t i = 0; i < COUNT(lines); i++) {
        ck_assert(load(edit("A a read\n@", "@", lines[i])));
        ck_assert(strstr(buf_text(&why), "line 2: ") && !strstr(buf_text(&why), "hush"));
    }

    /* An empty file is refused too, and the account from setup() still works. */
    ck_assert(load("") && !check(heads[V4]));

    /* A directory is refused as a credentials file. */
    struct credentials *none;
    ck_assert(credentials_open(&none, "/", &why) && strstr(buf_text(&why), "directory"));
}
END_TEST

START_TEST(signatures_of_real_clients_verify_only_unchanged)
{
    for (int i = 0; i < HEADS; i++) {
        ck_assert(!load("K secret read"));
        ck_assert_msg(!check(heads[i]), "%s", heads[i]);

        /* Another path is refused. */
        ck_assert(check(edit(heads[i], " /", " /x")) && !signer.account);

        /* So is the same request after more than an hour. */
        context.now_ms += 3700000;
        ck_assert_int_eq(check(heads[i]), i == V4_URL || i == V2_URL ? ST_EXPIRED : ST_SKEWED);
        context.now_ms -= 3700000;

        /* So are another secret key and an unknown access key. curl 7 sends no hash of its upload,
         * so the status then says that it may have signed the body. */
        ck_assert(!load("K other read"));
        ck_assert_int_eq(check(heads[i]), i == CURL7_UPLOAD ? ST_BODY_SIGNED : ST_SIGNATURE);
        ck_assert(!load("L secret read"));
        ck_assert_int_eq(check(heads[i]), ST_NO_ACCOUNT);
    }
}
END_TEST

START_TEST(only_equivalent_changes_keep_a_signature_valid)
{
    static const struct {
        int head;
        enum status st;
        const char *from, *to;
    } rows[] = {
        {V4, ST_OK, "=%2F", "=/"}, /* Another encoding of the same query. */
        {V4, ST_OK, "x%20y", "x+y"},
        {V4, ST_OK, ", Sig", ",Sig"},          /* The space is optional. */
        {V4, ST_SIGNATURE, "a: 3", "a: 4"},    /* A signed header changes. */
        {V4, ST_HEADER_UNSIGNED, "host;", ""}, /* Host must be signed. */
        {V4, ST_UNDATED, "X-Amz-Date", "X"},
        {V4, ST_AUTHORIZATION, "/s3/", "/"}, /* The scope lacks its service. */
        {V4_URL, ST_HEADER_UNSIGNED, "Host:", "x-amz-copy-source: b/c\r\nHost:"},
        {V4_URL, ST_BAD_REQUEST, "uploadId", "%75ploadId"}, /* A parameter's name is encoded. */
        {V4_URL, ST_EXPIRED, "=3600", "=604801"},           /* More than a week. */
        {V4_URL, ST_SIGNATURE, "=3600", "=3601"},
        {V2_URL, ST_OK, "x-amz-acl: private\r\n", ""}, /* The query has this header too. */
        {V2_URL, ST_SIGNATURE, "?", "?acl&"},          /* A subresource is added. */
    };

    for (size_t i = 0; i < COUNT(rows); i++)
        ck_assert_msg(check(edit(heads[rows[i].head], rows[i].from, rows[i].to)) == rows[i].st,
                      "row %zu", i);

    /* With --data, curl 7 signs the hash of the body, but does not send that hash. */
    ck_assert_int_eq(check(curl7_signed_data), ST_BODY_SIGNED);

    /* A version 2 signature also covers a bucket that is named in the host. */
    context.host_bucket = "b";
    ck_assert(!check(edit(heads[V2_URL], "/b/", "/")) && signer.version2);
}
END_TEST

START_TEST(unsigned_and_basic_requests_need_to_be_allowed)
{
    /* An unsigned request needs the account "anonymous". */
    ck_assert_int_eq(check(PUT), ST_UNSIGNED);
    ck_assert(!load("K secret read\nAnonymous - read"));
    ck_assert(!check(PUT) && account_is_anonymous(signer.account));

    /* Basic authentication needs `context.basic`. The Base64 texts are "K:secret" twice, "K:secr"
     * and "anonymous:-". */
    ck_assert_int_eq(check(PUT "Authorization: Basic SzpzZWNyZXQ=\r\n"), ST_BASIC_EXPOSED);
    context.basic = true;
    ck_assert_int_eq(check(PUT "Authorization: basic SzpzZWNyZXQ=\r\n"), ST_OK);
    ck_assert_int_eq(check(PUT "Authorization: Basic SzpzZWNy\r\n"), ST_SIGNATURE);
    ck_assert_int_eq(check(PUT "Authorization: Basic YW5vbnltb3VzOi0=\r\n"), ST_NO_ACCOUNT);
    ck_assert_int_eq(check(PUT "Authorization: Basic !\r\n"), ST_AUTHORIZATION);
}
END_TEST

static enum status check_signed_by(const char *access_key, const char *secret)
{
    struct buf text = BUF_INIT;
    buf_adds(&text, "GET /b/k HTTP/1.1\r\nHost: h\r\n");
    signature_sign(&text, access_key, secret, NULL, "GET", "h", "/b/k", context.now_ms);
    enum status st = check(buf_text(&text));
    buf_free(&text);
    return st;
}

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

START_TEST(a_cached_signing_key_serves_only_its_secret_and_day)
{
    char scope[sizeof signer.scope];
    ck_assert(!check_signed_by("K", "secret"));
    memcpy(scope, signer.scope, sizeof scope);

    /* A failed check adds nothing to the cache. */
    ck_assert(!load("K first read\nL second read"));
    ck_assert_int_eq(check_signed_by("K", "secret"), ST_SIGNATURE);
    ck_assert_int_eq(check_signed_by("M", "the secret of no account"), ST_NO_ACCOUNT);
    ck_assert(!is_cached("first", scope) && !is_cached("the secret of no account", scope));

    /* Each account has its own signing key, also once that is cached. */
    for (int round = 0; round < 2; round++) {
        ck_assert(!check_signed_by("K", "first") && signer.has_key);
        ck_assert(!check_signed_by("L", "second"));
        ck_assert_int_eq(check_signed_by("L", "first"), ST_SIGNATURE);
    }
    ck_assert(is_cached("first", scope) && is_cached("second", scope));

    /* The next day has another scope. */
    context.now_ms += 24ULL * 3600 * 1000;
    ck_assert(!check_signed_by("K", "first") && strcmp(signer.scope, scope) != 0);

    /* A cached signing key does not outlive its account. */
    ck_assert(!load("L second read"));
    ck_assert_int_eq(check_signed_by("K", "first"), ST_NO_ACCOUNT);
}
END_TEST

/* The result is the HMAC-SHA256 of an empty text with an empty key. */
static void *hmac_after_another_key(void *hex)
{
    unsigned char mac[SHA256_SIZE];
    if (crypto_digest(CRYPTO_SHA256, "a", 1, mac) &&
        crypto_hmac(CRYPTO_SHA256, mac, sizeof mac, "a", 1, mac) &&
        crypto_hmac(CRYPTO_SHA256, NULL, 0, "", 0, mac))
        crypto_hex(mac, hex);
    return NULL;
}

/* With a sanitizer, this also shows that the thread's contexts are freed. */
START_TEST(a_reused_context_forgets_its_key)
{
    char hex[SHA256_HEX + 1] = "";
    pthread_t thread;
    ck_assert(thread_start(&thread, hmac_after_another_key, hex) && !pthread_join(thread, NULL));
    ck_assert_str_eq(hex, "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad");
}
END_TEST

START_TEST(any_key_can_be_granted_and_signed_for)
{
    for (int round = 0; round < 300; round++) {
        char key[20] = "/";
        for (size_t i = 1; i < sizeof key; i++)
            key[i] = (char)(1 + below(255));
        struct buf target = BUF_INIT, text = BUF_INIT;
        key_encode(&target, key, sizeof key);

        ck_assert(!load(edit("K secret read @", "@", buf_text(&target))));
        buf_adds(&target, "?start=");
        key_encode(&target, key, below(sizeof key));
        buf_addf(&text, "GET %s HTTP/1.1\r\nHost: h\r\n", buf_text(&target));
        signature_sign(&text, "K", "secret", NULL, "GET", "h", buf_text(&target), context.now_ms);

        ck_assert(!check(buf_text(&text)));
        ck_assert(account_may(signer.account, RIGHT_READ, key, sizeof key));

        /* A key that differs in one bit is outside the prefix. */
        key[below(sizeof key)] ^= 1;
        ck_assert(!account_may_see(signer.account, key, sizeof key));

        buf_free(&target);
        buf_free(&text);
    }
}
END_TEST

/* --- Bodies --- */

static struct payload *payload;
static const struct http_body_sink *reader;
static void *reader_arg;
static enum status outcome;
static bool full;      /* The sink has refused bytes, and must get no more until it resumes. */
static char kept[100]; /* The checksum that the body had at its end. */

void http_request_read_body(struct http_request *req, const struct http_body_sink *sink, void *arg)
{
    (void)req;
    reader = sink;
    reader_arg = arg;
}

void http_request_resume_body(struct http_request *req)
{
    (void)req;
    full = false;
}

static void end(void *arg, enum status st)
{
    (void)arg;
    const struct checksum_value *checksum = payload_checksum(payload);
    snprintf(kept, sizeof kept, "%s:%s", checksum_header(checksum->algorithm), checksum->base64);
    outcome = st;
    payload_free(payload);
    payload = NULL;
}

/* A sink that accepts a random number of bytes, and fails at a '!'. */
static size_t take(void *arg, const char *data, size_t len)
{
    ck_assert(!full);
    size_t took = below(2) ? len : below(len);
    full = took < len;
    buf_add(&got, data, took);
    if (memchr(data, '!', len))
        end(arg, ST_TOO_LARGE);
    return took;
}

/* Sends a request's body in pieces of random sizes. */
static enum status upload(const char *text, const char *body)
{
    static const struct http_body_sink sink = {take, end};
    check(text);
    head.length = strlen(body);
    buf_clear(&got);
    const char *reason;
    enum status st = payload_new(&payload, NULL, &head, &signer, true, &reason);
    if (st)
        return st;
    struct http_source *source = payload_source(payload);
    uint64_t length = (uint64_t)source->length;
    source->read(source, &sink, NULL);
    while (payload && *body) {
        source->resume(source);
        body += reader->data(reader_arg, body, 1 + below(strlen(body)));
    }
    if (payload)
        reader->end(reader_arg, ST_OK);
    ck_assert_uint_le(got.len, length);
    return outcome;
}

START_TEST(a_body_must_match_its_hash_or_checksum)
{
    const char *const fields[] = {
        "x-amz-checksum-crc32:y/Q5Jg==",
        "X-Amz-Checksum-CRC32C:4waSgw==",
        "x-amz-checksum-crc64nvme:rosUhgp5mIg=",
        "x-amz-checksum-sha1:98O8HYCOBHMq32eZZczDTKeuNEE=",
        "x-amz-checksum-sha256:FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=",
        "x-amz-content-sha256:15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225",
    };

    /* Each header accepts the right body, and refuses a changed one. */
    for (int round = 0; round < 300; round++) {
        const char *text = edit(PUT "@\r\n", "@", fields[below(COUNT(fields))]);
        ck_assert_msg(!upload(text, "123456789"), "%s", text);
        ck_assert_int_eq(upload(text, "123456780"),
                         strstr(text, "content") ? ST_PAYLOAD_HASH : ST_CHECKSUM);
    }

    /* Malformed values are refused. */
    ck_assert_int_eq(upload(PUT "x-amz-content-sha256: x\r\n", ""), ST_PAYLOAD_HASH);
    ck_assert_int_eq(upload(PUT "x-amz-checksum-crc32: AAAAAA==-2\r\n", ""), ST_CHECKSUM);

    /* The last, malformed checksum is ignored if the caller says that it is not about this body. */
    const char *reason;
    ck_assert(!payload_new(&payload, NULL, &head, &signer, false, &reason));
    payload_free(payload);
}
END_TEST

START_TEST(unsigned_chunks_must_match_their_length_and_trailer)
{
    const char *body = "1\r\na\r\n2\r\nbc\r\n0\r\n\r\n";
    const char *trailing = FRAMED "x-amz-trailer: x-amz-checksum-crc32\r\n";
    ck_assert(!upload(FRAMED, body));
    ck_assert_str_eq(buf_text(&got), "abc");
    ck_assert_int_eq(upload(FRAMED, edit(body, "a", "!")), ST_TOO_LARGE);
    ck_assert_int_eq(upload(FRAMED "x-amz-decoded-content-length: 2\r\n", body), ST_INCOMPLETE);
    ck_assert_int_eq(upload(FRAMED "x-amz-decoded-content-length: 4\r\n", body), ST_INCOMPLETE);
    /* The body lacks the trailer that the head announces. */
    ck_assert_int_eq(upload(trailing, body), ST_INCOMPLETE);
    /* The CRC32 of an empty body is 0, which is "AAAAAA==" in Base64. */
    ck_assert(!upload(trailing, "0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n"));
    ck_assert_int_eq(upload(trailing, "0\r\nx-amz-checksum-crc32:BAAAAA==\r\n\r\n"), ST_CHECKSUM);
}
END_TEST

START_TEST(signed_chunks_allow_no_change_and_no_cut)
{
    for (size_t i = 0; i < strlen(stream_body); i++) {
        char body[sizeof stream_body];
        memcpy(body, stream_body, sizeof body);
        ck_assert(!upload(heads[STREAM], body));
        ck_assert_str_eq(buf_text(&got), "123456789");
        ck_assert_str_eq(kept, "x-amz-checksum-crc32:y/Q5Jg==");

        body[i] ^= 0x10;
        ck_assert_msg(upload(heads[STREAM], body), "changed at %zu", i);
        body[i] = 0;
        ck_assert_msg(upload(heads[STREAM], body), "cut at %zu", i);
    }

    /* Without credentials, the chunks' signatures are not checked. */
    credentials_free(credentials);
    credentials = NULL;
    ck_assert(!upload(heads[STREAM], edit(stream_body, "signature=", "signature=x")));
}
END_TEST

/* --- Times --- */

START_TEST(a_signature_is_valid_only_in_its_time_and_scope)
{
    static const struct {
        const char *name;
        /* The check happens `after_s` seconds after the signing, and `age_s` seconds after the
         * request arrived. If an edit from `from` to `to` gives ST_SIGNATURE, it has passed the
         * other checks. */
        int head, after_s;
        enum status st;
        unsigned age_s;
        const char *from, *to;
    } rows[] = {
        {"15 minutes old", V4, 900, .st = ST_OK},
        {"older", V4, 901, .st = ST_SKEWED},
        {"15 minutes ahead", V4, -900, .st = ST_OK},
        {"further ahead", V4, -901, .st = ST_SKEWED},
        {"an unsigned Date renews nothing", V4, 3600, ST_SKEWED, .from = "Host",
         "Date: Fri, 25 Dec 2026 01:31:48 GMT\r\nHost"},
        {"a time zone is understood", V4, 0, ST_SIGNATURE, .from = "20261225T003148Z",
         "Fri, 25 Dec 2026 02:31:48 +0200"},
        {"yesterday's signing key", V4, 0, ST_AUTHORIZATION, .from = "K/20261225", "K/20261224"},
        {"a longer day", V4, 0, ST_AUTHORIZATION, .from = "K/20261225", "K/202612250"},
        {"another kind of scope", V4, 0, ST_AUTHORIZATION, .from = "aws4_request", "aws5_request"},
        {"the signature's last digit", V4, 0, ST_SIGNATURE, .from = "81b6\r", "81b7\r"},
        {"a URL's last second", V4_URL, 3600, .st = ST_OK},
        {"an expired URL", V4_URL, 3601, .st = ST_EXPIRED},
        {"a URL that arrived in time", V4_URL, 3610, ST_OK, .age_s = 10},
        {"a URL that arrived too late", V4_URL, 3611, ST_EXPIRED, .age_s = 10},
        {"a URL that is 15 minutes ahead", V4_URL, -900, .st = ST_OK},
        {"a postdated URL", V4_URL, -901, .st = ST_SKEWED},
        {"a week is not too long", V4_URL, 0, ST_SIGNATURE, .from = "=3600", "=604800"},
        {"a second is not too short", V4_URL, 0, ST_SIGNATURE, .from = "=3600", "=1"},
        {"no time at all", V4_URL, 0, ST_EXPIRED, .from = "=3600", "=0"},
        {"a unit", V4_URL, 0, ST_AUTHORIZATION, .from = "=3600", "=1h"},
        {"another algorithm", V4_URL, 0, ST_AUTHORIZATION, .from = "SHA256", "SHA512"},
        {"the last second in version 2", V2_URL, 3600, .st = ST_OK},
        {"expired in version 2", V2_URL, 3601, .st = ST_EXPIRED},
        {"extended in version 2", V2_URL, 0, ST_SIGNATURE, .from = "Expires=17", "Expires=18"},
        {"the last digits in version 2", V2_URL, 0, ST_SIGNATURE, .from = "X6g%3D", "X6A%3D"},
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *text = heads[rows[i].head];
        context.now_ms = (uint64_t)(SIGNED_AT + rows[i].after_s) * 1000;
        context.age_ms = rows[i].age_s * UINT64_C(1000);
        enum status st = check(rows[i].from ? edit(text, rows[i].from, rows[i].to) : text);
        ck_assert_msg(st == rows[i].st, "%s: %s", rows[i].name, status_text(st));
        ck_assert_msg(st || signer.in_url == (rows[i].head != V4), "%s", rows[i].name);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {rights_and_prefixes_outlive_a_reload,
                                  an_invalid_file_leaves_the_old_credentials_in_force,
                                  signatures_of_real_clients_verify_only_unchanged,
                                  only_equivalent_changes_keep_a_signature_valid,
                                  unsigned_and_basic_requests_need_to_be_allowed,
                                  a_cached_signing_key_serves_only_its_secret_and_day,
                                  a_reused_context_forgets_its_key,
                                  any_key_can_be_granted_and_signed_for,
                                  a_body_must_match_its_hash_or_checksum,
                                  unsigned_chunks_must_match_their_length_and_trailer,
                                  signed_chunks_allow_no_change_and_no_cut,
                                  a_signature_is_valid_only_in_its_time_and_scope,
                                  NULL};
    Suite *suite = suite_create("access");
    tcase_add_checked_fixture(suite_case(suite, "access", tests), setup, teardown);
    return suite_run(suite);
}
