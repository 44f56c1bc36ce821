/* `larder status` has two layouts. `volumes` is the array in the master's /admin/volumes. */
#ifndef LARDER_TOOLS_LAYOUTS_H
#define LARDER_TOOLS_LAYOUTS_H

#include <stdbool.h>

struct json;

/* Prints the status for scripts. They parse it, so lines may be added, but must not change. */
void layout_for_pipe(const struct json *status, const struct json *volumes);

/* Prints the status for a person at a terminal with this many columns. */
void layout_for_terminal(const struct json *status, const struct json *volumes, unsigned columns,
                         bool verbose);

#endif
