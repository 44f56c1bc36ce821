/*
 * A private directory in /dev/shm, which exists while a supervisor runs. The machine's Unix sockets
 * are in such a directory, so that no data disk can delay a connection. Its secrets may be in
 * another (security/secrets_memory.h).
 */
#pragma once

#include "tools/larder/terminal/memory_paths.h"

struct memory_dir {
    char path[40]; /* "" if there is no directory. */
    int fd;        /* Holds a lock, which shows that the directory is in use. */
};

/* Creates the directory, and removes those with the same prefix that killed supervisors have left.
 * The prefix is followed by the first six characters of `name`, or by random ones if that is NULL
 * or taken. On failure, it prints nothing, and sets errno. */
[[nodiscard]] bool memory_dir_create(struct memory_dir *dir, const char *prefix, const char *name);
/* Deletes the directory, if there is one, with everything in it. */
void memory_dir_remove(struct memory_dir *dir);
