/*
 * The accounts in the --credentials file. Each line gives an access key, its secret key and its
 * permissions. If prefixes follow, the permissions apply only to objects whose keys start with one
 * of the prefixes:
 *
 *   # ACCESS-KEY SECRET PERMISSIONS [PREFIX...]
 *   backup    s3cr3t read,write /backups/ /my%20files/
 *   anonymous -      read       /public/
 *
 * The functions may be called from any thread.
 */
#ifndef LARDER_COMMON_CREDENTIALS_H
#define LARDER_COMMON_CREDENTIALS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"

/* An admin account also has the other two permissions. */
enum right { RIGHT_READ = 1, RIGHT_WRITE = 2, RIGHT_ADMIN = 4 };

struct buf;
struct credentials;
/* An account is one line of the file. It is immutable and reference-counted, so it stays valid
 * after a reload or credentials_free(). A store without credentials uses NULL as the account. The
 * functions below treat NULL as an account that is named "larder" and has every permission. */
struct account;

/* Load or reload the file. Both block. On failure, they leave the accounts unchanged, and append
 * the file name, line number and cause to `why`. The message never quotes the file, which contains
 * secret keys. */
enum status credentials_open(struct credentials **opened, const char *path,
                             struct buf *why) MUST_CHECK;
enum status credentials_reload(struct credentials *c, struct buf *why) MUST_CHECK;
void credentials_free(struct credentials *c); /* Accepts NULL. */

/* Finds the account of an access key, or the anonymous account if `access_key` is NULL. Returns
 * false if there is none. The caller must call account_release(). */
bool credentials_find(struct credentials *c, const char *access_key,
                      struct account **found) MUST_CHECK;

void account_release(struct account *a);
const char *account_name(const struct account *a);
const char *account_secret(const struct account *a); /* `a` must not be NULL. */
bool account_is_anonymous(const struct account *a) MUST_CHECK;
/* Returns whether the account has the permission for `key`, which includes the leading '/'.
 * Permissions are granted by prefix, so a true result also holds for every key that starts with
 * `key`. */
bool account_may(const struct account *a, enum right right, const char *key, size_t len) MUST_CHECK;
/* Returns whether the account has any permission for at least one key that starts with `prefix`. */
bool account_may_see(const struct account *a, const char *prefix, size_t len) MUST_CHECK;

#endif
