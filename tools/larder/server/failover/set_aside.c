/* Searches the disks for volumes that were set aside; see set_aside.h. */
#include "tools/larder/server/failover/set_aside.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/buf.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/returning.h"

#define PATTERN SET_ASIDE_PREFIX "*"

enum { PATTERNS_MAX = 300 }; /* The status has space for this many bytes in its advice. */

static uint64_t fingerprint_directories(const struct membership *members)
{
    uint64_t fingerprint = 0;
    for (size_t i = 0; i < members->disk_count; i++) {
        struct stat info;
        if (directories_uses(&members->disks[i]) && fstat(members->disks[i].fd, &info) == 0)
            fingerprint +=
                info.st_nlink + (uint64_t)info.st_mtim.tv_sec + (uint64_t)info.st_mtim.tv_nsec;
    }
    return fingerprint;
}

static int is_old_volume(const struct dirent *entry)
{
    return fnmatch(PATTERN, entry->d_name, 0) == 0;
}

static bool has_old_volume(const struct disk *disk)
{
    struct dirent **entries = NULL;
    int count = scandirat(disk->fd, ".", &entries, is_old_volume, NULL);
    for (int i = 0; i < count; i++)
        free(entries[i]);
    free((void *)entries);
    return count > 0;
}

/* Appends the disk's pattern, with a backslash before each character that a shell would act on. */
static void add_pattern(struct buf *text, const struct disk *disk)
{
    if (text->len)
        buf_addc(text, ' ');
    for (const char *at = disk->path; *at; at++)
        buf_addf(text, "%s%c", strchr(" \t!\"#$&'()*;<>?[\\]^`{|}", *at) ? "\\" : "", *at);
    buf_adds(text, "/" PATTERN);
}

void set_aside_update(struct set_aside *found, const struct membership *members)
{
    SCOPED_BUF text = {};
    uint64_t fingerprint = fingerprint_directories(members);
    if (fingerprint == found->fingerprint)
        return;

    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]) && has_old_volume(&members->disks[i]))
            add_pattern(&text, &members->disks[i]);

    found->fingerprint = fingerprint;
    (void)snprintf(found->patterns, sizeof found->patterns, "%s",
                   text.len <= PATTERNS_MAX ? buf_text(&text) : "DIR/" PATTERN);
}
