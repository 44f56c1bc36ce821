/* Creates and removes the directory for Unix sockets; see socket_dir.h. */
#include "tools/larder/server/processes/socket_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/larder/terminal/output.h"

#define PREFIX "/dev/shm/larder-sockets."

enum { ATTEMPTS = 3 };

/* Returns a locked descriptor, or -1 if the directory is in use, is gone, or is another user's. */
static int lock_directory(const char *path)
{
    struct stat info;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return fd;

    bool is_locked = flock(fd, LOCK_EX | LOCK_NB) == 0;
    if (is_locked && !fstat(fd, &info) && info.st_nlink && info.st_uid == geteuid())
        return fd;

    (void)close(fd);
    return -1;
}

/* Deletes the directory and its sockets, and closes `fd`. It does nothing if `fd` is -1. */
static void remove_locked(const char *path, int fd)
{
    if (fd < 0)
        return;

    DIR *files = fdopendir(fd);
    for (const struct dirent *file; files && (file = readdir(files));)
        if (file->d_type == DT_SOCK)
            (void)unlinkat(fd, file->d_name, 0);

    (void)rmdir(path);
    if (files)
        (void)closedir(files);
    else
        (void)close(fd);
}

static void remove_abandoned(void)
{
    glob_t found = {};
    if (!glob(PREFIX "??????", GLOB_NOSORT, NULL, &found))
        for (size_t i = 0; i < found.gl_pathc; i++)
            remove_locked(found.gl_pathv[i], lock_directory(found.gl_pathv[i]));
    globfree(&found);
}

void socket_dir_create(struct socket_dir *dir)
{
    remove_abandoned();

    /* Another supervisor may take the new directory for an abandoned one before it is locked. */
    for (int i = 0; i < ATTEMPTS; i++) {
        (void)stpcpy(dir->path, PREFIX "XXXXXX");
        if (!mkdtemp(dir->path))
            continue;
        dir->fd = lock_directory(dir->path);
        if (dir->fd >= 0)
            return;
    }

    output_error("cannot create a directory in /dev/shm: %s. The servers of this machine use "
                 "TCP instead of Unix sockets, which takes more CPU time",
                 strerror(errno));
    dir->path[0] = '\0';
}

void socket_dir_remove(struct socket_dir *dir)
{
    if (dir->path[0])
        remove_locked(dir->path, dir->fd);
    dir->path[0] = '\0';
}
