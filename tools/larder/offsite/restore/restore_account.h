/* Defines the access key of a restore. */
#ifndef LARDER_TOOLS_OFFSITE_RESTORE_RESTORE_ACCOUNT_H
#define LARDER_TOOLS_OFFSITE_RESTORE_RESTORE_ACCOUNT_H

#include "common/access/accounts/account_text.h"

struct client;

/* Sets the permissions and prefixes of `wanted`. Unless `without_tags` is set, it prints an error
 * and returns false if a user's policy depends on objects' tags. Only `admin` can see that. */
bool offsite_restore_account(struct client *admin, bool without_tags,
                             struct account_text *wanted) MUST_CHECK;

#endif
