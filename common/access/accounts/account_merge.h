/*
 * The rules by which a credentials file changes the stored accounts (account_table.h). A *mirror*
 * is a credentials file to which `larder server` writes a copy of those accounts.
 *
 * The table is the only source of truth. A mirror that nobody has edited changes nothing, whatever
 * its age and origin, and an edit is a request that the table may refuse. The exception is a table
 * that is missing or doubtful, for which the mirror stands in.
 *
 * A master applies the same rules to its own file in memory. An edit is therefore in force on that
 * master even while it cannot be stored.
 *
 * No file sets the sign-in secret (web_session.h), because an old file could otherwise revive
 * sessions that have been ended. A mirror that replaces the table removes that secret, because the
 * table may have missed the end of its sessions too. The same holds for lasting links
 * (link_entry.h).
 */
#pragma once

#include "common/access/accounts/account_details.h"
#include "common/access/accounts/account_table.h"
#include "common/base/status.h"

/* In the response to a merge, this text is followed by the table's `refused`. */
#define ACCOUNTS_REFUSED "#refused="

[[nodiscard]] bool account_line_is_root(const char *line); /* Accepts NULL. */

/* How a credentials file relates to the stored accounts. */
enum account_source {
    /* The file's accounts exist in addition to the stored ones, and hide those of the same name. */
    SOURCE_SEPARATE,
    /* The file is a copy of the table, which may have been edited (revision_line.h). Without a
     * revision line, it removes and revives nothing. */
    SOURCE_MIRROR,
    /* The file is never written. The lines that differ from its last import count. */
    SOURCE_IMPORT
};
#define ACCOUNT_SOURCES "separate|mirror|import"

/* Applies the content of a credentials file. A file without accounts changes nothing. If the file
 * is invalid, it appends the reason to `why`. Returns ST_CORRUPT if the merge depends on a stored
 * line that is invalid, and ST_INTERNAL if OpenSSL lacks SHA-256. After any failure, the table must
 * not be used any more. */
[[nodiscard]] enum status account_merge(struct account_table *table, const struct buf *content,
                                        enum account_source source, struct buf *why);
