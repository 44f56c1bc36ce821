/* Finds the marks of a restore in an account's prefixes, and in a bucket's policy. */
#include "common/access/restore_key.h"

#include <string.h>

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
