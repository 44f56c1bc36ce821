/*
 * Tells a store about its offsite copies, and asks what it remembers. The requests need the cluster
 * secret or the access key of a token (offsite_key.h). An admin may list and forget copies too.
 *
 * The functions block, and retry a temporary failure for about 25 seconds. On failure, they append
 * the reason to `why`.
 */
#pragma once

#include "common/base/status.h"
#include "common/protocol/offsite_copies.h"

struct client;

/* Makes the store expect this copy. A known copy keeps its last success. */
[[nodiscard]] enum status offsite_register(struct client *client, const char *name,
                                           enum offsite_schedule schedule, struct buf *why);
/* Records that the copy was complete `age_seconds` ago, and registers it if necessary. Each call
 * writes to the index, so a continuous copy calls it only every OFFSITE_REPORT_SECONDS. */
[[nodiscard]] enum status offsite_report(struct client *client, const char *name,
                                         enum offsite_schedule schedule, uint64_t age_seconds,
                                         struct buf *why);
/* Records whether the last attempt has failed. */
[[nodiscard]] enum status offsite_report_failing(struct client *client, const char *name,
                                                 enum offsite_schedule schedule, bool is_failing,
                                                 struct buf *why);
[[nodiscard]] enum status offsite_list(struct client *client, struct offsite_copies *copies,
                                       struct buf *why);
/* This also succeeds if the store does not know the name. */
[[nodiscard]] enum status offsite_forget(struct client *client, const char *name, struct buf *why);

/* Appends a line's worth, such as "usb (nightly) last succeeded 5 hours ago", without a period. */
void offsite_describe(struct buf *out, const struct offsite_copy *copy);
/* Appends what to do about an overdue or failing copy, without a final period. */
void offsite_advise(struct buf *out, const struct offsite_copy *copy);
