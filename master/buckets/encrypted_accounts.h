/*
 * The stored accounts (accounts/accounts.h) are a setting of ACCOUNTS_BUCKET, a name that no bucket
 * can have. They therefore reach every master, shard, backup and rebuilt index as settings do.
 *
 * The document is "BASE ENCRYPTED". ENCRYPTED is the encrypted table, and BASE is the number of the
 * settings that it was made from. A change is refused unless those are still the current ones.
 */
#pragma once

#include "master/buckets/settings.h"

#define ACCOUNTS_BUCKET   "admin"
#define ACCOUNTS_CONFLICT "OperationAborted" /* The error code if BASE is outdated. */

extern const struct setting_kind encrypted_accounts_kind;
