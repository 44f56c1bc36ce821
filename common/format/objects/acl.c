/* Writes, reads and evaluates the text form of an ACL. Reading does not allocate memory. */
#include "common/format/objects/acl.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/key.h"

static const char *const permission_names[ACL_FULL_CONTROL + 1] = {[ACL_READ] = "READ",
                                                                   [ACL_WRITE] = "WRITE",
                                                                   [ACL_READ_ACP] = "READ_ACP",
                                                                   [ACL_WRITE_ACP] = "WRITE_ACP",
                                                                   [ACL_FULL_CONTROL] =
                                                                       "FULL_CONTROL"};

static bool is_word(const char *text, size_t len, const char *word)
{
    return word && len == strlen(word) && !memcmp(text, word, len);
}

enum acl_permission acl_permission_parse(const char *name, size_t len)
{
    unsigned permission = ACL_FULL_CONTROL;
    while (permission && !is_word(name, len, permission_names[permission]))
        permission--;
    return permission;
}

const char *acl_permission_name(enum acl_permission permission)
{
    return permission_names[permission];
}

void acl_begin(struct buf *out, const char *owner)
{
    key_encode(out, owner, strlen(owner));
}

void acl_add(struct buf *out, enum acl_permission permission, enum acl_grantee grantee,
             const char *name)
{
    buf_addf(out, " %s:", permission_names[permission]);
    if (grantee == ACL_ACCOUNT)
        key_encode(out, name, strlen(name));
    else
        buf_adds(out, grantee == ACL_GROUP_EVERYONE ? ACL_EVERYONE : ACL_AUTHENTICATED);
}

/* Returns the offset of the first `c` from `at` on, or the ACL's length. */
static size_t find(struct acl acl, size_t at, char c)
{
    while (at < acl.len && acl.text[at] != c)
        at++;
    return at;
}

/* Returns false unless `text` is an account's encoded name. A group, which begins with '*', is
 * not. */
static bool decode_name(char name[ACL_NAME_SIZE], const char *text, size_t len)
{
    long decoded = -1;
    if (len && *text != '*')
        decoded = key_decode(name, ACL_NAME_SIZE - 1, text, len);

    name[decoded < 0 ? 0 : decoded] = 0;
    return decoded > 0 && strlen(name) == (size_t)decoded;
}

bool acl_owner(struct acl acl, char owner[ACL_NAME_SIZE])
{
    return decode_name(owner, acl.text, find(acl, 0, ' '));
}

bool acl_next(struct acl acl, size_t *at, struct acl_grant *grant)
{
    /* Each grant has the form " PERMISSION:NAME". */
    *at = find(acl, *at, ' ');
    size_t start = *at + 1, end = find(acl, start, ' '), colon = find(acl, start, ':');
    if (colon >= end)
        return false;

    const char *name = acl.text + colon + 1;
    size_t len = end - colon - 1;
    grant->permission = acl_permission_parse(acl.text + start, colon - start);
    grant->grantee = ACL_ACCOUNT;
    if (is_word(name, len, ACL_EVERYONE))
        grant->grantee = ACL_GROUP_EVERYONE;
    else if (is_word(name, len, ACL_AUTHENTICATED))
        grant->grantee = ACL_GROUP_AUTHENTICATED;
    bool named = decode_name(grant->name, name, len);
    if (!grant->permission || (grant->grantee == ACL_ACCOUNT && !named))
        return false;

    *at = end;
    return true;
}

bool acl_is_valid(struct acl acl)
{
    struct acl_grant grant;
    size_t at = 0, count = 0;
    while (acl_next(acl, &at, &grant))
        count++;
    return acl_owner(acl, grant.name) && at == acl.len && count <= ACL_GRANTS_MAX;
}

unsigned acl_granted(struct acl acl, const char *account, bool groups)
{
    char owner[ACL_NAME_SIZE];
    struct acl_grant grant;
    unsigned granted = 0;
    if (!acl_owner(acl, owner))
        return 0;

    for (size_t at = 0; acl_next(acl, &at, &grant);) {
        bool applies;
        if (grant.grantee == ACL_ACCOUNT)
            applies = account && !strcmp(grant.name, account) && strcmp(account, owner) != 0;
        else
            applies = groups && (account || grant.grantee == ACL_GROUP_EVERYONE);
        if (applies)
            granted |= grant.permission;
    }
    return granted;
}

bool acl_is_public(struct acl acl)
{
    struct acl_grant grant;
    for (size_t at = 0; acl_next(acl, &at, &grant);)
        if (grant.grantee != ACL_ACCOUNT)
            return true;
    return false;
}

bool acl_is_private(struct acl acl)
{
    char owner[ACL_NAME_SIZE];
    struct acl_grant grant;
    if (!acl_owner(acl, owner))
        return true;

    for (size_t at = 0; acl_next(acl, &at, &grant);)
        if (grant.grantee != ACL_ACCOUNT || strcmp(grant.name, owner) != 0)
            return false;
    return true;
}
