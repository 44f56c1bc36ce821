/* This file checks the first component of a path for the syntax of a shell. */
#include "common/base/files/unexpanded.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

const char *unexpanded_check(const char *path)
{
    if (*path != '~' && *path != '$')
        return NULL;

    char first[NAME_MAX + 1];
    (void)snprintf(first, sizeof first, "%.*s", (int)strcspn(path, "/"), path);
    if (access(first, F_OK) == 0)
        return NULL;

    return *path == '~' ? "begins with ~, which only a shell expands. Write the full path"
                        : "begins with a variable, which only a shell expands. Write the full path";
}
