/* Copies MinIO's users, groups, service accounts and policies into the store. */
#ifndef LARDER_TOOLS_IMPORT_USERS_H
#define LARDER_TOOLS_IMPORT_USERS_H

#include <stdbool.h>

#include "common/base/attr.h"

struct client;

/* Returns whether the file is valid, fits into the store, and needs no option that is missing.
 * Otherwise, it prints an error. It changes nothing. */
bool import_users_check(struct client *client, const char *path, bool trusts_source_ip) MUST_CHECK;

/* Imports the file that `mc admin cluster iam export` has written, and prints a report. Returns
 * false if anything was not carried over. The source must have accepted the access key in
 * AWS_ACCESS_KEY_ID, because that is how MinIO's root user is recognized.
 * `locked_buckets` names the buckets with object lock, separated by commas. */
bool import_users(struct client *client, const char *path, bool is_dry_run,
                  const char *locked_buckets) MUST_CHECK;

#endif
