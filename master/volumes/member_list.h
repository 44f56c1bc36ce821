/*
 * This module keeps a list of all the store's volumes on each volume (larder-files(5), 'Members').
 * A backup of the index lacks the volumes that were added later, so `larder verify --repair` and
 * `larder rebuild` find them in this list. The module runs on the event loop of the health checks.
 */
#pragma once

#include <stddef.h>

struct member_list;
struct worker;

[[nodiscard]] struct member_list *member_list_new(struct worker *worker);
/* Cancels the requests that are in progress. */
void member_list_free(struct member_list *list);

/* Brings the list up to date with the table of volumes. */
void member_list_update(struct member_list *list);
/* Sends the list to the volume at this position in the table, unless the volume has it already. The
 * master must own the volume. */
void member_list_send(struct member_list *list, size_t volume);
/* Returns true if the volume lacks the current list, unless the last attempt to send it failed. */
[[nodiscard]] bool member_list_is_pending(const struct member_list *list, size_t volume);
