/*
 * The rules by which lasting links (common/access/accounts/link_entry.h) are added, listed and
 * removed. These functions do no I/O.
 */
#pragma once

#include "common/access/accounts/account_table.h"
#include "common/base/status.h"
#include "common/protocol/links.h"

/* The second limit is reached first only if the objects have very long keys. */
enum { LINKS_MAX = 200, LINKS_BYTES_MAX = 112 * 1024 };

struct link_accounts {
    struct account_table *table;        /* The stored accounts. */
    const struct account_table *others; /* The accounts of a separate file, which hide those. */
    uint64_t now_ms;
};

/* Adds a link, and makes it the only item of the zeroed `added`, whose memory the caller frees. If
 * `creator` is NULL, the link belongs to the administrator's access key. On failure, it appends the
 * reason to `why`. */
[[nodiscard]] enum status links_add(const struct link_accounts *accounts,
                                    const struct link_change *change, const char *creator,
                                    struct link_list *added, struct buf *why);
[[nodiscard]] enum status links_revoke(struct account_table *table,
                                       const struct link_change *change, struct buf *why);

/* Removes the links that have expired, or whose creator is removed, disabled, expired or rotated.
 * They have stopped working already, so this alone does not mark the table as changed. Returns
 * false if the line of a link or of its creator is invalid. The table must not be stored then. */
[[nodiscard]] bool links_remove_ended(const struct link_accounts *accounts);
/* Fills a zeroed list with the table's links. Returns false if a link's line or policy is invalid.
 * The caller frees the list's memory in both cases. */
[[nodiscard]] bool links_list(const struct account_table *table, struct link_list *list);
