/* Predicts whether imported users and policies fit into the store's table of accounts, and names
 * the requests that MinIO allows its users, but that larder may refuse. */
#pragma once

#include "tools/larder/import/users_export.h"

/* Returns the bytes that this request (account_request.h) adds to the table. */
size_t users_size_of_request(const struct buf *body);
/* Returns whether `added` more bytes fit, and otherwise prints an error. `store` is the master's
 * list of accounts and policies. */
[[nodiscard]] bool users_size_check(const struct json *store, const struct users_export *file,
                                    size_t added);

/* Prints the requests that may be refused for each policy that is in use. `imported` maps the names
 * of the imported policies to their names in the store. For `locked_buckets`, see
 * policy_name_refusals(). */
void users_report_refusals(const struct users_export *file, const struct json *imported,
                           const char *locked_buckets);
