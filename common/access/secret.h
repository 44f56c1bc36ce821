/*
 * The cluster secret (--secret), with which the programs of a store authenticate each other. A
 * function uses the secret of the process, unless it takes a `struct cluster_secret`.
 *
 * The secret signs the requests that the programs send to each other. It also signs tickets. A
 * ticket is the last query parameter of a redirect URL, and authorizes anyone who has the URL to
 * make that request for a limited time. larder-protocol(7), 'Signatures and tickets', describes
 * both formats.
 *
 * After secret_setup(), the functions may be called from any thread.
 */
#pragma once

#include <stddef.h>

struct buf;
struct http_head;

enum { SECRET_WHY = 1024 };

struct cluster_secret {
    unsigned char key[32];
};

/* The kind of server that accepts a ticket. A path on a volume server could also be a key on a
 * master. A ticket is therefore limited to one kind, so that a ticket for a file cannot be used for
 * the key of the same name. */
enum ticket_for { TICKET_FOR_VOLUME, TICKET_FOR_MASTER };

/* Reads the secret, and makes the HTTP client sign all later requests. Call it before starting any
 * threads. Does nothing if `path` is NULL. On failure, returns false and puts a message in
 * `why`. */
[[nodiscard]] bool secret_setup(const char *path, char why[SECRET_WHY]);
[[nodiscard]] bool secret_is_set(void);
/* Returns the secret of secret_setup(), or NULL. */
const struct cluster_secret *secret_of_process(void);
/* Reads a secret like secret_setup(), but does not make it the secret of the process. */
[[nodiscard]] bool secret_read(struct cluster_secret *secret, const char *path,
                               char why[SECRET_WHY]);
/* Does the same with a file's content. Returns false if that is no valid secret. */
[[nodiscard]] bool secret_from_content(struct cluster_secret *secret, const struct buf *content);
/* Appends the signature to a request's header lines. Returns false if the path is invalid, or if
 * OpenSSL fails. */
[[nodiscard]] bool secret_sign(const struct cluster_secret *secret, struct buf *lines,
                               const struct http_head *head);
/* A secret with this prefix replaces secrets that have leaked, including the store's CA. */
#define NEW_CA_PREFIX "larder-new-ca:"
/* Returns whether the secret of secret_setup() has that prefix. */
[[nodiscard]] bool secret_follows_leak(void);
/* Fills an empty buffer with the secret in a file's content. For a text file, the encoding and
 * white space are ignored, so it does not matter how an editor saved it. A binary file is used
 * unchanged. Returns false if text_decode() fails. */
[[nodiscard]] bool secret_normalize(struct buf *out, const struct buf *raw);
/* Checks that the file at `path` still holds the secret in use. Call it during a reload, because a
 * reload cannot change the secret. If the file differs or cannot be read, logs the reason and
 * appends it to `failures` as an indented line. `path` may be NULL. This function blocks. */
void secret_check_file(const char *path, struct buf *failures);

/* Derives a key for another purpose from the secret. The key reveals nothing about the secret or
 * about other purposes. Returns false if there is no secret. */
enum { SECRET_DERIVED_SIZE = 32 };
[[nodiscard]] bool secret_derive(const char *purpose, unsigned char derived[SECRET_DERIVED_SIZE]);
[[nodiscard]] bool secret_derive_from(const struct cluster_secret *secret, const char *purpose,
                                      unsigned char derived[SECRET_DERIVED_SIZE]);

/* Reads the secret that the store had before. It serves only to derive the keys of what is still
 * encrypted with it, and authenticates nothing. The functions work like those above. */
[[nodiscard]] bool secret_setup_previous(const char *path, char why[SECRET_WHY]);
[[nodiscard]] bool secret_derive_previous(const char *purpose,
                                          unsigned char derived[SECRET_DERIVED_SIZE]);

/* Appends a ticket to `url`, to which `request` is being redirected. Does nothing if there is no
 * secret. If `request` has a ticket itself, the new ticket expires no later than that one. It fails
 * like secret_sign(). */
[[nodiscard]] bool secret_add_ticket(struct buf *url, enum ticket_for target,
                                     const struct http_head *request);

/* Names the access key for which a ticket is issued, or "" for an unsigned request. Call it
 * directly before secret_add_ticket(), for a request that has no ticket. Later tickets keep the
 * name. */
void secret_add_holder(struct buf *url, const char *access_key);
/* Copies that name from a request whose ticket has been checked. Returns false if there is none. */
[[nodiscard]] bool secret_ticket_holder(const struct http_head *head, char *access_key,
                                        size_t size);

/* Appends HEADER_BROWSER to a request's header lines, and a proof of it if there is a secret.
 * Unlike a signature, the proof authorizes nothing. It fails like secret_sign(), or if the address
 * is too long. */
[[nodiscard]] bool secret_add_browser(struct buf *lines, const struct http_head *head,
                                      const char *address);
/* Returns the value of HEADER_BROWSER if the request has a valid proof of it, and otherwise
 * NULL. */
[[nodiscard]] const char *secret_proven_browser(const struct http_head *head);

/* Returns whether the request has a signature or a ticket, without checking it. */
[[nodiscard]] bool secret_is_claimed(const struct http_head *head);
/* Returns whether there is a secret, and it has signed this request for a master. A ticket does not
 * count, because a master also adds one when it redirects a request that it has not
 * authenticated. */
[[nodiscard]] bool secret_has_signed(const struct http_head *head);
/* Returns NULL if the request has a valid signature or ticket, and otherwise a message for the
 * client. The secret must be set. */
[[nodiscard]] const char *secret_refusal(const struct http_head *head, enum ticket_for server);
/* Returns whether the request has a genuine ticket that is refused only because of its time. */
[[nodiscard]] bool secret_ticket_has_expired(const struct http_head *head, enum ticket_for server);
