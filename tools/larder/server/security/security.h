/*
 * Manages the files in DIR/security: the credentials, the cluster secret, the certificates and the
 * join token. They are in one directory of each machine, and its other directories keep copies in
 * DIR/security-copy, so that losing a disk does not lock anyone out. While that directory
 * is missing, the machine uses the copies where they are, and issues its certificate next to them.
 * With --secrets-dir, the files are in that directory instead (secrets_dir.h).
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Checks the operator's own files. A mistyped name must not reach the record, because a store stays
 * secured once it has been given such a file. */
[[nodiscard]] bool security_check_files(const struct membership *members);
/* Decides whether the store uses credentials and TLS, and which users it serves. It notes that in
 * the record, but writes nothing. */
[[nodiscard]] bool security_decide(struct machine *machine);
/* Returns whether the programs must serve only their own users (own_users.h). */
[[nodiscard]] bool security_refuses_strangers(const struct machine *machine);
/* Returns the operator's file with the CAs to trust: --tls-ca, or else --tls-cert if that is
 * self-signed. Returns NULL if there is no such file. The result points into `members`. */
[[nodiscard]] char *security_given_ca(struct membership *members);
/* Appends the path at which clients find the CAs to trust, if there is one. For a file in memory,
 * that is its copy on `disk`. */
void security_add_public_ca(const struct machine *machine, const struct disk *disk,
                            struct buf *path);
/* Creates the files that are missing, sets `machine->paths` and `machine->token`, and writes
 * DIR/client.conf. */
[[nodiscard]] bool security_prepare(struct machine *machine);
/* Copies the cluster secret of the last start into the store's own file. That file may still have
 * a secret that the operator has replaced, which must not become valid again. */
[[nodiscard]] bool security_adopt_secret(const struct machine *machine);
/* Does that if an empty --secret drops the operator's file. Call it before the settings change. */
[[nodiscard]] bool security_keep_dropped_secret(struct machine *machine);
/* Brings the token and the copies up to date. Call it every second or so. */
void security_refresh(struct machine *machine);
/* Renews the certificates that larder has created, if they are not valid now or expire soon.
 * Returns whether the CA's certificate has changed. */
[[nodiscard]] bool security_renew(struct machine *machine);
/* Issues a new certificate if the names that all machines share have changed. */
void security_follow_names(struct machine *machine);
/* Returns whether a credentials file has appeared in a store that is running without one. */
[[nodiscard]] bool security_is_requested(const struct machine *machine);
/* Returns whether larder issues the machine's certificate. */
[[nodiscard]] bool security_issues_certificates(const struct membership *members);
void security_free(struct machine *machine);
