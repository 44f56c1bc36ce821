/*
 * Reads and changes the everyday settings of a bucket (bucket_values.h) through S3's documents.
 * Expiry, CORS and public downloads go by what the bucket's rules do, whoever wrote them.
 * Notifications are rules with fixed IDs.
 *
 * These functions print nothing. On failure, they return false and set `why` in the form that
 * client_why() uses.
 */
#pragma once

#include "tools/larder/api/buckets/bucket_values.h"

struct client;

/* Reads the present values. `has` is false for those that the access key may not read. */
[[nodiscard]] bool bucket_changes_read(struct client *client, const char *bucket,
                                       struct bucket_values *values, struct buf *why);

/* Checks that the wanted values do not contradict each other. Call it before creating a bucket for
 * them. It sends no request. */
[[nodiscard]] bool bucket_changes_check(const struct bucket_values *wanted, struct buf *why);

/*
 * Checks the fields that `wanted` has against the bucket's settings, and then stores them. A
 * default retention also turns versioning on. For each field that is now as wanted, it appends a
 * line to `report` that says what the value does, and names the rules that it has replaced and
 * those that apply beside it.
 *
 * It stops at the first request that fails, and `why` then also names the fields that were not
 * changed. If a rule would defeat a value that is on, nothing is changed. A field is turned off as
 * far as possible, and it is a failure if some rule still keeps it on.
 */
[[nodiscard]] bool bucket_changes_apply(struct client *client, const char *bucket,
                                        const struct bucket_values *wanted, struct buf *report,
                                        struct buf *why);
