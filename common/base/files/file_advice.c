/*
 * This file finds out why a file or a data directory cannot be used, and words the cause and the
 * remedy for an operator. The explain_*() functions return true if they have found a cause.
 *
 * A directory is examined only after the program has failed to use it. Checking it in advance could
 * reject a setup that works, such as a directory that is read-only except for its subdirectories.
 */
#include "common/base/files/file_advice.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"

enum { USER_SIZE = 64, SEARCH_DEPTH = 2 };

static const char *user_name(uid_t uid, char name[USER_SIZE])
{
    char strings[4096];
    struct passwd entry, *found = NULL;
    if (getpwuid_r(uid, &entry, strings, sizeof strings, &found) == 0 && found)
        (void)snprintf(name, USER_SIZE, "%s", found->pw_name);
    else
        (void)snprintf(name, USER_SIZE, "%u", (unsigned)uid);
    return name;
}

/* Removes components from the end of `path` until stat() succeeds. */
static void find_visible(char path[PATH_MAX], struct stat *info)
{
    while (stat(path, info) != 0 && strcmp(path, ".") != 0 && strcmp(path, "/") != 0) {
        const char *parent = dirname(path);
        memmove(path, parent, strlen(parent) + 1);
    }
}

static void add_denial(struct buf *cause, const char *verb, const char *path,
                       const struct stat *info)
{
    char user[USER_SIZE], owner[USER_SIZE];
    buf_addf(cause, "%s: user %s may not %s %s, which is owned by %s and has mode %03o",
             strerror(EACCES), user_name(geteuid(), user), verb, path,
             user_name(info->st_uid, owner), (unsigned)info->st_mode & 0777);
}

/* Recognizes a directory that systemd hides from the service. ProtectHome= covers such a directory
 * with one that has no permissions, so chmod cannot help. */
static bool explain_hidden(const char *path, const struct stat *info, struct buf *cause)
{
    bool is_home = !strcmp(path, "/root") || !strcmp(path, "/home") || !strcmp(path, "/run/user");
    if (!is_home || (info->st_mode & 0777))
        return false;
    buf_addf(cause, "%s: systemd hides %s from this service (ProtectHome=)", strerror(EACCES),
             path);
    return true;
}

const char *file_advice_unreadable(const char *path, int err)
{
    static thread_local char text[768];
    char visible[PATH_MAX];
    struct stat info = {};
    SCOPED_BUF out = {};

    if (err == EACCES) {
        (void)snprintf(visible, sizeof visible, "%s", path);
        find_visible(visible, &info);
        if (explain_hidden(visible, &info, &out)) {
            buf_adds(&out, ". Move the file to /etc/larder, and let the group larder read it");
        } else {
            add_denial(&out, strcmp(visible, path) == 0 ? "read" : "enter", visible, &info);
            buf_adds(&out,
                     ". Give this user access with chown, chgrp or chmod, or run the command as "
                     "a user who has access");
        }
    } else {
        bool wrong_path = err == ENOENT || err == ENOTDIR || err == EISDIR;
        buf_addf(&out, "%s%s", strerror(err), wrong_path ? ". Check the path" : "");
    }

    (void)snprintf(text, sizeof text, "%s", buf_text(&out));
    return text;
}

/* --- Data directories --- */

struct diagnosis {
    const char *dir;
    struct buf *cause, *remedy;
};

/* Appends advice with this user's numeric ID, because a container's host does not know the names of
 * the container's users. */
static void add_user_id(const struct diagnosis *d)
{
    buf_addf(d->remedy, "; for a container, give the host's directory to user %u",
             (unsigned)geteuid());
}

static bool explain_read_only(const struct diagnosis *d, const char *path)
{
    buf_addf(d->cause, "%s is on a file system that is mounted read-only", path);
    buf_adds(d->remedy, "mount it read-write (dmesg shows whether a disk error has made it "
                        "read-only); under systemd, add the directory to ReadWritePaths=, as "
                        "larder-install(7) describes");
    return true;
}

/* Explains why stat() of the directory has failed with errno `err`. It looks for the cause in the
 * longest leading part of the path for which stat() succeeds. */
static bool explain_absent(const struct diagnosis *d, int err)
{
    char visible[PATH_MAX], copy[PATH_MAX], user[USER_SIZE];
    struct stat info = {}, link;

    (void)snprintf(visible, sizeof visible, "%s", d->dir);
    (void)snprintf(copy, sizeof copy, "%s", d->dir);
    find_visible(visible, &info);
    const char *parent = dirname(copy);

    if (err == ENOTDIR) {
        buf_addf(d->cause, "%s is not a directory", visible);
        buf_adds(d->remedy, "correct the path");
    } else if (err == EACCES && explain_hidden(visible, &info, d->cause)) {
        buf_adds(d->remedy,
                 "choose another directory, or see larder-install(7), 'Manage the service'");
    } else if (err == EACCES) {
        add_denial(d->cause, "enter", visible, &info);
        buf_adds(d->remedy, "give this user access to it with chmod, or choose another directory");
        add_user_id(d);
    } else if (err != ENOENT) {
        buf_addf(d->cause, "%s cannot be examined: %s", d->dir, strerror(err));
        buf_adds(d->remedy, err == ELOOP || err == ENAMETOOLONG
                                ? "correct the path"
                                : "check the disk and its mount; dmesg shows disk errors");
    } else if (lstat(d->dir, &link) == 0) {
        buf_addf(d->cause, "%s is a symbolic link whose target does not exist", d->dir);
        buf_adds(d->remedy, "mount the disk that it points to, or correct the link");
    } else if (strcmp(visible, parent) != 0) {
        buf_addf(d->cause, "the parent directory %s does not exist", parent);
        buf_addf(d->remedy,
                 "check the path and that its disk is mounted, or create it with 'mkdir -p %s'",
                 parent);
    } else if (eaccess(parent, W_OK | X_OK) == 0) {
        return false;
    } else if (errno == EROFS) {
        return explain_read_only(d, parent);
    } else {
        add_denial(d->cause, "create a directory in", parent, &info);
        buf_addf(d->remedy, "create it as root with 'install -d -o %s %s'",
                 user_name(geteuid(), user), d->dir);
        add_user_id(d);
    }
    return true;
}

/* Searches `path`, and up to `depth` levels below it, for an entry that this user may not access.
 * Files are replaced by renaming, so only directories and lock files have to be writable. */
static bool explain_access(const struct diagnosis *d, const char *path, unsigned depth)
{
    char user[USER_SIZE];
    struct stat info;
    if (stat(path, &info) != 0)
        return false;

    const char *name = strrchr(path, '/');
    bool writes = S_ISDIR(info.st_mode) || (name && strcasecmp(name, "/lock") == 0);
    if (eaccess(path, R_OK | (writes ? W_OK : 0) | (S_ISDIR(info.st_mode) ? X_OK : 0)) != 0) {
        if (errno == EROFS)
            return explain_read_only(d, path);
        if (errno != EACCES)
            return false;

        add_denial(d->cause, eaccess(path, R_OK) == 0 ? "write to" : "read", path, &info);

        if (info.st_uid == geteuid()) {
            buf_addf(d->remedy, "run 'chmod -R u+rwX %s'", d->dir);
        } else {
            buf_addf(d->remedy, "run 'chown -R %s %s' as root, or run the program as the owner",
                     user_name(geteuid(), user), d->dir);
            add_user_id(d);
        }
        return true;
    }

    DIR *dir = depth ? opendir(path) : NULL;
    bool found = false;
    for (const struct dirent *entry; dir && !found && (entry = readdir(dir));) {
        char child[PATH_MAX];
        if (entry->d_name[0] != '.' && strcmp(entry->d_name, "lost+found") != 0 &&
            snprintf(child, sizeof child, "%s/%s", path, entry->d_name) < (int)sizeof child)
            found = explain_access(d, child, depth - 1);
    }
    if (dir)
        (void)closedir(dir);
    return found;
}

/*
 * Examines a data directory that exists. If the program keeps its files in `subdir`, only that
 * subdirectory is searched. If it is missing, only the data directory itself is checked.
 */
static bool explain_present(const struct diagnosis *d, const char *subdir)
{
    char path[PATH_MAX];
    struct stat info;
    bool has_subdir = subdir &&
                      snprintf(path, sizeof path, "%s/%s", d->dir, subdir) < (int)sizeof path &&
                      stat(path, &info) == 0 && eaccess(d->dir, R_OK) == 0;
    const char *top = has_subdir ? path : d->dir;

    if (stat(top, &info) != 0 || S_ISDIR(info.st_mode))
        return explain_access(d, top, subdir && !has_subdir ? 0 : SEARCH_DEPTH);

    buf_addf(d->cause, "%s is not a directory", top);
    buf_adds(d->remedy, "correct the path, or move that file away");
    return true;
}

bool file_advice_directory(const char *dir, const char *subdir, enum status st, struct buf *cause,
                           struct buf *remedy)
{
    const struct diagnosis diagnosis = {dir, cause, remedy};
    struct stat info;
    if (st == ST_LOCKED || st == ST_FOREIGN || st == ST_NO_MEMORY)
        return false;

    if (st == ST_BUSY) {
        buf_adds(cause, strerror(EMFILE));
        buf_adds(remedy, "raise the limit with 'ulimit -n', or with LimitNOFILE= under systemd");
        return true;
    }
    if (st == ST_NO_SPACE) {
        buf_addf(cause, "the file system of %s has no space left", dir);
        buf_adds(remedy, "free some space there; check 'df', 'df -i' and any disk quota");
        return true;
    }

    if (stat(dir, &info) != 0)
        return explain_absent(&diagnosis, errno);
    return explain_present(&diagnosis, subdir);
}
