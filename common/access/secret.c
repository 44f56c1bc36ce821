/*
 * Signs and checks requests with the cluster secret. A request signature and a ticket both contain
 * a proof of the form UNTIL.HMAC. UNTIL is the expiry time, and the HMAC covers a text that
 * describes the request.
 */
#include "common/access/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/hashes/crypto.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_signing.h"
#include "common/http/http_head.h"
#include "common/protocol/headers.h"

#define TICKET "larder-ticket="

enum { LIFETIME_S = 15 * 60, SECRET_MIN = 16, PROOF_SIZE = 20 + 1 + SHA256_HEX + 1 };

static bool is_set, has_previous, follows_leak;
static struct cluster_secret own, previous;
static_assert(sizeof own.key == SHA256_SIZE, "a secret's key is a SHA-256 digest");

static const char *const ticket_kinds[] = {[TICKET_FOR_VOLUME] = "volume",
                                           [TICKET_FOR_MASTER] = "master"};

/* --- What is signed --- */

/* The parts of a request that a proof covers. */
struct subject {
    const char *kind, *method, *path, *query;
    size_t path_len, query_len;
    /* The request whose headers are covered, or NULL for a ticket. */
    const struct http_head *headers;
    uint64_t until; /* The expiry time, in seconds since 1970. */
};

/* Describes a request for a signature that is made now, and so expires in LIFETIME_S. */
static struct subject subject_of(const struct http_head *head)
{
    return (struct subject){.kind = "request",
                            .method = head->method == HTTP_HEAD ? "GET" : head->method_name,
                            .path = head->path,
                            .path_len = head->path_len,
                            .query = head->query,
                            .query_len = head->query_len,
                            .headers = head,
                            .until = loop_wall_ms() / 1000 + LIFETIME_S};
}

/* Returns whether a request's signature covers the header with this name. */
static bool is_covered(const char *name)
{
    if (strncasecmp(name, HEADER_PREFIX, 7) == 0)
        return strcasecmp(name, HEADER_SIGNATURE) != 0;
    return !strcasecmp(name, "Host") || !strcasecmp(name, "Content-MD5") ||
           !strcasecmp(name, "Content-Type") || stored_headers_accepts(name);
}

/* Computes the proof, and returns false for an invalid path or if OpenSSL fails. The path is
 * signed in decoded form, because clients re-encode a Location in different ways. A decoded path
 * may contain newlines, so it comes last in the text, where it cannot be mistaken for other
 * lines. */
static bool prove(const struct cluster_secret *secret, const struct subject *s,
                  char proof[PROOF_SIZE])
{
    char path[HTTP_URI_MAX], hex[SHA256_HEX + 1];
    unsigned char mac[SHA256_SIZE];
    long path_len = key_decode(path, sizeof path, s->path, s->path_len);
    if (path_len < 0)
        return false;

    SCOPED_BUF text = {};
    buf_addf(&text, "%s\n%" PRIu64 "\n%s\n%.*s\n", s->kind, s->until, s->method, (int)s->query_len,
             s->query);
    for (size_t i = 0; s->headers && i < s->headers->header_count; i++) {
        const struct http_header *header = &s->headers->headers[i];
        if (is_covered(header->name))
            buf_addf(&text, "%s:%s\n", header->name, header->value);
    }
    buf_addc(&text, '\n');
    buf_add(&text, path, (size_t)path_len);

    if (!crypto_hmac(CRYPTO_SHA256, secret->key, sizeof secret->key, text.data, text.len, mac))
        return false;
    crypto_hex(mac, hex);
    (void)snprintf(proof, PROOF_SIZE, "%" PRIu64 ".%s", s->until, hex);
    return true;
}

/* Returns whether the last parameter of the query is a ticket. If so, copies its proof, and reduces
 * *len to exclude the ticket. */
static bool split_ticket(const char *query, size_t *len, char proof[PROOF_SIZE])
{
    const char *separator = memrchr(query, '&', *len);
    const char *last = separator ? separator + 1 : query;
    size_t last_len = (size_t)(query + *len - last), name = strlen(TICKET);
    if (last_len < name || memcmp(last, TICKET, name) != 0)
        return false;

    (void)snprintf(proof, PROOF_SIZE, "%.*s", (int)(last_len - name), last + name);
    *len = separator ? (size_t)(separator - query) : 0;
    return true;
}

/* Derives a key as the HMAC of "derive PURPOSE". No text that prove() signs begins with "derive",
 * so a proof can never reveal such a key. */
bool secret_derive_from(const struct cluster_secret *secret, const char *purpose,
                        unsigned char derived[SECRET_DERIVED_SIZE])
{
    char text[128];
    size_t len = (size_t)snprintf(text, sizeof text, "derive %s", purpose);
    return secret && len < sizeof text &&
           crypto_hmac(CRYPTO_SHA256, secret->key, sizeof secret->key, text, len, derived);
}

bool secret_derive(const char *purpose, unsigned char derived[SECRET_DERIVED_SIZE])
{
    return secret_derive_from(secret_of_process(), purpose, derived);
}

bool secret_derive_previous(const char *purpose, unsigned char derived[SECRET_DERIVED_SIZE])
{
    return has_previous && secret_derive_from(&previous, purpose, derived);
}

/* --- Signing --- */

bool secret_sign(const struct cluster_secret *secret, struct buf *lines,
                 const struct http_head *head)
{
    char proof[PROOF_SIZE];
    const struct subject subject = subject_of(head);
    if (!prove(secret, &subject, proof))
        return false;

    buf_addf(lines, HEADER_SIGNATURE ": %s\r\n", proof);
    return true;
}

static bool sign_request(struct buf *lines, const struct http_head *head)
{
    return secret_sign(&own, lines, head);
}

bool secret_add_ticket(struct buf *url, enum ticket_for target, const struct http_head *request)
{
    if (!is_set)
        return true;

    char proof[PROOF_SIZE];
    struct subject s = subject_of(request);

    /* If the request came with a ticket, the new ticket must expire no later than that one.
     * Otherwise a client could renew its ticket forever, by being redirected back and forth between
     * a volume server and a master. */
    if (split_ticket(s.query, &s.query_len, proof) && strtoull(proof, NULL, 10) < s.until)
        s.until = strtoull(proof, NULL, 10);

    /* Describe the request that `url` stands for, without any ticket that `url` has already. */
    s.kind = ticket_kinds[target];
    s.headers = NULL;
    s.path = strchrnul(url->data + strlen("https://"), '/');
    s.path_len = strcspn(s.path, "?");
    s.query = s.path + s.path_len + (s.path[s.path_len] == '?');
    s.query_len = strlen(s.query);
    (void)split_ticket(s.query, &s.query_len, proof);

    if (!prove(&own, &s, proof))
        return false;

    const char *end = s.query_len ? s.query + s.query_len : s.path + s.path_len;
    buf_truncate(url, (size_t)(end - url->data));
    buf_addf(url, "%c" TICKET "%s", s.query_len ? '&' : '?', proof);
    return true;
}

/* The holder is stored as a second parameter with the ticket's name, "larder-ticket=for.NAME",
 * because older masters refuse a write with an unknown parameter. An empty ticket follows it, which
 * secret_add_ticket() replaces. */
#define HOLDER TICKET "for."

void secret_add_holder(struct buf *url, const char *access_key)
{
    if (!is_set)
        return;
    url_put_flag(url, HOLDER);
    key_encode(url, access_key, strlen(access_key));
    url_put_flag(url, TICKET);
}

/* --- Checking --- */

bool secret_ticket_holder(const struct http_head *head, char *access_key, size_t size)
{
    char proof[PROOF_SIZE];
    size_t len = head->query_len;
    if (http_head_header(head, HEADER_SIGNATURE) || !split_ticket(head->query, &len, proof))
        return false;

    const char *separator = memrchr(head->query, '&', len), *end = head->query + len;
    const char *last = separator ? separator + 1 : head->query;
    if ((size_t)(end - last) < strlen(HOLDER) || memcmp(last, HOLDER, strlen(HOLDER)) != 0)
        return false;

    const char *name = last + strlen(HOLDER);
    long n = key_decode(access_key, size - 1, name, (size_t)(end - name));
    access_key[n < 0 ? 0 : n] = '\0';
    return true;
}

bool secret_is_claimed(const struct http_head *head)
{
    char proof[PROOF_SIZE];
    size_t len = head->query_len;
    return http_head_header(head, HEADER_SIGNATURE) || split_ticket(head->query, &len, proof);
}

static const char ticket_has_expired[] =
    "the ticket in the URL has expired, or the servers' clocks differ; ask the master again";

const char *secret_refusal(const struct http_head *head, enum ticket_for server)
{
    char given[PROOF_SIZE] = "", expected[PROOF_SIZE] = "";
    const char *signature = http_head_header(head, HEADER_SIGNATURE);
    struct subject s = subject_of(head);

    /* A proof is also accepted if the sender's clock is up to LIFETIME_S ahead. */
    uint64_t now = s.until - LIFETIME_S, latest = s.until + LIFETIME_S;

    if (signature) {
        (void)snprintf(given, sizeof given, "%s", signature);
    } else if (split_ticket(s.query, &s.query_len, given)) {
        s.kind = ticket_kinds[server];
        s.headers = NULL;
    } else {
        return "this server accepts only signed requests; give the masters and the larder command "
               "the same --secret FILE, and read through a master";
    }

    s.until = strtoull(given, NULL, 10);
    if (!prove(&own, &s, expected) || !crypto_equal(given, expected, PROOF_SIZE))
        return signature ? "this server has a different cluster secret, so it may belong to "
                           "another store, or a proxy modified the "
                           "request; give all programs of one store the same --secret FILE"
                         : "the ticket in the URL is not for this request; ask the master again";

    if (s.until < now || s.until > latest)
        return signature ? "the clocks of this server and the sender differ by more than 15 "
                           "minutes; synchronize them"
                         : ticket_has_expired;
    return NULL;
}

bool secret_ticket_has_expired(const struct http_head *head, enum ticket_for server)
{
    return secret_refusal(head, server) == ticket_has_expired;
}

bool secret_has_signed(const struct http_head *head)
{
    return is_set && http_head_header(head, HEADER_SIGNATURE) &&
           !secret_refusal(head, TICKET_FOR_MASTER);
}

/* --- The address of a console's browser --- */

static bool prove_browser(struct subject s, const char *address, char proof[PROOF_SIZE])
{
    char kind[128];
    s.kind = kind;
    s.headers = NULL;
    return (size_t)snprintf(kind, sizeof kind, "browser %s", address) < sizeof kind &&
           prove(&own, &s, proof);
}

bool secret_add_browser(struct buf *lines, const struct http_head *head, const char *address)
{
    buf_addf(lines, HEADER_BROWSER ": %s\r\n", address);
    if (!is_set)
        return true;

    char proof[PROOF_SIZE];
    if (!prove_browser(subject_of(head), address, proof))
        return false;
    buf_addf(lines, HEADER_BROWSER_PROOF ": %s\r\n", proof);
    return true;
}

const char *secret_proven_browser(const struct http_head *head)
{
    const char *address = is_set ? http_head_header(head, HEADER_BROWSER) : NULL;
    const char *proof = address ? http_head_header(head, HEADER_BROWSER_PROOF) : NULL;
    if (!proof)
        return NULL;

    char given[PROOF_SIZE] = "", expected[PROOF_SIZE] = "";
    struct subject s = subject_of(head);
    uint64_t now = s.until - LIFETIME_S, latest = s.until + LIFETIME_S;
    (void)snprintf(given, sizeof given, "%s", proof);
    s.until = strtoull(given, NULL, 10);

    bool valid = s.until >= now && s.until <= latest && prove_browser(s, address, expected) &&
                 crypto_equal(given, expected, PROOF_SIZE);
    return valid ? address : NULL;
}

/* --- The file --- */

/* Removes all white space in place, and returns the new length. The result is not
 * NUL-terminated. */
static size_t drop_white_space(char *text)
{
    size_t len = 0;
    for (const char *at = text; *at;)
        if (text_space(at))
            at += text_space(at);
        else
            text[len++] = *at++;
    return len;
}

bool secret_normalize(struct buf *out, const struct buf *raw)
{
    if (!text_decode(out, buf_text(raw), raw->len))
        return false;

    bool is_text = out->len && strlen(out->data) == out->len;
    buf_truncate(out, is_text ? drop_white_space(out->data) : 0);
    if (!is_text)
        buf_add(out, buf_text(raw), raw->len);
    return true;
}

/* Derives the HMAC key from the contents of the file. Returns an error message, or NULL. */
static const char *derive_key(const struct buf *raw, unsigned char derived[SHA256_SIZE])
{
    SCOPED_BUF text = {};
    if (!secret_normalize(&text, raw))
        return "it looks like UTF-16, which the C library cannot convert";
    if (text.len < SECRET_MIN)
        return "it has fewer than 16 characters";

    if (!crypto_digest(CRYPTO_SHA256, text.data, text.len, derived))
        return "OpenSSL cannot compute SHA-256";
    if (derived == own.key)
        follows_leak = strncasecmp(text.data, NEW_CA_PREFIX, strlen(NEW_CA_PREFIX)) == 0;
    return NULL;
}

/* Reads the file and derives the key. On failure, fills `why` and returns false. The message
 * deliberately suggests no command for creating the file, because that command could overwrite the
 * only copy of the secret. */
static bool read_key(const char *option, const char *path, unsigned char derived[SHA256_SIZE],
                     char why[SECRET_WHY])
{
    SCOPED_BUF raw = {};
    enum status st = durable_read(AT_FDCWD, path, &raw);
    const char *error = "it is larger than 1 MiB";
    if (st == ST_OK)
        error = derive_key(&raw, derived);
    else if (st != ST_CORRUPT)
        error = file_advice_unreadable(path, errno);

    if (!error)
        return true;

    bool needs_advice = (!st || st == ST_NOT_FOUND) && derived != previous.key;
    (void)snprintf(why, SECRET_WHY, "%s: cannot use the file %s: %s%s", option,
                   file_advice_secret_name(path), error,
                   needs_advice
                       ? ". If the store already has a secret, copy it from one of its servers; "
                         "for a new store, see larder-secrets(7)"
                       : "");
    return false;
}

bool secret_read(struct cluster_secret *secret, const char *path, char why[SECRET_WHY])
{
    return read_key("--secret", path, secret->key, why);
}

bool secret_from_content(struct cluster_secret *secret, const struct buf *content)
{
    return content->len && !derive_key(content, secret->key);
}

bool secret_setup(const char *path, char why[SECRET_WHY])
{
    static struct http_signer signer = {.sign = sign_request};
    if (!path)
        return true;
    is_set = secret_read(&own, path, why);
    if (is_set)
        http_signing_add(&signer);
    return is_set;
}

const struct cluster_secret *secret_of_process(void)
{
    return is_set ? &own : NULL;
}

bool secret_follows_leak(void)
{
    return follows_leak;
}

bool secret_setup_previous(const char *path, char why[SECRET_WHY])
{
    if (!path) {
        has_previous = false;
        return true;
    }

    has_previous = read_key("--previous-secret", path, previous.key, why);
    return has_previous;
}

/* Checks only regular files, because a secret that came through a pipe cannot be read again. */
void secret_check_file(const char *path, struct buf *failures)
{
    char why[SECRET_WHY];
    unsigned char current[SHA256_SIZE];
    struct stat info;
    if (!path || (stat(path, &info) == 0 && !S_ISREG(info.st_mode)))
        return;

    if (read_key("--secret", path, current, why)) {
        if (memcmp(current, own.key, sizeof own.key) == 0)
            return;
        (void)snprintf(why, sizeof why,
                       "--secret: the file %s has changed, but a reload cannot change the secret. "
                       "Restart all servers to change it, or restore the file",
                       path);
    }

    log_event(LOG_ERROR, "secret",
              "event=secret-refused error=\"%s\" doing=\"the old secret stays in use\"", why);
    buf_addf(failures, "\n  %s. The old secret stays in use.", why);
}

bool secret_is_set(void)
{
    return is_set;
}
