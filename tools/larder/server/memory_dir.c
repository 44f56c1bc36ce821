/* Creates, locks and removes the directories in /dev/shm. */
#include "tools/larder/server/memory_dir.h"

#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"

enum { ATTEMPTS = 3, OPEN_DIRECTORIES = 4 };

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

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    (void)remove(path);
    return 0;
}

/* Deletes the directory and its contents, and closes `fd`. It does nothing if `fd` is -1. */
static void remove_locked(const char *path, int fd)
{
    struct stat info;
    if (fd < 0)
        return;

    /* If the directory has been deleted, another user may have taken its name. */
    if (!fstat(fd, &info) && info.st_nlink)
        (void)nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
    (void)close(fd);
}

static void remove_abandoned(const char *prefix)
{
    SCOPED_BUF pattern = {};
    glob_t found = {};
    buf_addf(&pattern, "%s??????", prefix);

    if (!glob(buf_text(&pattern), GLOB_NOSORT, NULL, &found))
        for (size_t i = 0; i < found.gl_pathc; i++)
            remove_locked(found.gl_pathv[i], lock_directory(found.gl_pathv[i]));
    globfree(&found);
}

static bool make_directory(struct memory_dir *dir, const char *prefix, const char *name)
{
    (void)snprintf(dir->path, sizeof dir->path, "%s%.6s", prefix, name ? name : "XXXXXX");
    return name ? mkdir(dir->path, 0700) == 0 : mkdtemp(dir->path) != NULL;
}

bool memory_dir_create(struct memory_dir *dir, const char *prefix, const char *name)
{
    remove_abandoned(prefix);

    /* Another supervisor may take the new directory for an abandoned one before it is locked. */
    for (int i = 0; i < ATTEMPTS; i++) {
        if (!make_directory(dir, prefix, i ? NULL : name))
            continue;
        dir->fd = lock_directory(dir->path);
        if (dir->fd >= 0)
            return true;
    }

    dir->path[0] = '\0';
    return false;
}

void memory_dir_remove(struct memory_dir *dir)
{
    if (dir->path[0])
        remove_locked(dir->path, dir->fd);
    dir->path[0] = '\0';
}
