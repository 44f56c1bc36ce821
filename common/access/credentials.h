/*
 * The accounts in the --credentials file. Each line gives an access key, its secret key and its
 * permissions. If prefixes follow, the permissions apply only to objects whose keys start with one
 * of the prefixes:
 *
 *   # ACCESS-KEY SECRET PERMISSIONS [PREFIX...]
 *   backup    s3cr3t read,write /backups/ /my%20files/
 *   anonymous -      read       /public/
 *
 * Every account may also download and list whatever the account "anonymous" may.
 *
 * The functions may be called from any thread.
 */
#ifndef LARDER_COMMON_CREDENTIALS_H
#define LARDER_COMMON_CREDENTIALS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"

#define ANONYMOUS "anonymous"

/* An admin account also has all other permissions. */
enum right {
    RIGHT_DOWNLOAD = 1, /* Get an object whose key is known. */
    RIGHT_LIST = 2,     /* List and watch keys. The file grants this only as part of "read". */
    RIGHT_READ = RIGHT_DOWNLOAD | RIGHT_LIST,
    RIGHT_WRITE = 4,
    RIGHT_ADMIN = 8
};

struct buf;
struct credentials;
/* An account is one line of the file. It is immutable and reference-counted, so it stays valid
 * after a reload or credentials_free(). A store without credentials uses NULL as the account. The
 * functions below treat NULL as an account that is named "larder" and has every permission. */
struct account;

/* Load or reload the file. Both block. On failure, they leave the accounts unchanged, and append
 * the file name, line number and cause to `why`. The message never quotes the file, which contains
 * secret keys.
 *
 * If the file is being written, a reload fails with ST_LOCKED. credentials_open() has no accounts
 * to keep, so it loads the complete lines, and appends a warning to `why` if it skips the rest. */
enum status credentials_open(struct credentials **opened, const char *path,
                             struct buf *why) MUST_CHECK;
enum status credentials_reload(struct credentials *c, struct buf *why) MUST_CHECK;
void credentials_free(struct credentials *c); /* Accepts NULL. */

/* A line that defines an account. Its members are valid only during the call that receives it. */
struct account_line {
    unsigned number; /* The first line has the number 1. */
    const struct account *account;
    const char *comment; /* The end of the line from its '#' on, or "". */
};
typedef void account_visitor(void *arg, const struct account_line *line);

/* Parses the content of a credentials file, and calls `visit` for each account in the order of the
 * lines. It fails like credentials_open(), except that it accepts a file without accounts. `path`
 * names the file in messages. */
enum status credentials_scan_eager(const struct buf *content, const char *path,
                                   account_visitor *visit, void *arg, struct buf *why) MUST_CHECK;
/* Returns the permissions that a word such as "read" grants, or 0 if the word is unknown. */
unsigned credentials_permission(const char *word);

/* Finds the account of an access key, or the anonymous account if `access_key` is NULL. Returns
 * false if there is none. The caller must call account_release(). */
bool credentials_find(struct credentials *c, const char *access_key,
                      struct account **found) MUST_CHECK;

/* Returns an anonymous account without permissions. It stands for an unsigned request if the file
 * has no "anonymous" line, because a bucket policy may still allow that request. */
struct account *account_nobody(void);

void account_release(struct account *a);
const char *account_name(const struct account *a);
const char *account_secret(const struct account *a); /* `a` must not be NULL. */
bool account_is_anonymous(const struct account *a) MUST_CHECK;
/* These two functions return what the account's own line grants. `previous` is NULL for the first
 * prefix, and the result is NULL after the last. `a` must not be NULL. */
unsigned account_permissions(const struct account *a);
const char *account_next_prefix(const struct account *a, const char *previous);
/* Returns whether the account has the permission for `key`, which includes the leading '/'.
 * Permissions are granted by prefix, so a true result also holds for every key that starts with
 * `key`. */
bool account_may(const struct account *a, enum right right, const char *key, size_t len) MUST_CHECK;
/* Returns whether the account has any permission for at least one key that starts with `prefix`. */
bool account_may_see(const struct account *a, const char *prefix, size_t len) MUST_CHECK;
/* Works like account_may_see(), but the permission to download is not enough. It decides whether a
 * list of buckets shows a name. */
bool account_may_discover(const struct account *a, const char *prefix, size_t len) MUST_CHECK;

#endif
