/* Searches the top levels of a directory for volumes. See old_volumes.h. */
#include "tools/larder/recovery/recover/old_volumes.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/format/owner.h"
#include "tools/larder/files/trusted_path.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/recover/live_disks.h"
#include "tools/larder/terminal/output.h"

enum { DEPTH_MAX = 8 }; /* This finds "var/lib/larder/volume/sv00/aa/bb" on an old system disk. */

/* A directory has `fts_number` set if it is an old volume, and `fts_pointer` if a running server
 * uses anything in it. */
struct search {
    struct old_volumes *old;
    const struct live_disks *live;
    /* Whether an old volume was found, whether a directory was skipped because a running server
     * uses it, and whether an error has ended the search. */
    bool is_found, has_live, is_refused;
    int error; /* The errno of the last directory that could not be read, or 0. */
};

/* Returns whether the directory could be the "aa" or the "bb" of a replica's path. */
static bool is_branch(const FTSENT *dir)
{
    return dir->fts_level > 0 && dir->fts_namelen == 2 &&
           strspn(dir->fts_name, "0123456789abcdef") == 2;
}

/*
 * Returns whether the directory is one of the store's local disks, or a volume server has locked
 * it.
 */
static bool is_live(const struct live_disks *live, const FTSENT *dir)
{
    for (size_t i = 0; i < live->count; i++)
        if (live->local[i].stat.st_dev == dir->fts_statp->st_dev &&
            live->local[i].stat.st_ino == dir->fts_statp->st_ino)
            return true;
    return old_disk_is_locked(dir->fts_path, ".") ||
           (dir->fts_level == FTS_ROOTLEVEL && old_disk_is_locked(dir->fts_path, ".."));
}

/* Returns whether the directory is an index that a running master has locked. */
static bool is_open_index(const FTSENT *dir)
{
    char path[PATH_MAX];
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    (void)snprintf(path, sizeof path, "%s/LOCK", dir->fts_path);
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return false;

    bool is_held = !fcntl(fd, F_GETLK, &lock) && lock.l_type != F_UNLCK;
    (void)close(fd);
    return is_held;
}

/* Sets `doubt` if the store may be using the volume although it is not locked. A disk that is in
 * use shows no lock if a WebDAV server serves it, or if it is a subvolume of a server in a
 * container. Comparing it with the store would compare it with itself. */
static void check_identity(struct search *search, int volume)
{
    SCOPED_BUF id = {};
    const struct buf *ids = &search->live->remote_ids;
    if (search->live->has_webdav)
        search->old->doubt =
            "larder cannot tell whether one of the store's WebDAV servers uses it.\n"
            "The store can read every object, so you may erase it if you are sure that none does.";
    else if (!durable_read(volume, ".larder/id", &id) && id.len >= IDENTITY_SIZE &&
             memmem(buf_text(ids), ids->len, id.data, IDENTITY_SIZE))
        search->old->doubt =
            "it has the identity of a disk that the store is using.\n"
            "You need not keep it if you are sure that it is only a copy of that disk.";
}

/* Adds a directory once. It is an ancestor of the current entry, whose path is `path`. */
static void add_volume(struct search *search, FTSENT *dir, const char *path)
{
    SCOPED_BUF name = {}, text = {};
    struct owner owner;
    int len = (int)dir->fts_pathlen;
    if (dir->fts_number)
        return;
    dir->fts_number = 1;

    buf_addf(&search->old->paths, "%.*s%c", len, path, 0);
    search->is_found = true;

    buf_addf(&name, "%.*s", len, path);
    int fd, error = trusted_path_open(buf_text(&name), &fd);
    if (error) {
        output_error("cannot open %.*s: %s", len, path,
                     error == ELOOP ? "its path has a link that belongs to another user. If you "
                                      "trust that link, make it yours with 'chown -h'"
                                    : strerror(error));
        search->is_refused = true;
        return;
    }

    check_identity(search, fd);
    enum status st = durable_read(fd, ".larder/" OWNER_FILE, &text);
    (void)close(fd);

    /* Refuse the volume only if both stores are known, and differ. */
    if (st || !owner_parse(&owner, buf_text(&text)) || !*search->live->store ||
        !strcmp(owner.store, search->live->store))
        return;
    output_error("cannot recover from %.*s, because it belongs to another store, in which it was "
                 "%s. Keep the disk, and run this command on a machine of that store",
                 len, path, owner.location);
    search->is_refused = true;
}

/* Records what the directory shows, and returns true if it is worth entering. A volume is
 * recognized by ".larder", or by "aa/bb" because a copy of a volume may lack ".larder". */
static bool visit(struct search *search, FTSENT *dir)
{
    if (is_branch(dir) && is_branch(dir->fts_parent)) {
        add_volume(search, dir->fts_parent->fts_parent, dir->fts_path);
    } else if (dir->fts_level > 0 && !strcmp(dir->fts_name, ".larder")) {
        add_volume(search, dir->fts_parent, dir->fts_path);
    } else if (is_live(search->live, dir) || is_open_index(dir)) {
        search->has_live = true;
        for (FTSENT *above = dir; above->fts_level >= FTS_ROOTLEVEL; above = above->fts_parent)
            above->fts_pointer = search;
    } else {
        /* The "aa" directories of a volume that has been found need no search. */
        bool is_known = is_branch(dir) && dir->fts_parent->fts_number;
        return dir->fts_level < DEPTH_MAX && !is_known;
    }
    return false;
}

static void explain_none(const struct search *search, const char *dir)
{
    /* A directory that cannot be read may be an old volume beside the live one. */
    bool has_unreadable = search->error == EACCES || search->error == EIO;
    if (search->has_live && !has_unreadable)
        output_error("cannot recover from %s, because a running store uses it. Mount the old disk "
                     "at another path, such as /mnt/old, and give that path",
                     dir);
    else if (search->error)
        output_error("cannot search %s: %s. %s", dir, strerror(search->error),
                     search->error == EACCES ? "Run this command as root"
                                             : "Mount the old disk, and give its mount point");
    else
        output_error("cannot recover from %s, because it contains no volume. Check that the old "
                     "disk is mounted, and give its mount point",
                     dir);
}

bool old_volumes_add(struct old_volumes *old, char *dir, const struct live_disks *live)
{
    struct search search = {.old = old, .live = live};
    FTS *tree = fts_open((char *[]){dir, NULL}, FTS_LOGICAL, NULL);
    search.error = tree ? 0 : errno;

    for (FTSENT *entry; tree && !search.is_refused && (entry = fts_read(tree));) {
        if (entry->fts_info == FTS_D && !visit(&search, entry))
            (void)fts_set(tree, entry, FTS_SKIP);
        else if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_NS)
            search.error = entry->fts_errno;
        else if (entry->fts_info == FTS_DP && entry->fts_number && entry->fts_pointer)
            old->doubt = "a running server uses a directory inside the old volume.\n"
                         "The store needs none of the old volume's own objects.";
    }
    if (tree)
        (void)fts_close(tree);

    if (!search.is_found)
        explain_none(&search, dir);
    return search.is_found && !search.is_refused;
}

bool old_volumes_contain(const struct old_volumes *old, const char *path)
{
    const char *volume = buf_text(&old->paths);
    for (const char *end = volume + old->paths.len; volume < end; volume += strlen(volume) + 1) {
        size_t len = strlen(volume);
        while (len && volume[len - 1] == '/')
            len--;
        if (!strncmp(path, volume, len) && path[len] == '/' && path[len + strspn(path + len, "/")])
            return true;
    }
    return false;
}

void old_volumes_name(const struct old_volumes *old, struct buf *out)
{
    const char *volume = buf_text(&old->paths);
    for (const char *end = volume + old->paths.len; volume < end; volume += strlen(volume) + 1)
        if (!old_volumes_contain(old, volume))
            buf_addf(out, "%s%s", out->len ? ", " : "", volume);
}
