/*
 * Recognizes the access key of `larder offsite token`. In addition to its permissions, that access
 * key may read the buckets' policies, and may list, report and forget offsite copies.
 */
#pragma once

#include "common/access/accounts/credentials.h"

/* The access key may read the prefix "/", and has this prefix too. Earlier releases preserve the
 * prefix. It allows nothing there, because no object's key starts with /admin/. */
#define OFFSITE_KEY_MARK "/admin/offsite"
/* Both prefixes, in the form of struct account_text. */
#define OFFSITE_KEY_PREFIXES " / " OFFSITE_KEY_MARK

/* Sessions and service accounts do not inherit the mark from their parent. */
[[nodiscard]] bool account_is_offsite_key(const struct account *account);
