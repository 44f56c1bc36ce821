/* These functions render the console's pages for groups, in the same way as those of pages.h. In
 * all of them, `list` is the master's list of accounts. */
#pragma once

#include "common/protocol/groups.h"
#include "tools/larder/console/pages.h"

/* Sorts a group's members and policies, which group_names_have() and page_group() require. */
void group_sort_names(struct group *group);
bool group_names_have(const struct group_names *sorted, const char *name);

/* Appends the table of all groups. */
void page_add_groups(struct buf *out, const struct json *list);
/* Appends the row of an access key's form that links to its groups, if it has any. */
void page_add_memberships(struct buf *out, const struct json *list, const struct json *account);
/* Appends the field for the groups of an access key. `chosen` is separated by commas. */
void page_add_groups_field(struct buf *out, const struct json *list, const char *chosen);
/* Shows a form with the values of `group`. `was` is the group before the user's edits, or NULL for
 * a new group. */
void page_group(struct console_page *page, const struct json *list, const struct group *group,
                const struct group *was);
/* Asks whether to remove a group. */
void page_confirm_group(struct console_page *page, const struct group *group);
