/*
 * What the cluster secret signs and encrypts, and for how long its signatures are valid.
 *
 * Servers sign their requests to each other. A ticket is a query parameter in a redirect, which
 * lets anyone make that one request. Its holder is the access key for which it was issued.
 *
 * In the tables, a row replaces the text `from` with `to` after the signing, and the check runs
 * `after_s` seconds later. `cause` is a part of the refusal, or NULL if the request is accepted.
 * The fake clock starts at 1800000000, so signatures and tickets expire at 1800000900.
 */
#include "common/access/secret_cipher.h"
#include "common/base/loop.h"
#include "common/http/client/http_signing.h"
#include "common/protocol/headers.h"
#include "tests/unit/common/access/token_fixture.h"
#include "tests/unit/fake.h"

/* Parts of the refusals of a signature and of a ticket that do not match their request. */
#define FORGED  "different cluster secret"
#define MISUSED "not for this request"

enum { LIFETIME_S = 15 * 60 };

static int64_t elapsed_s; /* The tests set this to move the fake clock. */

FAKE(uint64_t, loop_wall_ms, void)
{
    return (uint64_t)(1800000000 + elapsed_s) * 1000;
}

TEST(a_signature_is_for_one_request_and_15_minutes)
{
    static const struct {
        const char *name, *from, *to, *cause;
        int after_s;
    } rows[] = {
        {"the last second", .after_s = LIFETIME_S},
        {"too late", .after_s = LIFETIME_S + 1, .cause = "clocks"},
        {"a clock that is behind", .after_s = -LIFETIME_S},
        {"a clock that is too far behind", .after_s = -LIFETIME_S - 1, .cause = "clocks"},
        {"HEAD for GET", .from = "GET", .to = "HEAD"},
        {"another encoding of the path", .from = "/path", .to = "/%70ath"},
        {"a header from a proxy", .from = "Host", .to = "Via: proxy\r\nHost"},
        {"another method", .from = "GET", .to = "DELETE", .cause = FORGED},
        {"another path", .from = "/path", .to = "/patch", .cause = FORGED},
        {"another query", .from = "a=1", .to = "a=2", .cause = FORGED},
        {"another host", .from = "Host: h", .to = "Host: i", .cause = FORGED},
        {"a later expiry", .from = "1800000900", .to = "1800000901", .cause = FORGED},
        {"a longer proof", .from = "\r\n\r\n", .to = "0\r\n\r\n", .cause = FORGED},
        {"an internal header", .from = "Host", .to = "larder-other: 1\r\nHost", .cause = FORGED},
        {"an MD5", .from = "Host", .to = "content-md5: 1\r\nHost", .cause = FORGED},
        {"a type", .from = "Host", .to = "content-type: a/b\r\nHost", .cause = FORGED},
        {"metadata", .from = "Host", .to = "x-amz-meta-a: 1\r\nHost", .cause = FORGED},
        {"no signature", .from = HEADER_SIGNATURE, .to = "Other", .cause = "only signed"},
    };

    use_secret(CLUSTER_SECRET);
    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        struct http_head head;
        elapsed_s = 0;
        buf_adds(&text, "GET /path?a=1 HTTP/1.1\r\nHost: h\r\n\r\n");
        ck_assert(http_signing_apply(&text));

        replace(&text, row->from, row->to);
        elapsed_s = row->after_s;
        ck_assert_int_eq(http_head_parse(&head, text.data, text.len), ST_OK);
        assert_cause(row->name, secret_refusal(&head, TICKET_FOR_VOLUME), row->cause);
        bool should_be_accepted = row->cause == NULL;
        ck_row(secret_has_signed(&head) == should_be_accepted);
    }
}

/* Adds a ticket to `target`, as a server does when it redirects a GET to the same path and query.
 * If `holder` is not NULL, the ticket is issued for that access key. */
static void redirect(struct buf *target, enum ticket_for server, const char *holder)
{
    const struct http_head *request = head_of("GET", target->data, "");
    replace(target, "/", "http://h/");
    if (holder)
        secret_add_holder(target, holder);
    ck_assert(secret_add_ticket(target, server, request));
    replace(target, "http://h", "");
}

TEST(a_ticket_is_for_one_request_and_15_minutes)
{
    static const struct {
        const char *name, *method, *from, *to, *cause;
        enum ticket_for server;
        int after_s;
    } rows[] = {
        {"the last second", .after_s = LIFETIME_S},
        {"too late", .after_s = LIFETIME_S + 1, .cause = "expired"},
        {"HEAD for GET", .method = "HEAD"},
        {"another method", .method = "PUT", .cause = MISUSED},
        {"another kind of server", .server = TICKET_FOR_MASTER, .cause = MISUSED},
        {"another path", .from = "/path", .to = "/patch", .cause = MISUSED},
        {"another query", .from = "a=1", .to = "a=2", .cause = MISUSED},
        {"a later expiry", .from = "1800000900", .to = "1800000901", .cause = MISUSED},
    };

    use_secret(CLUSTER_SECRET);
    FOR_EACH (row, rows) {
        SCOPED_BUF target = {};
        elapsed_s = 0;
        buf_adds(&target, "/path?a=1");
        redirect(&target, TICKET_FOR_VOLUME, NULL);

        /* This value follows from larder-protocol(7). */
        ck_assert_str_eq(target.data,
                         "/path?a=1&larder-ticket=1800000900."
                         "b2501b978409d0a85322044715c0e692aa872e137c3a37816b2ab7a60d686c0e");

        replace(&target, row->from, row->to);
        elapsed_s = row->after_s;
        const struct http_head *head = head_of(or_else(row->method, "GET"), target.data, "");
        assert_cause(row->name, secret_refusal(head, row->server), row->cause);
    }
}

TEST(a_second_redirect_keeps_the_expiry_and_the_holder)
{
    static const struct {
        const char *name, *target, *holder;
    } rows[] = {{"no holder", "/path", NULL},
                {"no holder, but a query", "/path?a-parameter-with-a-long-name=1", NULL},
                {"an unsigned request", "/path", ""},
                {"an access key", "/path?a=1", "ann&bob"}};

    use_secret(CLUSTER_SECRET);
    FOR_EACH (row, rows) {
        SCOPED_BUF target = {};
        char holder[32];
        elapsed_s = 0;
        buf_adds(&target, row->target);
        ck_assert(!secret_is_claimed(head_of("GET", target.data, "")));
        redirect(&target, TICKET_FOR_VOLUME, row->holder);

        /* A redirect in the last second yields a valid ticket for the same holder. */
        elapsed_s = LIFETIME_S;
        redirect(&target, TICKET_FOR_MASTER, NULL);
        const struct http_head *head = head_of("GET", target.data, "");
        assert_cause(row->name, secret_refusal(head, TICKET_FOR_MASTER), NULL);
        ck_row(secret_is_claimed(head));
        ck_row(!secret_has_signed(head));
        bool has_holder = secret_ticket_holder(head, holder, sizeof holder);
        assert_text(row->name, has_holder ? holder : NULL, row->holder);

        /* It expires when the first ticket would have. */
        elapsed_s++;
        assert_cause(row->name, secret_refusal(head, TICKET_FOR_MASTER), "expired");

        /* If a request is signed, nobody has checked its ticket. */
        head = head_of("GET", target.data, HEADER_SIGNATURE ": 1\r\n");
        ck_assert(!secret_ticket_holder(head, holder, sizeof holder));
    }
}

TEST(a_ticket_from_the_future_extends_nothing)
{
    SCOPED_BUF target = {};
    use_secret(CLUSTER_SECRET);
    buf_adds(&target, "/path?larder-ticket=1900000000.0");
    redirect(&target, TICKET_FOR_MASTER, NULL);
    ck_assert_ptr_nonnull(strstr(target.data, "/path?larder-ticket=1800000900."));
}

/* A server can name a browser's address in a header, with a proof. Unlike a signature, that proof
 * authorizes nothing. `proven` is NULL if the proof is refused. */
TEST(a_browsers_address_is_proven_for_one_request_and_15_minutes)
{
    static const struct {
        const char *name, *from, *to, *target, *proven;
        int after_s;
    } rows[] = {
        {"the last second", .after_s = LIFETIME_S, .proven = "192.0.2.1"},
        {"too late", .after_s = LIFETIME_S + 1},
        {"a clock that is behind", .after_s = -LIFETIME_S, .proven = "192.0.2.1"},
        {"a clock that is too far behind", .after_s = -LIFETIME_S - 1},
        {"another address", .from = "192.0.2.1", .to = "192.0.2.2"},
        {"another request", .target = "/other"},
        {"the proof as a signature", .from = HEADER_BROWSER_PROOF, .to = HEADER_SIGNATURE},
    };

    use_secret(CLUSTER_SECRET);
    FOR_EACH (row, rows) {
        SCOPED_BUF lines = {};
        elapsed_s = 0;
        ck_assert(secret_add_browser(&lines, head_of("GET", "/path", ""), "192.0.2.1"));
        replace(&lines, row->from, row->to);
        elapsed_s = row->after_s;
        const struct http_head *head = head_of("GET", or_else(row->target, "/path"), lines.data);
        assert_text(row->name, secret_proven_browser(head), row->proven);
        ck_assert(!secret_has_signed(head));
    }
}

TEST(a_path_with_an_invalid_escape_cannot_be_signed)
{
    SCOPED_BUF lines = {}, url = {};
    struct http_head head = {.method_name = "GET", .path = "/%zz", .path_len = 4, .query = ""};
    buf_adds(&url, "http://h/%zz");
    use_secret(CLUSTER_SECRET);

    ck_assert(!secret_sign(secret_of_process(), &lines, &head));
    ck_assert(!secret_add_browser(&lines, &head, "192.0.2.1"));
    ck_assert(!secret_add_ticket(&url, TICKET_FOR_VOLUME, &head));
}

TEST(without_a_secret_no_signature_is_valid)
{
    /* The proof was made with a key of zeros. */
    const struct http_head *head = head_of(
        "GET", "/",
        HEADER_SIGNATURE ": 1800000900."
                         "308121cc49370036e3270cf758d6a0cfc4192a194dbf5abaf71110c18b96a9b4\r\n");

    ck_assert(!secret_has_signed(head));
}

TEST(a_short_secret_is_refused_and_derives_no_keys)
{
    /* White space does not count, so this secret has only 15 characters. */
    char why[SECRET_WHY];
    ck_assert(!secret_setup(file_with("01234567 89abcde\n"), why));

    ck_assert_ptr_nonnull(strstr(why, "fewer than 16"));
    ck_assert(!secret_is_set());
    unsigned char key[SECRET_DERIVED_SIZE];
    ck_assert(!secret_derive("a", key));
    ck_assert(!secret_derive_previous("a", key));
}

#define BYTES(text) text, sizeof(text) - 1
#define REPLACEMENT "\xef\xbf\xbd" /* U+FFFD */

/* The key is the hash of this text, so every release must derive the same text. A random binary
 * secret may begin like UTF-16, and then often has unpaired surrogates. */
TEST(a_secret_that_begins_like_utf16_keeps_its_key)
{
    static const struct {
        const char *name, *file;
        size_t len;
        const char *hashed;
    } rows[] = {
        {"little-endian, with a mark", BYTES("\xff\xfex\0 \0\xe9\0\r\0\n\0"), "x\xc3\xa9"},
        {"big-endian, without a mark", BYTES("\0x\x20\xac"), "x\xe2\x82\xac"},
        {"a pair of surrogates", BYTES("\0x\xd8\x3d\xdd\x11"), "x\xf0\x9f\x94\x91"},
        {"a low surrogate alone", BYTES("\0x\xdc\0\0y"), "x" REPLACEMENT "y"},
        {"a high surrogate alone", BYTES("\0x\xd8\0\0y"), "x" REPLACEMENT "y"},
        {"a high surrogate before a pair", BYTES("\0x\xd8\0\xd8\x3d\xdd\x11"),
         "x" REPLACEMENT "\xf0\x9f\x94\x91"},
        {"a low surrogate at the end", BYTES("\0x\xdc\0"), "x" REPLACEMENT},
        {"a high surrogate at the end", BYTES("\0x\xd8\0"), "x"},
        {"half a code unit at the end", BYTES("\0xy"), "x"},
        {"code points that are no characters", BYTES("\0x\xff\xfe\xff\xff"),
         "x\xef\xbf\xbe\xef\xbf\xbf"},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF file = {}, hashed = {};
        buf_add(&file, row->file, row->len);

        ck_row(secret_normalize(&hashed, &file));
        ck_row(strcmp(buf_text(&hashed), row->hashed) == 0);
    }
}

/* The text is encrypted with CLUSTER_SECRET for the purpose "request". Each row says what differs
 * when it is decrypted. */
TEST(only_the_same_secret_and_purpose_decrypt)
{
    static const struct {
        const char *name, *secret, *previous, *purpose;
        bool is_changed;
        enum decrypted result;
    } rows[] = {
        {"the same secret", .result = DECRYPTED},
        /* The secret has a byte order mark, a space and CRLF, which are all ignored. */
        {"a file from another editor", .secret = "\357\273\27701234567 89abcdef\r\n",
         .result = DECRYPTED},
        {"another secret", .secret = ANOTHER_SECRET, .result = DECRYPT_FAILED},
        {"the previous secret", .secret = ANOTHER_SECRET, .previous = CLUSTER_SECRET,
         .result = DECRYPTED_PREVIOUS},
        {"the new secret", .previous = ANOTHER_SECRET, .result = DECRYPTED},
        {"another purpose", .purpose = "response", .result = DECRYPT_FAILED},
        {"a changed text", .is_changed = true, .result = DECRYPT_FAILED},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        SCOPED_BUF encrypted = {};
        SCOPED_BUF encrypted_again = {};
        char why[SECRET_WHY];
        use_secret(CLUSTER_SECRET);
        buf_adds(&text, "text");

        /* Two encryptions of the same text differ. */
        ck_assert(secret_encrypt(&encrypted, "request", &text));
        ck_assert(secret_encrypt(&encrypted_again, "request", &text));
        ck_assert(!buf_equal(&encrypted, &encrypted_again));

        if (row->is_changed) {
            char *some_character = &encrypted.data[17];
            *some_character = *some_character == 'A' ? 'B' : 'A';
        }
        use_secret(or_else(row->secret, CLUSTER_SECRET));
        const char *previous_file = row->previous ? file_with(row->previous) : NULL;
        ck_assert(secret_setup_previous(previous_file, why));

        const char *purpose = or_else(row->purpose, "request");
        enum decrypted result = secret_decrypt(&text, purpose, encrypted.data, encrypted.len);

        ck_row(result == row->result);
        assert_text(row->name, buf_text(&text), result == DECRYPT_FAILED ? "" : "text");
    }
}

int main(void)
{
    return run_tests();
}
