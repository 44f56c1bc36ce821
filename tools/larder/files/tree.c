/*
 * Walks and creates local directory trees for recursive uploads and downloads; see tree.h.
 * Directories are created one component at a time with mkdirat() and openat(), so that each
 * component can be checked for a symbolic link.
 */
#include "tools/larder/files/tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"

enum { PORTION_BYTES = 2 * 1024 * 1024 };

/* Some of the names in a directory, and usually all. */
struct portion {
    struct buf names; /* Each name is followed by a NUL. */
    char **sorted;    /* These point into `names`. */
    size_t count;
};

struct walk {
    /* The current path. A name is appended only after opendir() has accepted the path, which is
     * then shorter than PATH_MAX. The name therefore always fits. */
    char path[PATH_MAX + NAME_MAX + 2];
    struct tree_entry entry;
    tree_visit *visit;
    void *arg;
};

static bool report(struct walk *walk, int error)
{
    walk->entry.error = error;
    return walk->visit(walk->arg, &walk->entry);
}

static bool is_dots(const char *name, size_t len)
{
    return (len == 1 || len == 2) && name[0] == '.' && name[len - 1] == '.';
}

/* Appends the name and a NUL. A directory's name gets a slash, so that it sorts like the paths
 * below it. If the file system does not report the type, only the order suffers. */
static void add_name(struct buf *names, const struct dirent *found)
{
    buf_adds(names, found->d_name);
    if (found->d_type == DT_DIR)
        buf_addc(names, '/');
    buf_addc(names, 0);
}

static int by_bytes(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Reads and sorts the next names of a directory. Returns an errno value, or 0. The names that were
 * read before an error are kept. */
static int read_portion(DIR *dir, struct portion *portion)
{
    size_t count = 0;
    int error = 0;
    while (portion->names.len < PORTION_BYTES) {
        errno = 0;
        const struct dirent *found = readdir(dir);
        if (!found) {
            error = errno;
            break;
        }
        if (!is_dots(found->d_name, strlen(found->d_name))) {
            add_name(&portion->names, found);
            count++;
        }
    }

    portion->sorted = xcalloc(count, sizeof *portion->sorted);
    char *name = portion->names.data;
    for (; portion->count < count; name += strlen(name) + 1)
        portion->sorted[portion->count++] = name;
    qsort(portion->sorted, count, sizeof *portion->sorted, by_bytes);
    return error;
}

static bool walk_directory(struct walk *walk);

/* Visits one name of a portion, after writing it to `end`, which points into `walk->path`. */
static bool walk_name(struct walk *walk, char *end, const char *name)
{
    if (snprintf(end, NAME_MAX + 1, "%.*s", (int)strcspn(name, "/"), name) > NAME_MAX)
        return report(walk, ENAMETOOLONG);
    if (lstat(walk->path, &walk->entry.stat) != 0)
        return report(walk, errno);
    if (S_ISDIR(walk->entry.stat.st_mode))
        return walk_directory(walk);
    return report(walk, 0);
}

/*
 * Visits everything below `walk->path`, to which it appends each name in place. Returns false if
 * the visitor has ended the walk.
 */
static bool walk_directory(struct walk *walk)
{
    DIR *dir = opendir(walk->path);
    if (!dir)
        return report(walk, errno);

    char *end = strchr(walk->path, 0);
    if (end[-1] != '/')
        *end++ = '/';
    if (!walk->entry.relative)
        walk->entry.relative = end;

    bool more = true;
    int error = 0;
    for (bool is_full = true; is_full && more && !error;) {
        struct portion portion = {.names = {}};
        error = read_portion(dir, &portion);
        is_full = portion.names.len >= PORTION_BYTES;

        for (size_t i = 0; more && i < portion.count; i++)
            more = walk_name(walk, end, portion.sorted[i]);
        free(portion.sorted);
        buf_free(&portion.names);
    }
    (void)closedir(dir);

    *end = 0;
    if (more && error)
        more = report(walk, error);
    return more;
}

void tree_walk(const char *top, tree_visit *visit, void *arg)
{
    struct walk walk = {.visit = visit, .arg = arg};
    walk.entry.path = walk.path;
    (void)snprintf(walk.path, sizeof walk.path, "%s", top);
    (void)walk_directory(&walk);
}

/* Creates a directory if it does not exist, and opens it. Returns -1 and sets errno if either step
 * fails. */
static int make_and_open(int dir, const char *name, int flags)
{
    if (mkdirat(dir, name, 0777) != 0 && errno != EEXIST)
        return -1;
    return openat(dir, name, O_PATH | O_DIRECTORY | O_CLOEXEC | flags);
}

/* Creates and opens each component of `path` that starts before `end`, beginning in the directory
 * `top`. Returns the descriptor of the last one, or -1 with errno set. */
static int descend(int top, const char *path, const char *end, int flags)
{
    int dir = openat(top, *path == '/' ? "/" : ".", O_PATH | O_CLOEXEC);
    while (dir >= 0 && (path += strspn(path, "/")) < end) {
        size_t len = strcspn(path, "/");
        char *part = xstrndup(path, len);
        int next = make_and_open(dir, part, flags);

        int error = errno;
        free(part);
        (void)close(dir);
        errno = error;

        dir = next;
        path += len;
    }
    return dir;
}

int tree_make(const char *path)
{
    errno = ENOENT;
    if (!*path)
        return -1;
    return descend(AT_FDCWD, path, strchr(path, 0), 0);
}

bool tree_is_normalized(const char *path)
{
    while (*path) {
        size_t len = strcspn(path, "/");
        if (len == 0 || is_dots(path, len))
            return false;
        path += len + (path[len] == '/');
    }
    return true;
}

int tree_enter(int top, const char *path, const char **name)
{
    *name = tree_name(path);
    errno = EINVAL;
    if (!tree_is_normalized(path))
        return -1;
    return descend(top, path, *name, O_NOFOLLOW);
}

const char *tree_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}
