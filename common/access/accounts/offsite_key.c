/* Finds the mark of an offsite copy among an account's prefixes. */
#include "common/access/accounts/offsite_key.h"

#include <string.h>

bool account_is_offsite_key(const struct account *account)
{
    if (!account || account_is_anonymous(account) || account_parent(account) ||
        !account_may(account, RIGHT_READ, "/", 1))
        return false;

    for (const char *at = NULL; (at = account_next_prefix(account, at));)
        if (strcmp(at, OFFSITE_KEY_MARK) == 0)
            return true;
    return false;
}
