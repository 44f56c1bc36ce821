/* Prints what an access key can do, for `larder key show`, and what an edit has let users do. */
#pragma once

#include "tools/larder/api/access.h"

/* On failure, it appends the reason to `why`. */
[[nodiscard]] bool key_show_run(struct client *client, const char *name, bool json,
                                struct buf *why);
/* Prints the gains of a successful edit to standard error, if there are any. */
void key_show_gains(const struct preview *preview);
