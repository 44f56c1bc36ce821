/* Keeps the references among stored accounts valid: those to policies, and those to parents. */
#ifndef LARDER_COMMON_ACCOUNT_LINKS_H
#define LARDER_COMMON_ACCOUNT_LINKS_H

#include "common/access/account_request.h"

/* Returns false, and appends the reason to `why`, if the request names a policy or a parent that
 * neither table has, or if it would add or remove a policy that is attached. */
bool account_links_check(const struct account_request *request, const struct account_table *table,
                         const struct account_table *others, struct buf *why) MUST_CHECK;
/* Removes the service accounts of `parent`. If that is NULL, it removes those whose parent the
 * table knows to be removed. */
void account_links_remove_children(struct account_table *table, const char *parent);

#endif
