/*
 * Recognizes a directory such as ~/store that no shell has expanded. larder does not expand it
 * either, because a service and its administrator read the same file with different homes.
 */
#ifndef LARDER_COMMON_TILDE_H
#define LARDER_COMMON_TILDE_H

#include <stdbool.h>
#include <string.h>
#include <unistd.h>

/* This phrase follows the quoted path. */
#define TILDE_ADVICE "begins with ~, which only a shell expands. Write the full path"

/* A directory that is really called ~ stays usable, because earlier releases have created it. */
static inline bool tilde_is_mistake(const char *path)
{
    return *path == '~' && strcspn(path, "/") == 1 && access("~", F_OK) != 0;
}

#endif
