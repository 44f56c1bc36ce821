/*
 * The directory for the Unix sockets of this machine's servers (common/http/http_local.h). It is in
 * /dev/shm, so no data disk can delay a connection. Its name is random, so no other user can create
 * it first, and no other store shares it.
 */
#pragma once

struct socket_dir {
    char path[40]; /* "" if there is no directory. The servers then use TCP. */
    int fd;        /* Holds a lock, which shows that the directory is in use. */
};

/* Creates the directory, if that is possible and the installed servers can use it. Also removes the
 * directories that killed supervisors have left. Prints a message if /dev/shm is unusable. */
void socket_dir_create(struct socket_dir *dir);
void socket_dir_remove(struct socket_dir *dir);
