/* Searches /proc/locks, because no system call reports the holder of a flock(). */
#include "tools/larder/server/disks/lock_holder.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

/* A line reads "1: FLOCK  ADVISORY  WRITE PID MAJOR:MINOR:INODE 0 EOF". */
#define EXCLUSIVE_LOCK ": FLOCK  ADVISORY  WRITE "

pid_t lock_holder_find(int fd)
{
    struct stat info;
    if (fstat(fd, &info))
        return 0;

    char file[64];
    (void)snprintf(file, sizeof file, " %02x:%02x:%ju ", major(info.st_dev), minor(info.st_dev),
                   (uintmax_t)info.st_ino);

    FILE *locks = fopen("/proc/locks", "re");
    if (!locks)
        return 0;

    char line[256];
    long holder = 0;
    while (!holder && fgets(line, sizeof line, locks)) {
        const char *kind = strstr(line, EXCLUSIVE_LOCK);
        if (kind && strstr(line, file))
            holder = strtol(kind + strlen(EXCLUSIVE_LOCK), NULL, 10);
    }
    (void)fclose(locks);
    return holder > 0 ? (pid_t)holder : 0;
}
