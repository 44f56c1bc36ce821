/* Resolves each name one folder at a time, so that no symbolic link can lead out of the tree. */
#include "tools/larder/offsite/medium/tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/text.h"

#define FOLDER_FLAGS (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

enum missing_folders { FOLDERS_MUST_EXIST, FOLDERS_ARE_CREATED };

static int fail_with(int error)
{
    errno = error;
    return -1;
}

/* Closes a descriptor other than the root, and keeps errno. */
static void release(int root, int descriptor)
{
    int error = errno;
    if (descriptor >= 0 && descriptor != root)
        (void)close(descriptor);
    errno = error;
}

/* Returns whether errno says that there is nothing of the wanted kind under a name. */
static bool is_absent(void)
{
    return errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENAMETOOLONG;
}

/* --- Names --- */

bool tree_is_valid_name(const char *name)
{
    for (const char *part = name;; part++) {
        size_t len = strcspn(part, "/");
        if (!len || text_equals(part, len, ".") || text_equals(part, len, ".."))
            return false;

        part += len;
        if (!*part)
            return true;
    }
}

static const char *last_part(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash ? slash + 1 : name;
}

static int open_folder(int parent, const char *part, size_t len, enum missing_folders missing)
{
    char name[PATH_MAX];
    if (len >= sizeof name)
        return fail_with(ENAMETOOLONG);
    memcpy(name, part, len);
    name[len] = '\0';

    int folder = openat(parent, name, FOLDER_FLAGS);
    if (folder >= 0 || errno != ENOENT || missing == FOLDERS_MUST_EXIST)
        return folder;

    if (mkdirat(parent, name, 0700) && errno != EEXIST)
        return -1;
    return openat(parent, name, FOLDER_FLAGS);
}

/* Opens the folder that has the name's last part. Pass the result to release(). */
static int open_parent(int root, const char *name, enum missing_folders missing)
{
    if (!tree_is_valid_name(name))
        return fail_with(missing == FOLDERS_MUST_EXIST ? ENOENT : EINVAL);

    int folder = root;
    for (const char *slash; folder >= 0 && (slash = strchr(name, '/')); name = slash + 1) {
        int parent = folder;
        folder = open_folder(parent, name, (size_t)(slash - name), missing);
        release(root, parent);
    }
    return folder;
}

/* --- Files --- */

/* The second check and the flags cover a file that is exchanged after the first check. */
static int open_regular(int folder, const char *name)
{
    struct stat facts;
    if (fstatat(folder, name, &facts, AT_SYMLINK_NOFOLLOW))
        return -1;
    if (!S_ISREG(facts.st_mode))
        return fail_with(ENOENT);

    int file = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (file < 0)
        return -1;

    int error = fstat(file, &facts) ? errno : 0;
    if (!error && S_ISREG(facts.st_mode))
        return file;
    (void)close(file);
    return fail_with(error ? error : ENOENT);
}

int tree_open(int root, const char *name)
{
    int folder = open_parent(root, name, FOLDERS_MUST_EXIST);
    int file = folder < 0 ? -1 : open_regular(folder, last_part(name));
    release(root, folder);
    return file < 0 && is_absent() ? fail_with(ENOENT) : file;
}

int tree_create(int root, const char *name)
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;
    int folder = open_parent(root, name, FOLDERS_ARE_CREATED);
    if (folder < 0)
        return -1;

    int file = openat(folder, last_part(name), flags, 0600);
    if (file < 0 && errno == EEXIST && !unlinkat(folder, last_part(name), 0))
        file = openat(folder, last_part(name), flags, 0600);
    release(root, folder);
    return file;
}

bool tree_rename(int root, const char *from, const char *to)
{
    int source = open_parent(root, from, FOLDERS_MUST_EXIST);
    int destination = source < 0 ? -1 : open_parent(root, to, FOLDERS_ARE_CREATED);
    int result = -1;
    if (destination >= 0)
        result = renameat(source, last_part(from), destination, last_part(to));

    release(root, source);
    release(root, destination);
    return !result;
}

static int unlink_name(int root, const char *name, int flags)
{
    int folder = open_parent(root, name, FOLDERS_MUST_EXIST);
    int result = folder < 0 ? -1 : unlinkat(folder, last_part(name), flags);
    release(root, folder);
    return result;
}

bool tree_unlink(int root, const char *name)
{
    int result = unlink_name(root, name, 0);
    return !result || is_absent() || errno == EISDIR;
}

void tree_remove_folders(int root, const char *name)
{
    SCOPED_BUF path = {};
    buf_adds(&path, name);
    for (const char *slash; (slash = strrchr(buf_text(&path), '/'));) {
        buf_truncate(&path, (size_t)(slash - path.data));
        if (unlink_name(root, buf_text(&path), AT_REMOVEDIR) && errno != ENOENT)
            return;
    }
}

/* --- Listing --- */

static bool list_folder(int parent, const char *name, struct buf *path,
                        const struct tree_listing *listing);

/* `path` ends with the entry's name. An entry may vanish, because a job can prune meanwhile. */
static bool list_entry(int folder, const struct dirent *entry, struct buf *path,
                       const struct tree_listing *listing)
{
    struct stat facts = {.st_mode = S_IFDIR};
    if (entry->d_type != DT_DIR && fstatat(folder, entry->d_name, &facts, AT_SYMLINK_NOFOLLOW))
        return errno == ENOENT;

    if (S_ISDIR(facts.st_mode))
        return list_folder(folder, entry->d_name, path, listing);
    if (S_ISREG(facts.st_mode))
        listing->each(listing->arg, path->data, (uint64_t)facts.st_size);
    return true;
}

static bool list_entries(DIR *folder, struct buf *path, const struct tree_listing *listing)
{
    const size_t len = path->len;
    for (;;) {
        buf_truncate(path, len);
        errno = 0;
        const struct dirent *entry = readdir(folder);
        if (!entry)
            return !errno;

        bool is_skipped = !len && listing->skips && listing->skips(entry->d_name);
        if (is_skipped || !tree_is_valid_name(entry->d_name))
            continue;

        if (len)
            buf_addc(path, '/');
        buf_adds(path, entry->d_name);
        if (path->len >= PATH_MAX) {
            errno = ENAMETOOLONG;
            return false;
        }
        if (!list_entry(dirfd(folder), entry, path, listing))
            return false;
    }
}

static bool list_folder(int parent, const char *name, struct buf *path,
                        const struct tree_listing *listing)
{
    int descriptor = openat(parent, name, FOLDER_FLAGS);
    if (descriptor < 0)
        return path->len && is_absent();

    DIR *folder = fdopendir(descriptor);
    if (!folder) {
        release(parent, descriptor);
        return false;
    }

    bool is_listed = list_entries(folder, path, listing);
    int error = errno;
    (void)closedir(folder);
    errno = error;
    return is_listed;
}

bool tree_list(int root, struct buf *path, const struct tree_listing *listing)
{
    if (!path->len)
        return list_folder(root, ".", path, listing);

    int parent = open_parent(root, path->data, FOLDERS_MUST_EXIST);
    if (parent < 0)
        return is_absent();

    bool is_listed = list_folder(parent, last_part(path->data), path, listing);
    release(root, parent);
    return is_listed;
}
