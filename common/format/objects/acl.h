/*
 * Access control lists (ACLs) of buckets and objects, in the text form in which they are stored:
 *
 *   OWNER PERMISSION:GRANTEE PERMISSION:GRANTEE ...
 *
 * The owner is an account's name, and a grantee is an account's name, ACL_EVERYONE or
 * ACL_AUTHENTICATED. Names are percent-encoded, so they cannot be mistaken for these two groups.
 */
#pragma once

#include <stddef.h>

struct buf;

#define ACL_EVERYONE      "*all"
#define ACL_AUTHENTICATED "*authenticated"

/* S3's names of the two groups. */
#define ACL_URI_EVERYONE      "http://acs.amazonaws.com/groups/global/AllUsers"
#define ACL_URI_AUTHENTICATED "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"

enum acl_permission {
    ACL_READ = 1,
    ACL_WRITE = 2,
    ACL_READ_ACP = 4,
    ACL_WRITE_ACP = 8,
    ACL_FULL_CONTROL = 15
};

enum { ACL_NAME_SIZE = 256, ACL_GRANTS_MAX = 100 };

/* An ACL's text, which need not end with a NUL. A length of 0 means that there is no ACL. */
struct acl {
    const char *text;
    size_t len;
};

struct acl_grant {
    enum acl_permission permission;
    enum acl_grantee { ACL_ACCOUNT, ACL_GROUP_EVERYONE, ACL_GROUP_AUTHENTICATED } grantee;
    char name[ACL_NAME_SIZE]; /* The decoded name, if the grantee is an account. */
};

/* Converts between a permission and its name in S3. An unknown name yields 0. */
enum acl_permission acl_permission_parse(const char *name, size_t len);
const char *acl_permission_name(enum acl_permission permission);

/* Writes an ACL: first its owner, and then each grant. `name` is used only for ACL_ACCOUNT. */
void acl_begin(struct buf *out, const char *owner);
void acl_add(struct buf *out, enum acl_permission permission, enum acl_grantee grantee,
             const char *name);

/* Decodes the owner's name. Returns false if there is no ACL, or if the name is malformed. */
[[nodiscard]] bool acl_owner(struct acl acl, char owner[ACL_NAME_SIZE]);
/* Reads the grant at offset `*at`, which starts at 0, and advances the offset. Returns false after
 * the last grant, and at a malformed one. */
[[nodiscard]] bool acl_next(struct acl acl, size_t *at, struct acl_grant *grant);
[[nodiscard]] bool acl_is_valid(struct acl acl);

/* Returns the permissions that the ACL grants to an account, or to an unsigned request if `account`
 * is NULL. Grants to groups count only if `groups` is set. Grants to the owner never count, so that
 * an account cannot use an ACL to gain or keep access that the credentials file does not give. */
unsigned acl_granted(struct acl acl, const char *account, bool groups);
/* Returns whether the ACL grants something to a group. */
bool acl_is_public(struct acl acl);
/* Returns whether the ACL grants nothing to anyone but its owner. */
bool acl_is_private(struct acl acl);
