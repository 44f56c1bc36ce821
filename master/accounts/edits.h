/* Reads and edits the accounts and policies, for the routes that manage them. */
#pragma once

#include "common/access/accounts/account_groups.h"
#include "common/access/accounts/account_request.h"

struct link_change;
struct link_list;
struct master;

/* Fills a zeroed table with the stored entries and the entries of this master's --credentials file.
 * Returns NULL on success, and otherwise the reason for the failure. The caller frees the table in
 * both cases. */
[[nodiscard]] const char *accounts_read_all(const struct master *master,
                                            struct account_table *table);

/* Returns false, and appends the reason to `why`, if the policy cannot be enforced. For the other
 * arguments, see policy_parse_stored(). */
[[nodiscard]] bool accounts_check_policy(const char *document, const char *dialect,
                                         struct buf *ignored, struct buf *why);

/* Checks a request and applies it. Call it once in the `edit` of accounts_change(). It fails like
 * account_request_apply(). */
[[nodiscard]] enum status accounts_apply_request(const struct master *master,
                                                 struct account_table *table,
                                                 const struct account_request *request,
                                                 struct buf *why);
/* Likewise for a change of a group. It fails like account_groups_apply(). */
[[nodiscard]] enum status accounts_apply_group(const struct master *master,
                                               struct account_table *table,
                                               const struct group_change *change, struct buf *why);
/* Likewise for a lasting link. See links_add() for `creator` and `added`. */
[[nodiscard]] enum status accounts_apply_link(const struct master *master,
                                              struct account_table *table,
                                              const struct link_change *change, const char *creator,
                                              struct link_list *added, struct buf *why);
/* Calls links_remove_ended() with this master's file and time. Returns ST_CORRUPT if that fails,
 * or an error of accounts_merge_file(). The table must not be stored after an error. */
[[nodiscard]] enum status accounts_remove_ended_links(const struct master *master,
                                                      struct account_table *table);
