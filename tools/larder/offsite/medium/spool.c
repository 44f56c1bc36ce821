/* Creates, empties and deletes the temporary directories of a remote medium. */
#include "tools/larder/offsite/medium/spool.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/offsite/medium/scratch.h"

#define PREFIX "larder-spool-"

enum { OPEN_DIRECTORIES = 16, ATTEMPTS = 3 };

/* Opens and locks a spool of this user. Returns -1 if another process holds it, or has held and
 * deleted it. */
static int lock_spool(const char *path)
{
    int root = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (root < 0)
        return -1;

    struct stat facts;
    bool is_own = !fstat(root, &facts) && facts.st_uid == geteuid() && !(facts.st_mode & 077);
    if (is_own && !flock(root, LOCK_EX | LOCK_NB) && !access(path, F_OK))
        return root;

    int error = is_own ? errno : EPERM;
    (void)close(root);
    errno = error;
    return -1;
}

static int remove_entry(const char *path, const struct stat *facts, int kind, struct FTW *place)
{
    (void)facts;
    (void)kind;
    return place->level ? remove(path) : 0;
}

static bool remove_contents(const char *path)
{
    return !nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
}

static void delete_spool(const char *path, int root)
{
    if (remove_contents(path))
        (void)rmdir(path);
    (void)close(root);
}

void spool_delete_abandoned(void)
{
    DIR *directory = opendir(scratch_directory());
    if (!directory)
        return;

    for (const struct dirent *entry; (entry = readdir(directory));) {
        if (!text_after_prefix(entry->d_name, PREFIX))
            continue;

        SCOPED_BUF path = {};
        buf_addf(&path, "%s/%s", scratch_directory(), entry->d_name);
        int root = lock_spool(path.data);
        if (root >= 0)
            delete_spool(path.data, root);
    }
    (void)closedir(directory);
}

bool spool_open(struct spool *spool)
{
    char parent[PATH_MAX];
    if (!realpath(scratch_directory(), parent))
        return scratch_fail();

    /* Another process may take a new spool for an abandoned one, until it is locked. */
    for (int i = 0; i < ATTEMPTS; i++) {
        buf_addf(&spool->path, "%s/" PREFIX "XXXXXX", parent);
        spool->root = mkdtemp(spool->path.data) ? lock_spool(spool->path.data) : -1;
        if (spool->root >= 0)
            return true;
        buf_clear(&spool->path);
    }
    return scratch_fail();
}

bool spool_clear(const struct spool *spool)
{
    return remove_contents(spool->path.data) ? true : scratch_fail();
}

void spool_close(struct spool *spool)
{
    if (spool->path.len)
        delete_spool(spool->path.data, spool->root);
    buf_free(&spool->path);
}

bool spool_can_hold(const char *name)
{
    for (const char *at = name; *at; at++)
        if ((unsigned char)*at < ' ' || *at == '\x7f')
            return false;

    /* These begin U+201B, the control pictures, and the full-width forms of '.' and '/'. */
    return text_is_utf8(name) && !strstr(name, "\xe2\x80\x9b") && !strstr(name, "\xe2\x90") &&
           !strstr(name, "\xef\xbc\x8e") && !strstr(name, "\xef\xbc\x8f");
}
