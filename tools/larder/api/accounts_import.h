/* Has a store import an export of access keys (common/access/accounts/account_export.h). */
#pragma once

struct buf;
struct client;

enum import_mode {
    IMPORT_CHECKED,
    IMPORT_WITH_TAGS, /* The objects have their tags, so a policy may depend on those. */
    IMPORT_FORCED
};

/* Prints the store's report. Unless the import is complete, it appends the reason to `why`, and
 * returns false. */
[[nodiscard]] bool accounts_import_export(struct client *client, const struct buf *export,
                                          enum import_mode mode, struct buf *why);
