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
#include "tests/unit/rows.h"

enum { MESSAGE_MAX = 600 * 1024, PIECE_MAX = 100 * 1024 };

static char message[MESSAGE_MAX], arrived[MESSAGE_MAX + PIECE_MAX + HTTP_TLS_RECORD];

struct link {
    SSL *client, *server;
    BIO *wire; /* What the client has sent. */
    size_t arrived_len;
    unsigned sends; /* The client's writes to the wire since the handshake. */
};

static long count_send(BIO *bio, int operation, const char *, size_t, int, long, int result,
                       size_t *) /* NOLINT(readability-non-const-parameter) */
{
    struct link *link = (void *)BIO_get_callback_arg(bio);
    if (operation == BIO_CB_WRITE)
        link->sends++;
    return result;
}

/* Returns a context with a new self-signed certificate. */
static SSL_CTX *server_context(void)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    ck_assert(X509_set_pubkey(certificate, key));
    ck_assert(X509_gmtime_adj(X509_getm_notBefore(certificate), 0));
    ck_assert(X509_gmtime_adj(X509_getm_notAfter(certificate), 60));
    ck_assert(X509_sign(certificate, key, EVP_sha256()));
    ck_assert(SSL_CTX_use_certificate(context, certificate));
    ck_assert(SSL_CTX_use_PrivateKey(context, key));
    X509_free(certificate);
    EVP_PKEY_free(key);
    return context;
}

/* Connects a client to a server. At most `capacity` bytes fit between the two ends. */
static void link_open(struct link *link, size_t capacity, int version)
{
    SSL_CTX *for_client = SSL_CTX_new(TLS_client_method());
    SSL_CTX *for_server = server_context();
    *link = (struct link){.client = SSL_new(for_client), .server = SSL_new(for_server)};
    SSL_CTX_free(for_client);
    SSL_CTX_free(for_server);
    ck_assert(SSL_set_max_proto_version(link->client, version));

    BIO *client_end;
    ck_assert(BIO_new_bio_pair(&client_end, capacity, &link->wire, 0));
    ck_assert(BIO_up_ref(link->wire));
    SSL_set_bio(link->client, client_end, client_end);
    SSL_set_bio(link->server, link->wire, link->wire);

    /* The two ends take turns until both have finished the handshake. */
    for (int turn = 0;; turn++) {
        bool client_is_done = SSL_connect(link->client) == 1;
        bool server_is_done = SSL_accept(link->server) == 1;
        if (client_is_done && server_is_done)
            break;
        ck_assert_int_lt(turn, 1000);
    }

    BIO_set_callback_arg(client_end, (char *)link);
    BIO_set_callback_ex(client_end, count_send);
}

static void link_close(struct link *link)
{
    SSL_free(link->client);
    SSL_free(link->server);
    BIO_free(link->wire);
}

/* Passes up to `max` bytes to the server, which decrypts them into `arrived`. Returns OpenSSL's
 * error, which is SSL_ERROR_WANT_READ if all is well. */
static int deliver(struct link *link, size_t max)
{
    static char piece[PIECE_MAX];
    int len = BIO_read(link->wire, piece, (int)max);
    int error = SSL_ERROR_WANT_READ;
    if (len > 0)
        link->arrived_len +=
            tls_records_decrypt(link->server, piece, (size_t)len, arrived + link->arrived_len,
                                (size_t)len + HTTP_TLS_RECORD, &error);
    return error;
}

/* Returns a number from 1 to `max`, which is small in a third of the calls. */
static size_t random_size(unsigned *seed, size_t max)
{
    size_t limit = rand_r(seed) % 3 ? max : max / 64 + 1;
    return (size_t)rand_r(seed) % limit + 1;
}

/* Sends a message in random pieces, and checks that all of it arrives without a flush. */
static void assert_message_arrives(struct link *link, size_t len, unsigned *seed)
{
    link->arrived_len = 0;
    for (size_t i = 0; i < len; i++)
        message[i] = (char)(i % 251 + len);

    tls_records_expect(link->client, len);
    for (size_t at = 0; at < len;) {
        int count = (int)random_size(seed, len - at);
        int sent;
        while ((sent = SSL_write(link->client, message + at, count)) <= 0) {
            ck_assert_int_eq(SSL_get_error(link->client, sent), SSL_ERROR_WANT_WRITE);
            ck_assert_int_eq(deliver(link, random_size(seed, PIECE_MAX)), SSL_ERROR_WANT_READ);
        }
        at += (size_t)sent;
    }
    while (BIO_pending(link->wire))
        ck_assert_int_eq(deliver(link, random_size(seed, PIECE_MAX)), SSL_ERROR_WANT_READ);

    ck_assert_uint_eq(link->arrived_len, len);
    ck_assert(!memcmp(arrived, message, len));
}

/* Sends random messages over 12 links with random capacities. A mode of 0 is OpenSSL's default. */
static void send_random_messages(long client_mode, long server_mode, unsigned seed)
{
    static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};
    FOR_EACH (version, versions) {
        for (int round = 0; round < 6; round++) {
            struct link link;
            size_t capacity = 512 + random_size(&seed, MESSAGE_MAX);
            link_open(&link, capacity, *version);
            (void)SSL_set_mode(link.client, client_mode);
            (void)SSL_set_mode(link.server, server_mode);

            for (int i = 0; i < 8; i++)
                assert_message_arrives(&link, random_size(&seed, MESSAGE_MAX), &seed);
            link_close(&link);
        }
    }
}

static const struct {
    long client_mode, server_mode;
} modes[] = {
    {.client_mode = 0, .server_mode = 0},
    {.client_mode = SSL_MODE_ENABLE_PARTIAL_WRITE, .server_mode = 0},
    {.client_mode = 0, .server_mode = SSL_MODE_RELEASE_BUFFERS},
    {.client_mode = SSL_MODE_ENABLE_PARTIAL_WRITE, .server_mode = SSL_MODE_RELEASE_BUFFERS},
};

LOOP_TEST(every_byte_arrives_in_each_mode, ROW_COUNT(modes))
{
    unsigned seed = 1 + (unsigned)_i;
    send_random_messages(modes[_i].client_mode, modes[_i].server_mode, seed);
}

TEST(eight_records_share_a_send)
{
    enum { RECORDS = 16, RECORDS_PER_SEND = 8, BYTES = RECORDS * HTTP_TLS_RECORD };
    struct link link;
    link_open(&link, MESSAGE_MAX, TLS1_3_VERSION);

    tls_records_expect(link.client, BYTES);
    ck_assert_int_gt(SSL_write(link.client, message, BYTES), 0);

    ck_assert_uint_eq(link.sends, RECORDS / RECORDS_PER_SEND);
    link_close(&link);
}

TEST(data_that_arrives_together_with_the_shutdown_is_not_lost)
{
    struct link link;
    link_open(&link, MESSAGE_MAX, TLS1_3_VERSION);
    ck_assert_int_eq(SSL_write(link.client, "last", 4), 4);
    ck_assert_int_eq(SSL_shutdown(link.client), 0);

    int error = deliver(&link, PIECE_MAX);

    ck_assert_int_eq(error, SSL_ERROR_ZERO_RETURN); /* This is a clean shutdown. */
    ck_assert_uint_eq(link.arrived_len, strlen("last"));
    link_close(&link);
}

TEST(a_changed_record_is_an_error)
{
    struct link link;
    link_open(&link, MESSAGE_MAX, TLS1_3_VERSION);
    ck_assert_int_eq(SSL_write(link.client, "data", 4), 4);
    char record[100];
    int len = BIO_read(link.wire, record, sizeof record);
    record[len - 1] ^= 1;

    int error;
    size_t decrypted =
        tls_records_decrypt(link.server, record, (size_t)len, arrived, sizeof arrived, &error);

    ck_assert_uint_eq(decrypted, 0);
    ck_assert_int_eq(error, SSL_ERROR_SSL);
    link_close(&link);
}

int main(void)
{
    return run_tests();
}
