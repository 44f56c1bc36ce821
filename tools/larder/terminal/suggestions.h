/* Suggests what to type instead of a command that larder does not have. */
#pragma once

#include <stddef.h>

struct buf;

/* Returns a sentence that names larder's equivalent of a command of mc, aws, Garage or the shell,
 * or NULL. `words` are the unknown command and its arguments, followed by NULL. */
const char *suggestions_equivalent(char *const *words);

/* Appends those of the names that `word` most resembles, as in "'larder stat' or 'larder status'".
 * It appends nothing if no name is similar. */
void suggestions_add_similar(struct buf *out, const char *word, const char *const *names,
                             size_t count);
