/*
 * The file of --credentials: who may do what to which keys. Any thread.
 *
 *     # ACCESS-KEY SECRET RIGHTS [PREFIX...]
 *     backup    s3cr3t read,write /backups/ /my%20files/
 *     anonymous -      read       /public/
 */
#ifndef LARDER_COMMON_CREDENTIALS_H
#define LARDER_COMMON_CREDENTIALS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/base/status.h"

enum right { RIGHT_READ = 1, RIGHT_WRITE = 2, RIGHT_ADMIN = 4 }; /* admin includes the others */

struct buf;
struct credentials;
/* A line of the file. Immutable and counted: it outlives a reload and credentials_free(). NULL is
 * the account of a store without credentials: it is called "larder", and may do everything. */
struct account;

/* Both block. A failure appends file, line and cause to `why`, never a word of the file, and leaves
 * the accounts as they were. */
enum status credentials_open(struct credentials **opened, const char *path,
                             struct buf *why) MUST_CHECK;
enum status credentials_reload(struct credentials *c, struct buf *why) MUST_CHECK;
void credentials_free(struct credentials *c); /* NULL is fine */

/* The account of an access key, or for NULL the anonymous one, to be released. False: none. */
bool credentials_find(struct credentials *c, const char *access_key,
                      struct account **found) MUST_CHECK;

void account_release(struct account *a);
const char *account_name(const struct account *a);
const char *account_secret(const struct account *a); /* not of NULL */
bool account_is_anonymous(const struct account *a) MUST_CHECK;
/* Whether it has the right to a key, or to all keys with that beginning; with the leading '/'. */
bool account_may(const struct account *a, enum right right, const char *key, size_t len) MUST_CHECK;
/* Whether it has any right to some key that begins so. */
bool account_sees(const struct account *a, const char *prefix, size_t len) MUST_CHECK;

#endif
