/*
 * The rules of `larder key export` and `larder key import`.
 *
 * An export is a credentials file. Its comments also list the store's *guards*, which are the
 * bucket settings that restrict access keys. An import only adds entries, and only those that mean
 * the same as in the exported store.
 */
#pragma once

#include "common/access/accounts/account_table.h"
#include "common/base/status.h"

struct wire;

#define EXPORT_HEADING "# Access keys, groups and policies, from 'larder key export'"
#define EXPORT_GUARD   "# needs " /* Each line of a list of guards starts with this. */
#define EXPORT_MEMBER  "export"   /* This member of the master's response has the text. */

/* Appends the export. It omits the root access key, the sign-in secret, and the access keys of
 * `larder offsite token`. Returns false, and appends nothing, if account_links_list() fails. */
[[nodiscard]] bool account_export(const struct account_table *table, const char *guards,
                                  struct buf *out);

/* Appends an export without the access keys and groups that have expired at `now_ms`, and without
 * the service accounts of omitted access keys other than the root's. `kept` is an empty table, and
 * receives the other entries. Returns false if the text is invalid. */
[[nodiscard]] bool account_export_keep_valid(const char *export, uint64_t now_ms, struct buf *out,
                                             struct account_table *kept);

/* An entry is an access key, a group or a policy. */
struct account_import_report {
    uint64_t added, kept, revoked, refused;
    const char *notes; /* It has a line for each entry that now differs from the file. */
};
void wire_account_import_report(struct wire *wire, struct account_import_report *report);

struct account_import {
    const struct buf *file;
    const char *guards; /* The guards that the store has now. */
    /* Accepts missing guards, policies that depend on tags, and removed policies and groups. */
    bool force;
    bool has_tags; /* The objects were restored with their tags, so policies may depend on those. */
    /* The remaining members are the results, and start as zeros. The caller frees the buffers. */
    struct account_import_report report;
    struct buf notes;
    struct account_table added;
};

/* Adds the file's entries to `table`, which must have all entries that are in force. If the file as
 * a whole is refused, it appends the reason to `why`. */
[[nodiscard]] enum status account_import(struct account_import *import, struct account_table *table,
                                         struct buf *why);
/* Frees and zeroes the results. */
void account_import_clear(struct account_import *import);
