/* Keeps words that were meant for an option from becoming new disks in the working directory. */
#pragma once

#include "tools/larder/server/machine.h"

/* A word that follows a list, could be part of it, and is not an existing directory. */
struct stray_word {
    const char *word, *option; /* Both are NULL if there is none. */
};

/* Call this before options_parse(), which reorders the arguments. It fails if a word is certainly a
 * mistake, and otherwise fills in `stray`. */
[[nodiscard]] bool stray_words_find(int argc, char **argv, struct stray_word *stray);
/* Prints an error and returns false if there is a stray word, unless it is the only directory. It
 * also refuses a directory with an unexpanded tilde or variable. */
[[nodiscard]] bool stray_words_check(const struct stray_word *stray,
                                     const struct server_options *options);
