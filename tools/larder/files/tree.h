/*
 * Walks and creates directory trees on the local machine. Symbolic links are never followed below
 * the directory that the user named.
 */
#pragma once

#include <sys/stat.h>

struct tree_entry {
    const char *path; /* The entry's path, which begins with the directory being walked. */
    /* The part of `path` after that directory, or NULL if that directory itself cannot be
     * opened. */
    const char *relative;
    int error; /* An errno value if the file or directory at `path` cannot be read, or 0. */
    struct stat stat;
};

/* Called for each entry. Returns false to end the walk. */
typedef bool tree_visit(void *arg, const struct tree_entry *entry);

/* Calls `visit` for everything below `top` that is not a directory. A directory is passed to
 * `visit` only if it cannot be read.
 *
 * The paths usually come in bytewise order, as keys do in a listing. A huge directory is sorted in
 * several portions, so memory use depends only on the depth of the tree. */
void tree_walk(const char *top, tree_visit *visit, void *arg);

/* Creates a directory and its parents, like `mkdir -p`. Returns its descriptor, or -1 with errno
 * set. */
[[nodiscard]] int tree_make(const char *path);

/*
 * Opens the parent directory of `path`, relative to `top`, and creates any missing directories.
 * Sets *name to the last component, which is "" if the path ends in '/'.
 *
 * Returns a descriptor, or -1 with errno set. The error is EINVAL if tree_is_normalized() rejects
 * the path, and ENOTDIR if a file or a symbolic link is in the way.
 */
[[nodiscard]] int tree_enter(int top, const char *path, const char **name);

/* Returns the part of the path after the last '/', or the entire path if it has none. */
const char *tree_name(const char *path);

/* Returns whether the path is relative and has no ".", ".." or empty components. A trailing '/' is
 * allowed. */
bool tree_is_normalized(const char *path);
