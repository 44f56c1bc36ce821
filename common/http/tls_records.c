/* Sends and decrypts several TLS records per system call. Two BIOs of OpenSSL do the work: a filter
 * that collects outgoing records, and a source that supplies incoming records from the caller's
 * memory. */
#include "common/http/tls_records.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"

enum { RECORD_MAX = SSL3_RT_MAX_PACKET_SIZE, BATCH_SIZE = 8 * RECORD_MAX };

static pthread_once_t once = PTHREAD_ONCE_INIT;
static BIO_METHOD *collector, *supplier;
static int collector_type, supplier_type;

/* --- Sending --- */

struct batch {
    char *records; /* NULL unless records are being collected. */
    size_t len, sent;
    bool is_complete; /* The batch ends with the record that OpenSSL is trying to write. */
    /* OpenSSL will write at least this many more bytes, because records exceed their content. */
    size_t expected;
};

static int pass_on(BIO *bio, const char *data, size_t len)
{
    int sent = BIO_write(BIO_next(bio), data, (int)len);
    BIO_copy_next_retry(bio);
    return sent;
}

/* Adds a record to the batch, and sends the batch if it is full or if no more bytes are expected.
 * If the socket is full, OpenSSL repeats the call with the same record, which is added once. */
static int collector_write(BIO *bio, const char *record, int length)
{
    struct batch *batch = BIO_get_data(bio);
    size_t len = (size_t)length;
    BIO_clear_retry_flags(bio);

    /* Start a batch only if more records will follow this one. */
    if (!batch->records && batch->expected > len)
        batch->records = malloc(BATCH_SIZE);
    if (!batch->records) {
        batch->expected = 0;
        return pass_on(bio, record, len);
    }

    if (!batch->is_complete) {
        /* A write that does not fit fails the connection. OpenSSL writes one record at a time. */
        if (len > BATCH_SIZE - batch->len)
            return -1;
        memcpy(batch->records + batch->len, record, len);
        batch->len += len;
        batch->expected -= len < batch->expected ? len : batch->expected;
        batch->is_complete = !batch->expected || BATCH_SIZE - batch->len < RECORD_MAX;
        if (!batch->is_complete)
            return length;
    }

    while (batch->sent < batch->len) {
        int sent = pass_on(bio, batch->records + batch->sent, batch->len - batch->sent);
        if (sent <= 0)
            return sent;
        batch->sent += (size_t)sent;
    }

    free(batch->records);
    *batch = (struct batch){.expected = batch->expected};
    return length;
}

static long collector_control(BIO *bio, int command, long number, void *data)
{
    return BIO_next(bio) ? BIO_ctrl(BIO_next(bio), command, number, data) : 0;
}

static int collector_destroy(BIO *bio)
{
    struct batch *batch = BIO_get_data(bio);
    free(batch->records);
    free(batch);
    return 1;
}

/* --- Receiving --- */

struct input {
    const char *data;
    size_t len;
};

static int supplier_read(BIO *bio, char *to, int max)
{
    struct input *input = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (!input || !input->len) {
        BIO_set_retry_read(bio);
        return -1;
    }

    size_t len = input->len < (size_t)max ? input->len : (size_t)max;
    memcpy(to, input->data, len);
    input->data += len;
    input->len -= len;
    return (int)len;
}

static long supplier_control(BIO *, int, long, void *)
{
    return 0;
}

/* --- Public functions --- */

static void create_methods(void)
{
    collector_type = BIO_get_new_index() | BIO_TYPE_FILTER;
    supplier_type = BIO_get_new_index() | BIO_TYPE_SOURCE_SINK;

    collector = allocated(BIO_meth_new(collector_type, "collect records"));
    (void)BIO_meth_set_write(collector, collector_write);
    (void)BIO_meth_set_ctrl(collector, collector_control);
    (void)BIO_meth_set_destroy(collector, collector_destroy);

    supplier = allocated(BIO_meth_new(supplier_type, "supply records"));
    (void)BIO_meth_set_read(supplier, supplier_read);
    (void)BIO_meth_set_ctrl(supplier, supplier_control);
}

/* Puts a collector in front of the connection's output, and returns it. */
static BIO *add_collector(SSL *ssl)
{
    BIO *next = SSL_get_wbio(ssl);
    (void)BIO_up_ref(next);

    BIO *bio = allocated(BIO_new(collector));
    BIO_set_data(bio, xcalloc(1, sizeof(struct batch)));
    BIO_set_init(bio, 1);
    SSL_set0_wbio(ssl, BIO_push(bio, next));
    return bio;
}

void tls_records_expect(struct ssl_st *ssl, size_t len)
{
    (void)pthread_once(&once, create_methods);
    BIO *bio = SSL_get_wbio(ssl);
    if (BIO_method_type(bio) != collector_type) {
        if (len <= RECORD_MAX || BIO_get_ktls_send(bio))
            return;
        bio = add_collector(ssl);
    }
    ((struct batch *)BIO_get_data(bio))->expected = len;
}

size_t tls_records_decrypt(struct ssl_st *ssl, const char *received, size_t len, char *to,
                           size_t size, int *error)
{
    struct input input = {received, len};
    size_t decrypted = 0;
    int got = 1;

    (void)pthread_once(&once, create_methods);
    BIO *bio = SSL_get_rbio(ssl);
    if (BIO_method_type(bio) != supplier_type) {
        bio = allocated(BIO_new(supplier));
        BIO_set_init(bio, 1);
        SSL_set0_rbio(ssl, bio);
    }

    BIO_set_data(bio, &input);
    ERR_clear_error();
    while (got > 0 && (input.len || SSL_pending(ssl))) {
        got = SSL_read(ssl, to + decrypted, (int)(size - decrypted));
        if (got > 0)
            decrypted += (size_t)got;
    }

    *error = got > 0 ? SSL_ERROR_WANT_READ : SSL_get_error(ssl, got);
    if (*error == SSL_ERROR_WANT_READ && input.len) /* The rest of the input would be lost. */
        *error = SSL_ERROR_SSL;
    BIO_set_data(bio, NULL);
    return decrypted;
}
