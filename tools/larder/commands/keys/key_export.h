/* Implements `larder key export` and `larder key import`; see
 * common/access/accounts/account_export.h. */
#pragma once

struct buf;
struct client;

/* Both print a report. On failure, they append the reason to `why`. */
[[nodiscard]] bool key_export_run(struct client *client, const char *path, struct buf *why);
[[nodiscard]] bool key_import_run(struct client *client, const char *path, bool force,
                                  struct buf *why);
