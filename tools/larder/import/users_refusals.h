/* Names the requests that MinIO allows its users, but that larder may refuse. */
#ifndef LARDER_TOOLS_IMPORT_USERS_REFUSALS_H
#define LARDER_TOOLS_IMPORT_USERS_REFUSALS_H

#include <stdbool.h>

#include "common/base/attr.h"

struct json;
struct users_export;

/* Prints the requests for each policy that is in use. `imported` maps the names of the imported
 * policies to their names in the store. For `locked_buckets`, see policy_name_refusals(). Returns
 * false if memory runs out. */
bool users_report_refusals(const struct users_export *file, const struct json *imported,
                           const char *locked_buckets) MUST_CHECK;

#endif
