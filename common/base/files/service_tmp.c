/* Recognizes a service's private temporary directories by their mounts (service_tmp.h). */
#include "common/base/files/service_tmp.h"

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Finds the mount of the longest leading part of `path` that exists. */
static bool find_mount(const char *path, unsigned long long *id)
{
    char copy[PATH_MAX];
    struct statx info;
    (void)snprintf(copy, sizeof copy, "%s", path);
    for (char *part = copy; statx(AT_FDCWD, part, 0, STATX_MNT_ID, &info) != 0;
         part = dirname(part))
        if (!strcmp(part, ".") || !strcmp(part, "/"))
            return false;

    *id = info.stx_mnt_id;
    return info.stx_mask & STATX_MNT_ID;
}

bool service_tmp_contains(const char *path)
{
    unsigned long long id;
    if (!find_mount(path, &id))
        return false;

    /*
     * systemd mounts a directory named systemd-private-* over /tmp. Only this table has the source
     * of such a bind mount.
     */
    FILE *table = fopen("/proc/self/mountinfo", "re");
    if (!table)
        return false;

    bool is_private = false;
    char *line = NULL, source[1024];
    for (size_t size = 0; getline(&line, &size, table) > 0;)
        if (strtoull(line, NULL, 10) == id && sscanf(line, "%*s %*s %*s %1023s", source) == 1)
            is_private = strstr(source, "/systemd-private-") != NULL;

    free(line);
    (void)fclose(table);
    return is_private;
}

bool service_tmp_check(const char *program, const char *dir)
{
    if (access(dir, F_OK) == 0 || !service_tmp_contains(dir))
        return true;
    (void)fprintf(stderr,
                  "%s: cannot use %s, because systemd would delete it whenever the service stops "
                  "(PrivateTmp=). Give a directory below /var/lib/larder\n",
                  program, dir);
    return false;
}
