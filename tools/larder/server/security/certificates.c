/*
 * Creates and examines the store's certificates with OpenSSL.
 *
 * The certificates have P-256 keys, and the extensions that strict clients demand: key identifiers
 * and key usages for Python, and CA:FALSE for Rust. Apple's systems reject a server certificate
 * that is valid for more than 825 days.
 */
#include "tools/larder/server/security/certificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/http/http_tls.h"
#include "tools/larder/server/network/network.h"

enum {
    DAY_S = 24 * 60 * 60,
    SERVER_DAYS = 820,
    RENEW_DAYS = 90, /* A certificate is renewed this long before it expires. */
    EARLY_DAYS = 1   /* A certificate is valid this long before it is made, for slow clocks. */
};

/* --- PEM text --- */

static BIO *reader(const struct buf *pem)
{
    return allocated(BIO_new_mem_buf(buf_text(pem), (int)pem->len));
}

static X509 *read_certificate(const struct buf *pem)
{
    BIO *in = reader(pem);
    X509 *certificate = PEM_read_bio_X509(in, NULL, NULL, NULL);
    BIO_free(in);
    return certificate;
}

/* The empty password keeps OpenSSL from asking for one on the terminal. */
static EVP_PKEY *read_key(const struct buf *pem)
{
    char password[] = "";
    BIO *in = reader(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(in, NULL, NULL, password);
    BIO_free(in);
    return key;
}

/* Appends the certificate if it is not NULL, and otherwise the key. */
static bool write_pem(X509 *certificate, EVP_PKEY *key, struct buf *out)
{
    char *text = NULL;
    BIO *memory = allocated(BIO_new(BIO_s_mem()));
    bool ok;
    if (certificate)
        ok = PEM_write_bio_X509(memory, certificate);
    else
        ok = PEM_write_bio_PrivateKey(memory, key, NULL, NULL, 0, NULL, NULL);

    long len = ok ? BIO_get_mem_data(memory, &text) : 0;
    if (len > 0)
        buf_add(out, text, (size_t)len);
    BIO_free(memory);
    return len > 0;
}

/* --- Creating certificates --- */

struct extension {
    int nid; /* NID_undef ends a list. */
    const char *value;
};

static bool add_extensions(X509 *certificate, X509 *issuer, const struct extension *extensions)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);

    bool ok = true;
    for (; ok && extensions->nid != NID_undef; extensions++) {
        X509_EXTENSION *extension =
            X509V3_EXT_nconf_nid(NULL, &context, extensions->nid, extensions->value);
        ok = extension && X509_add_ext(certificate, extension, -1);
        X509_EXTENSION_free(extension);
    }
    return ok;
}

/* Sets a random serial number. Its lowest bit is set, because the number must not be 0. */
static bool set_new_serial(X509 *certificate)
{
    uint64_t serial = 0;
    return RAND_bytes((unsigned char *)&serial, sizeof serial) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial | 1);
}

/* A CA's dates do not depend on the clock, which may be wrong. The end is the one that RFC 5280
 * gives to a certificate that does not expire. */
static bool set_ca_dates(X509 *certificate)
{
    return ASN1_TIME_set_string_X509(X509_getm_notBefore(certificate), "19700101000000Z") &&
           ASN1_TIME_set_string_X509(X509_getm_notAfter(certificate), "99991231235959Z");
}

static bool set_server_dates(X509 *certificate)
{
    return X509_time_adj_ex(X509_getm_notBefore(certificate), -EARLY_DAYS, 0, NULL) &&
           X509_time_adj_ex(X509_getm_notAfter(certificate), SERVER_DAYS, 0, NULL);
}

static bool set_subject(X509 *certificate, const char *name)
{
    X509_NAME *subject = X509_NAME_new();
    bool ok = subject &&
              X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const unsigned char *)name,
                                         -1, -1, 0) &&
              X509_set_subject_name(certificate, subject);
    X509_NAME_free(subject);
    return ok;
}

/* Appends a certificate for `key`, and the key, which it frees. If `issuer` is NULL, the
 * certificate is that of a CA, and signs itself. */
static bool create(const char *name, EVP_PKEY *key, bool expires,
                   const struct extension *extensions, X509 *issuer, EVP_PKEY *issuer_key,
                   struct buf *certificate_out, struct buf *key_out)
{
    X509 *made = X509_new();
    X509 *signer = issuer ? issuer : made;

    bool ok = key && made && X509_set_version(made, X509_VERSION_3) && set_new_serial(made);
    if (ok)
        ok = expires ? set_server_dates(made) : set_ca_dates(made);
    if (ok)
        ok = set_subject(made, name) && X509_set_issuer_name(made, X509_get_subject_name(signer)) &&
             X509_set_pubkey(made, key) && add_extensions(made, signer, extensions);

    if (ok)
        ok = X509_sign(made, issuer ? issuer_key : key, EVP_sha256()) > 0;
    if (ok)
        ok = write_pem(made, NULL, certificate_out) && write_pem(NULL, key, key_out);

    X509_free(made);
    EVP_PKEY_free(key);
    return ok;
}

static bool create_ca(const char *name, EVP_PKEY *key, struct buf *ca, struct buf *ca_key)
{
    static const struct extension extensions[] = {
        {NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
        {NID_key_usage, "critical,keyCertSign,cRLSign"},
        {NID_subject_key_identifier, "hash"},
        {NID_undef, NULL}};
    return create(name, key, false, extensions, NULL, NULL, ca, ca_key);
}

bool certificates_create_ca(const char *store, struct buf *ca, struct buf *ca_key)
{
    char name[32];
    (void)snprintf(name, sizeof name, HTTP_TLS_STORE_CA "%.8s", store);
    return create_ca(name, EVP_EC_gen("P-256"), ca, ca_key);
}

/* Returns whether the certificate has the name of a CA that larder has created. */
static bool has_own_name(const X509 *certificate)
{
    return http_tls_is_store_ca(X509_get_subject_name(certificate));
}

/* Any further certificates in the text are kept. */
bool certificates_renew_ca(struct buf *ca, const struct buf *ca_key)
{
    if (!ca_key->len || certificates_are_fresh(ca))
        return false;

    struct buf renewed = {};
    char *rest = NULL;
    BIO *in = reader(ca);
    X509 *certificate = PEM_read_bio_X509(in, NULL, NULL, NULL);
    EVP_PKEY *key = read_key(ca_key);

    bool ok = certificate && key && has_own_name(certificate) && X509_verify(certificate, key) == 1;
    if (ok)
        ok = set_new_serial(certificate) && set_ca_dates(certificate);
    if (ok)
        ok = X509_sign(certificate, key, EVP_sha256()) > 0;
    if (ok)
        ok = write_pem(certificate, NULL, &renewed);

    long rest_len = ok ? BIO_get_mem_data(in, &rest) : 0;
    if (rest_len > 0)
        buf_add(&renewed, rest, (size_t)rest_len);

    BIO_free(in);
    X509_free(certificate);
    EVP_PKEY_free(key);

    if (!ok) {
        buf_free(&renewed);
        return false;
    }
    buf_free(ca);
    *ca = renewed;
    return true;
}

/* Appends the hosts in OpenSSL's syntax for subjectAltName. */
static void add_alternative_names(struct buf *out, const char *hosts)
{
    while (*hosts) {
        char host[NETWORK_HOST_SIZE];
        size_t len = strcspn(hosts, ",");
        (void)snprintf(host, sizeof host, "%.*s", (int)len, hosts);
        buf_addf(out, "%s%s:%s", out->len ? "," : "", network_is_numeric(host) ? "IP" : "DNS",
                 host);
        hosts += len + (hosts[len] == ',');
    }
}

/* Appends a server certificate and its key. A certificate for etcd does not expire. Whoever can
 * read it can also read the cluster secret and issue another, so an expiry would only let a wrong
 * clock stop the store. */
static bool issue(const struct buf *ca, const struct buf *ca_key, const char *hosts, bool for_etcd,
                  struct buf *out)
{
    SCOPED_BUF names = {};
    add_alternative_names(&names, hosts);

    const struct extension extensions[] = {
        {NID_basic_constraints, "critical,CA:FALSE"},
        {NID_key_usage, "critical,digitalSignature"},
        {NID_ext_key_usage, for_etcd ? "serverAuth,clientAuth" : "serverAuth"},
        {NID_subject_key_identifier, "hash"},
        {NID_authority_key_identifier, "keyid"},
        {NID_subject_alt_name, buf_text(&names)},
        {NID_undef, NULL}};

    X509 *issuer = read_certificate(ca);
    EVP_PKEY *issuer_key = read_key(ca_key);
    bool ok = issuer && issuer_key && X509_check_private_key(issuer, issuer_key) == 1;
    if (ok)
        ok = create("larder server", EVP_EC_gen("P-256"), !for_etcd, extensions, issuer, issuer_key,
                    out, out);

    X509_free(issuer);
    EVP_PKEY_free(issuer_key);
    return ok;
}

bool certificates_issue(const struct buf *ca, const struct buf *ca_key, const char *hosts,
                        struct buf *out)
{
    return issue(ca, ca_key, hosts, false, out);
}

/* Builds an ECPrivateKey (RFC 5915) on P-256, from which OpenSSL computes the public key. Clearing
 * the first bit keeps the number below the order of the curve. */
static EVP_PKEY *derive_key(const unsigned char *seed)
{
    enum { SEED_SIZE = 32 };
    static const unsigned char head[] = {0x30, 0x31, 0x02, 0x01, 0x01, 0x04, SEED_SIZE};
    static const unsigned char curve[] = {0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86,
                                          0x48, 0xce, 0x3d, 0x03, 0x01, 0x07};
    unsigned char der[sizeof head + SEED_SIZE + sizeof curve];
    const unsigned char *at = der;

    memcpy(der, head, sizeof head);
    memcpy(der + sizeof head, seed, SEED_SIZE);
    memcpy(der + sizeof head + SEED_SIZE, curve, sizeof curve);
    der[sizeof head] &= 0x7f;
    return d2i_PrivateKey(EVP_PKEY_EC, NULL, &at, sizeof der);
}

/* The name is derived too, because a certificate names its issuer. */
bool certificates_derive_ca(struct buf *ca, struct buf *ca_key)
{
    unsigned char seed[SECRET_DERIVED_SIZE], id[SECRET_DERIVED_SIZE];
    char name[32] = HTTP_TLS_STORE_CA;
    if (!secret_derive("store CA", seed) || !secret_derive("store CA name", id))
        return false;
    hex_encode(name + strlen(name), id, 4);
    return create_ca(name, derive_key(seed), ca, ca_key);
}

bool certificates_for_etcd(const unsigned char *seed, const char *hosts, struct buf *ca,
                           struct buf *out)
{
    SCOPED_BUF ca_key = {};
    if (!create_ca("larder etcd CA", derive_key(seed), ca, &ca_key))
        return false;
    return issue(ca, &ca_key, hosts, true, out);
}

/* --- Examining certificates --- */

bool certificates_cover(const struct buf *pem, const char *host)
{
    X509 *certificate = read_certificate(pem);
    bool covers = certificate &&
                  (network_is_numeric(host) ? X509_check_ip_asc(certificate, host, 0)
                                            : X509_check_host(certificate, host, 0, 0, NULL)) == 1;
    X509_free(certificate);
    return covers;
}

bool certificates_signed_by(const struct buf *pem, const struct buf *ca)
{
    X509 *certificate = read_certificate(pem), *issuer = read_certificate(ca);
    bool is_signed =
        certificate && issuer && X509_verify(certificate, X509_get0_pubkey(issuer)) == 1;
    X509_free(certificate);
    X509_free(issuer);
    return is_signed;
}

bool certificates_is_store_ca(const struct buf *pem)
{
    X509 *certificate = read_certificate(pem);
    bool is_own = certificate && has_own_name(certificate);
    X509_free(certificate);
    return is_own;
}

bool certificates_public_key(const struct buf *pem, struct buf *out)
{
    X509 *certificate = read_certificate(pem);
    const ASN1_BIT_STRING *key = certificate ? X509_get0_pubkey_bitstr(certificate) : NULL;
    if (key)
        base64_add(out, ASN1_STRING_get0_data(key), (size_t)ASN1_STRING_length(key));
    bool ok = key != NULL;
    X509_free(certificate);
    ERR_clear_error();
    return ok;
}

bool certificates_are_fresh(const struct buf *pem)
{
    time_t renewal = time(NULL) + (time_t)RENEW_DAYS * DAY_S;
    X509 *certificate = read_certificate(pem);
    if (!certificate)
        return false;

    int start = ASN1_TIME_cmp_time_t(X509_get0_notBefore(certificate), time(NULL));
    bool has_begun = start == -1 || start == 0; /* An invalid time gives -2. */
    bool fresh = has_begun && ASN1_TIME_cmp_time_t(X509_get0_notAfter(certificate), renewal) == 1;
    X509_free(certificate);
    return fresh;
}

bool certificates_first_name(const struct buf *pem, char *name, size_t size)
{
    X509 *certificate = read_certificate(pem);
    GENERAL_NAMES *names =
        certificate ? X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL) : NULL;

    bool found = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
        const GENERAL_NAME *entry = sk_GENERAL_NAME_value(names, i);
        if (entry->type != GEN_DNS)
            continue;
        (void)snprintf(name, size, "%.*s", ASN1_STRING_length(entry->d.dNSName),
                       (const char *)ASN1_STRING_get0_data(entry->d.dNSName));
        found = network_is_valid_host(name);
    }

    GENERAL_NAMES_free(names);
    X509_free(certificate);
    return found;
}

bool certificates_extract(const struct buf *pem, struct buf *out)
{
    BIO *in = reader(pem);
    size_t before = out->len;
    bool ok = true;
    for (X509 *certificate; ok && (certificate = PEM_read_bio_X509(in, NULL, NULL, NULL));) {
        ok = write_pem(certificate, NULL, out);
        X509_free(certificate);
    }

    ERR_clear_error(); /* OpenSSL reports the end of the text as an error. */
    BIO_free(in);
    return ok && out->len > before;
}
