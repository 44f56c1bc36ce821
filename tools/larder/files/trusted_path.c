/* Resolves a path one component at a time. See trusted_path.h. */
#include "tools/larder/files/trusted_path.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LINKS_MAX = 40 };

/* Replaces `path` with the link's target, followed by `rest`. Returns 0 or an errno. */
static int expand_link(int link, const char *rest, char path[PATH_MAX])
{
    char joined[PATH_MAX];
    ssize_t len = readlinkat(link, "", joined, sizeof joined);
    if (len < 0)
        return errno;
    if ((size_t)len + 1 + strlen(rest) >= sizeof joined)
        return ENAMETOOLONG;

    (void)snprintf(joined + len, sizeof joined - (size_t)len, "/%s", rest);
    memcpy(path, joined, strlen(joined) + 1);
    return 0;
}

int trusted_path_open(const char *typed, int *dir)
{
    char path[PATH_MAX], *rest = path;
    (void)snprintf(path, sizeof path, "%s", typed);

    int at = AT_FDCWD, error = *path ? 0 : ENOENT;
    for (unsigned links = 0; !error && rest;) {
        /* An empty component is the root at the start of the path, and otherwise changes
         * nothing. */
        const char *empty = rest == path ? "/" : ".";
        const char *name = strsep(&rest, "/");
        int next = openat(at, *name ? name : empty, O_PATH | O_NOFOLLOW | O_CLOEXEC);

        /*
         * Move into a directory, or continue with a trusted link's target. `unused` is whichever of
         * the two descriptors is no longer needed.
         */
        int unused = next;
        struct stat info;
        if (next < 0 || fstat(next, &info)) {
            error = errno;
        } else if (S_ISLNK(info.st_mode)) {
            bool is_trusted = !info.st_uid || info.st_uid == geteuid();
            if (is_trusted && ++links < LINKS_MAX)
                error = expand_link(next, rest ? rest : "", path);
            else
                error = ELOOP;
            rest = path;
        } else {
            unused = at;
            at = next;
        }

        if (unused >= 0)
            (void)close(unused);
    }

    if (!error) {
        *dir = openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (*dir < 0)
            error = errno;
    }
    if (at >= 0)
        (void)close(at);
    return error;
}
