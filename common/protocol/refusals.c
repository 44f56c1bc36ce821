/* Converts between refusals and their codes; see refusals.h. */
#include "common/protocol/refusals.h"

#include <stdcountof.h>
#include <string.h>

/* The codes must not change, because the tools of other releases read them. */
static const char *const codes[] = {[REFUSAL_OTHER] = "Other",
                                    [REFUSAL_KEY_EXISTS] = "KeyExists",
                                    [REFUSAL_NO_PERMISSION] = "NoPermission",
                                    [REFUSAL_DENIED_BY_BUCKET] = "DeniedByBucket",
                                    [REFUSAL_PROTECTED] = "Protected",
                                    [REFUSAL_QUOTA] = "QuotaExceeded",
                                    [REFUSAL_LAST_ADMIN] = "LastAdmin",
                                    [REFUSAL_BUCKET_HAS_OBJECTS] = "BucketHasObjects",
                                    [REFUSAL_BUCKET_HAS_VERSIONS] = "BucketHasVersions",
                                    [REFUSAL_SHARD_UNAVAILABLE] = "ShardUnavailable"};

enum refusal refusal_for_status(enum status st)
{
    static const enum refusal by_status[] = {[ST_DENIED] = REFUSAL_NO_PERMISSION,
                                             [ST_EXISTS] = REFUSAL_KEY_EXISTS,
                                             [ST_PROTECTED] = REFUSAL_PROTECTED,
                                             [ST_QUOTA] = REFUSAL_QUOTA,
                                             [ST_LAST_ADMIN] = REFUSAL_LAST_ADMIN,
                                             [ST_SHARD_UNAVAILABLE] = REFUSAL_SHARD_UNAVAILABLE,
                                             [ST_WRONG_SHARD] = REFUSAL_SHARD_UNAVAILABLE};
    return st < countof(by_status) ? by_status[st] : REFUSAL_OTHER;
}

const char *refusal_code(enum refusal refusal)
{
    return codes[refusal];
}

bool refusal_matches(enum refusal refusal, const char *code)
{
    return code && strcmp(code, codes[refusal]) == 0;
}
