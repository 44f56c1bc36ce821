/* Decides whether an S3 request is allowed. */
#include "master/s3/allows.h"

#include "master/s3/s3.h"

bool s3_allows(const struct s3 *s3, enum action action, const char *key, size_t len)
{
    unsigned right = actions[action].right;
    return right ? account_may(s3->signer.account, right, key, len)
                 : account_may_see(s3->signer.account, key, len);
}
