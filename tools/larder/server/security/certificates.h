/*
 * Creates and examines TLS certificates with OpenSSL. All certificates and keys are PEM text, and
 * the functions read and write no files.
 */
#pragma once

#include <stddef.h>

struct buf;

/* Creates a certificate authority (CA), and appends its certificate and its private key. `store` is
 * the store's ID, which distinguishes the CA's name from those of other stores. */
[[nodiscard]] bool certificates_create_ca(const char *store, struct buf *ca, struct buf *ca_key);
/* Works like that, but derives the CA from the cluster secret. Its certificates differ from call to
 * call, but each can stand for any other. */
[[nodiscard]] bool certificates_derive_ca(struct buf *ca, struct buf *ca_key);

/* If larder has created the CA, and its certificate is not valid now or expires soon, this function
 * replaces `ca` with a certificate that is always valid, and returns true. The name and the key
 * stay the same, so both certificates vouch for the same servers. */
[[nodiscard]] bool certificates_renew_ca(struct buf *ca, const struct buf *ca_key);

/* Appends a new server certificate, followed by its private key. `hosts` is a comma-separated list
 * of host names and IP addresses. Returns false if the CA is unusable. */
[[nodiscard]] bool certificates_issue(const struct buf *ca, const struct buf *ca_key,
                                      const char *hosts, struct buf *out);

/* Appends the certificate of a CA whose private key follows from the 32 bytes of `seed`, and to
 * `out` a certificate for servers and clients, followed by its private key. Neither expires. */
[[nodiscard]] bool certificates_for_etcd(const unsigned char *seed, const char *hosts,
                                         struct buf *ca, struct buf *out);

/* The following functions examine the first certificate in `pem`. They return false if there is
 * none. */

/* Returns whether the certificate is valid for the host name or IP address. */
[[nodiscard]] bool certificates_cover(const struct buf *pem, const char *host);
/* Returns whether the first certificate in `ca` has signed it. */
[[nodiscard]] bool certificates_signed_by(const struct buf *pem, const struct buf *ca);
/* Returns whether it is that of a CA which larder has created. */
[[nodiscard]] bool certificates_is_store_ca(const struct buf *pem);
/* Appends its public key in base64, which identifies a CA even after it has been signed again. */
[[nodiscard]] bool certificates_public_key(const struct buf *pem, struct buf *out);
/* Returns whether it is valid now and will not have to be renewed soon. */
[[nodiscard]] bool certificates_are_fresh(const struct buf *pem);
/* Copies the first host name in the certificate that has no wildcard. */
[[nodiscard]] bool certificates_first_name(const struct buf *pem, char *name, size_t size);

/* Appends all certificates in `pem`, without any private key that it may contain. Returns false if
 * there is no certificate. */
[[nodiscard]] bool certificates_extract(const struct buf *pem, struct buf *out);
