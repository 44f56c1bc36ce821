/*
 * Batched TLS records arrive intact and need no flush, however the network cuts and delays them.
 *
 * The client and the server are joined by a pair of memory BIOs. tls_records_expect() announces how
 * much the client will write, so that its records can be sent in batches.
 */
#include "common/http/tls_records.h"

#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

#include "common/http/http_tls.h"
#include "tests/unit/suite.h"

enum { MESSAGE_MAX = 600 * 1024, PIECE_MAX = 100 * 1024 };

static char message[MESSAGE_MAX], arrived[MESSAGE_MAX + PIECE_MAX + HTTP_TLS_RECORD];

struct link {
    SSL *client, *server;
    BIO *wire; /* What the client has sent. */
    size_t arrived_len;
    unsigned sends;
};

static long count_send(BIO *bio, int operation, const char *data UNUSED, size_t len UNUSED,
                       int command UNUSED, long number UNUSED, int result,
                       size_t *done UNUSED) /* NOLINT(readability-non-const-parameter) */
{
    struct link *link = (void *)BIO_get_callback_arg(bio);
    link->sends += operation == BIO_CB_WRITE;
    return result;
}

static SSL_CTX *server_context(void)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    ck_assert(
        X509_set_pubkey(certificate, key) && X509_gmtime_adj(X509_getm_notBefore(certificate), 0) &&
        X509_gmtime_adj(X509_getm_notAfter(certificate), 60) &&
        X509_sign(certificate, key, EVP_sha256()) &&
        SSL_CTX_use_certificate(context, certificate) && SSL_CTX_use_PrivateKey(context, key));
    X509_free(certificate);
    EVP_PKEY_free(key);
    return context;
}

/* At most `capacity` bytes fit between the two ends. */
static void link_open(struct link *link, size_t capacity, int version)
{
    SSL_CTX *contexts[] = {SSL_CTX_new(TLS_client_method()), server_context()};
    BIO *out;
    *link = (struct link){.client = SSL_new(contexts[0]), .server = SSL_new(contexts[1])};
    SSL_CTX_free(contexts[0]);
    SSL_CTX_free(contexts[1]);
    ck_assert(BIO_new_bio_pair(&out, capacity, &link->wire, 0) && BIO_up_ref(link->wire) &&
              SSL_set_max_proto_version(link->client, version));
    SSL_set_bio(link->client, out, out);
    SSL_set_bio(link->server, link->wire, link->wire);
    for (int i = 0; SSL_connect(link->client) + SSL_accept(link->server) != 2; i++)
        ck_assert_int_lt(i, 1000);
    BIO_set_callback_arg(out, (char *)link);
    BIO_set_callback_ex(out, count_send);
}

static void link_close(struct link *link)
{
    SSL_free(link->client);
    SSL_free(link->server);
    BIO_free(link->wire);
}

/* Passes up to `max` bytes to the server, and returns the error. */
static int deliver(struct link *link, size_t max)
{
    static char piece[PIECE_MAX];
    int len = BIO_read(link->wire, piece, (int)max), error = SSL_ERROR_WANT_READ;
    if (len > 0)
        link->arrived_len +=
            tls_records_decrypt(link->server, piece, (size_t)len, arrived + link->arrived_len,
                                (size_t)len + HTTP_TLS_RECORD, &error);
    return error;
}

/* Returns a number from 1 to `max`, which is small in a third of the calls. */
static size_t draw(unsigned *seed, size_t max)
{
    size_t limit = rand_r(seed) % 3 ? max : max / 64 + 1;
    return (size_t)rand_r(seed) % limit + 1;
}

/* Sends a message in random pieces, and checks that all of it arrives without a flush. */
static void send_message(struct link *link, size_t len, unsigned *seed)
{
    link->arrived_len = 0;
    for (size_t i = 0; i < len; i++)
        message[i] = (char)(i % 251 + len);
    tls_records_expect(link->client, len);
    for (size_t at = 0; at < len;) {
        int sent, count = (int)draw(seed, len - at);
        while ((sent = SSL_write(link->client, message + at, count)) <= 0) {
            ck_assert_int_eq(SSL_get_error(link->client, sent), SSL_ERROR_WANT_WRITE);
            ck_assert_int_eq(deliver(link, draw(seed, PIECE_MAX)), SSL_ERROR_WANT_READ);
        }
        at += (size_t)sent;
    }
    while (BIO_pending(link->wire))
        ck_assert_int_eq(deliver(link, draw(seed, PIECE_MAX)), SSL_ERROR_WANT_READ);
    ck_assert_uint_eq(link->arrived_len, len);
    ck_assert(!memcmp(arrived, message, len));
}

START_TEST(every_byte_arrives)
{
    for (unsigned round = 1; round <= 24; round++) {
        struct link link;
        unsigned seed = round;
        link_open(&link, 512 + draw(&seed, MESSAGE_MAX),
                  round % 2 ? TLS1_3_VERSION : TLS1_2_VERSION);
        if (round % 3 == 0)
            (void)SSL_set_mode(link.client, SSL_MODE_ENABLE_PARTIAL_WRITE);
        if (round % 4 == 0)
            (void)SSL_set_mode(link.server, SSL_MODE_RELEASE_BUFFERS);

        for (int i = 0; i < 8; i++)
            send_message(&link, draw(&seed, MESSAGE_MAX), &seed);
        link_close(&link);
    }
}
END_TEST

START_TEST(records_share_a_send)
{
    struct link link;
    link_open(&link, MESSAGE_MAX, TLS1_3_VERSION);
    tls_records_expect(link.client, (size_t)16 * HTTP_TLS_RECORD);
    ck_assert_int_gt(SSL_write(link.client, message, 16 * HTTP_TLS_RECORD), 0);
    ck_assert_uint_eq(link.sends, 2); /* A batch holds eight records. */
    link_close(&link);
}
END_TEST

START_TEST(the_end_follows_the_data)
{
    struct link link;
    link_open(&link, MESSAGE_MAX, TLS1_3_VERSION);
    ck_assert_int_eq(SSL_write(link.client, "last", 4), 4);
    ck_assert_int_eq(SSL_shutdown(link.client), 0);
    ck_assert_int_eq(deliver(&link, PIECE_MAX), SSL_ERROR_ZERO_RETURN);
    ck_assert_uint_eq(link.arrived_len, 4);
    link_close(&link);
}
END_TEST

START_TEST(a_changed_record_is_an_error)
{
    struct link link;
    char record[100];
    int error;
    link_open(&link, MESSAGE_MAX, TLS1_3_VERSION);
    ck_assert_int_eq(SSL_write(link.client, "data", 4), 4);
    int len = BIO_read(link.wire, record, sizeof record);
    record[len - 1] ^= 1;
    ck_assert_uint_eq(
        tls_records_decrypt(link.server, record, (size_t)len, arrived, sizeof arrived, &error), 0);
    ck_assert_int_eq(error, SSL_ERROR_SSL);
    link_close(&link);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("common_tls_records");
    suite_case(suite, "records",
               (const TTest *const[]){every_byte_arrives, records_share_a_send,
                                      the_end_follows_the_data, a_changed_record_is_an_error,
                                      NULL});
    return suite_run(suite);
}
