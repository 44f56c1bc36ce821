/* Searches /proc for the supervisor, which keeps each of its directories open. */
#include "tools/larder/terminal/running_store.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"

/* Returns whether the file DIR/NAME, with DIR relative to `at`, contains the text. */
static bool contains(int at, const char *dir, const char *name, const char *text)
{
    SCOPED_BUF path = {}, content = {};
    buf_addf(&path, "%s/%s", dir, name);
    return !durable_read(at, path.data, &content) && strstr(buf_text(&content), text);
}

static bool shares_namespace(const char *pid, const char *kind)
{
    char path[PATH_MAX];
    struct stat ours, theirs;
    (void)snprintf(path, sizeof path, "/proc/self/ns/%s", kind);
    if (stat(path, &ours) != 0)
        return false;

    (void)snprintf(path, sizeof path, "/proc/%s/ns/%s", pid, kind);
    return stat(path, &theirs) == 0 && ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
}

static bool is_own(int at, const char *path)
{
    struct stat info;
    return fstatat(at, path, &info, 0) == 0 && info.st_uid == geteuid();
}

/* Returns whether the process is a supervisor of this user, in the same namespaces.
 * Another user's process does not count, even for root, because its client.conf could make this
 * command write to any file. In a container, addresses and paths have another meaning. */
static bool is_own_server(int proc, const char *pid)
{
    return is_own(proc, pid) && contains(proc, pid, "comm", "larder-server\n") &&
           shares_namespace(pid, "net") && shares_namespace(pid, "mnt");
}

/* Returns whether the directory and its client.conf belong to this user. The owner of the process
 * does not prove that, because anyone can start a set-user-ID program with a directory open. */
static bool is_own_directory(int at, const char *dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/client.conf", dir);
    return is_own(at, dir) && is_own(at, path);
}

/* Finds a directory that the process has open, and whose client.conf has the default address. */
static bool find_open_directory(const char *pid, struct buf *dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "/proc/%s/fd", pid);
    DIR *fds = opendir(path);
    if (!fds)
        return false;

    for (const struct dirent *fd; !dir->len && (fd = readdir(fds));) {
        ssize_t len = readlinkat(dirfd(fds), fd->d_name, path, sizeof path);
        if (len > 0 && is_own_directory(dirfd(fds), fd->d_name) &&
            contains(dirfd(fds), fd->d_name, "client.conf", "\nmaster = http://127.0.0.1:3000\n"))
            buf_add(dir, path, (size_t)len);
    }

    (void)closedir(fds);
    return dir->len > 0;
}

bool running_store_find(struct buf *dir)
{
    const char *config_dir = getenv("LARDER_CONFIG_DIR");
    DIR *proc = config_dir && !*config_dir ? NULL : opendir("/proc");
    bool found = false;
    buf_clear(dir);
    if (!proc)
        return false;

    for (const struct dirent *entry; !found && (entry = readdir(proc));)
        if (is_own_server(dirfd(proc), entry->d_name))
            found = find_open_directory(entry->d_name, dir);
    (void)closedir(proc);
    return found;
}
