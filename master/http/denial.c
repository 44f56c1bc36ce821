/* Explains why an access key may not do something, and how an admin can change that. */
#include "master/http/denial.h"

#include <stdcountof.h>

#include "common/access/accounts/credentials.h"

#define ADVICE(option) ". An admin can change that with 'larder key add NAME --update " option "'"
#define PERMISSIONS_ADVICE                                                                         \
    ADVICE("--permissions LIST") ", where LIST replaces the present permissions"

#define NOWHERE(verb, name)                                                                        \
    "this access key may not " verb ": it lacks the " name " permission" PERMISSIONS_ADVICE
#define ELSEWHERE(verb, name)                                                                      \
    "this access key may not " verb " there: its " name                                            \
    " permission is limited to other buckets or prefixes" ADVICE("--bucket LIST")
#define TEXTS(verb, name) NOWHERE(verb, name), ELSEWHERE(verb, name)

/* Each permission has two messages: `nowhere` if the access key lacks it altogether, and
 * `elsewhere` if the access key has it only for other keys. */
static const struct {
    unsigned right;
    const char *nowhere, *elsewhere;
} denials[] = {{RIGHT_ADMIN, TEXTS("do this", "admin")},
               {RIGHT_WRITE, TEXTS("write", "write")},
               {RIGHT_LIST, TEXTS("read lists or versions", "read")},
               {RIGHT_DOWNLOAD, TEXTS("read", "download or read")}};

const char *denial_text(const struct account *account, unsigned right, const char *key, size_t len)
{
    if (!account || account_is_anonymous(account))
        return NULL;

    if (right & RIGHT_ADMIN && account_session_key(account))
        return "a temporary access key never has the admin permission; use a permanent one";
    if (!right && !account_may_see(account, key, len))
        return "this access key is limited to other buckets" ADVICE("--bucket LIST");
    if (right & RIGHT_LIST && !account_may(account, right, key, len) &&
        account_may(account, RIGHT_DOWNLOAD, key, len))
        return "this access key may only download objects there, and this request needs the read "
               "permission" PERMISSIONS_ADVICE;

    bool lists_store = right & RIGHT_LIST && len <= 1;
    if (lists_store && account_permissions(account) & RIGHT_LIST &&
        !account_may(account, right, key, len))
        return "this access key may not list the whole store. Name one of its buckets or prefixes, "
               "as in 'larder ls BUCKET/'";

    for (size_t i = 0; i < countof(denials); i++)
        if (right & denials[i].right && !account_may(account, right, key, len))
            return account_permissions(account) & denials[i].right ? denials[i].elsewhere
                                                                   : denials[i].nowhere;
    return NULL;
}
