/* `larder status` has two layouts. */
#pragma once

struct store_status;
struct volume_list;

/* Prints the status for scripts. They parse it, so lines may be added, but must not change. */
void layout_for_pipe(const struct store_status *status, const struct volume_list *volumes);

/* Prints the status for a person at a terminal with this many columns. */
void layout_for_terminal(const struct store_status *status, const struct volume_list *volumes,
                         unsigned columns, bool verbose);
