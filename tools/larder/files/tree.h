/* Directories on this machine. Below the one that was named no symbolic link is followed. */
#ifndef LARDER_TOOLS_TREE_H
#define LARDER_TOOLS_TREE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "common/base/attr.h"

struct tree_entry {
    const char *path;  /* begins with the directory that is walked */
    const char *below; /* the rest of it */
    int error;         /* an errno: it, or the directory of this path, cannot be read */
    struct stat is;
};

/* False ends the walk. */
typedef bool tree_visit(void *arg, const struct tree_entry *entry);

/* Visits all below `top` that is no directory, in no order. Memory grows with the depth alone. */
void tree_walk(const char *top, tree_visit *visit, void *arg);

/* Opens a directory, and makes it as `mkdir -p` does. -1: errno. */
int tree_make(const char *path) MUST_CHECK;

/* Opens the directory that `path` lies in, below `top`, and makes what is missing of it. *name is
 * the last part of the path: "" behind a '/'. -1: errno, which is EINVAL for a path with "//", "."
 * or "..", and ENOTDIR where a file or a link is in the way. */
int tree_enter(int top, const char *path, const char **name) MUST_CHECK;

/* What stands behind the last '/', or all of it. */
const char *tree_name(const char *path);

/* Whether it is relative, and without ".", ".." and "//". */
bool tree_is_plain(const char *path);

#endif
