/*
 * Works on the files below the open directory `root`, whose content is not trusted. No function
 * follows a symbolic link, opens a device, or accepts a name that leads out of the tree. They print
 * nothing, and set errno if they return false or -1.
 */
#pragma once

#include "tools/larder/offsite/medium/medium.h"

/* Returns whether a name is relative, and has no empty part, no "." and no "..". */
[[nodiscard]] bool tree_is_valid_name(const char *name);

/* Opens a regular file for reading. If anything else has the name, errno is ENOENT. */
[[nodiscard]] int tree_open(int root, const char *name);
/* Creates a private file and its folders. It first unlinks any file of that name. */
[[nodiscard]] int tree_create(int root, const char *name);
/* Renames a file, and creates the folders of its new name. */
[[nodiscard]] bool tree_rename(int root, const char *from, const char *to);
/* Deletes a file, which may be missing. */
bool tree_unlink(int root, const char *name);
/* Deletes as many of the folders above a name as are empty. */
void tree_remove_folders(int root, const char *name);

struct tree_listing {
    bool (*skips)(const char *folder); /* It judges the folders at the top, and may be NULL. */
    medium_listed *each;
    void *arg;
};

/* Reports the regular files below the folder `path`, which may be missing, and is empty for the
 * root. After a failure, `path` names what could not be read. */
[[nodiscard]] bool tree_list(int root, struct buf *path, const struct tree_listing *listing);
