/* Finds the marks of a restore in an account's prefixes, and in a bucket's policy. */
#include "common/access/accounts/restore_key.h"

#include <string.h>

#include "common/format/bucket_name.h"
#include "common/format/objects/key.h"

bool account_is_restore_key(const struct account *account)
{
    if (!account)
        return false;
    while (account_parent(account))
        account = account_parent(account);
    if (account_permissions(account) != RESTORE_KEY_PERMISSIONS || account_is_anonymous(account))
        return false;

    for (const char *at = NULL; (at = account_next_prefix(account, at));)
        if (strcmp(at, RESTORE_KEY_MARK) == 0)
            return account_may(account, RIGHT_WRITE, "/", 1);
    return false;
}

bool restore_policy_closes(const char *policy)
{
    return policy &&
           (!strcmp(policy, RESTORE_CLOSING_POLICY) || !strcmp(policy, RESTORE_MARKING_POLICY));
}

bool restore_is_bucket_name(const char *name)
{
    size_t len = strspn(name, BUCKET_NAME_LISTED);
    bool is_dots = len <= 2 && strspn(name, ".") == len;
    return !is_dots && len <= KEY_BUCKET_MAX && !name[len] && strcmp(name, "admin") != 0;
}
