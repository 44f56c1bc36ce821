/* Compares the master's list of volumes with this machine's directories. See live_disks.h. */
#include "tools/larder/recovery/recover/live_disks.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/format/owner.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/volume_health.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/response.h"

/* Adds a volume or a disk that cannot be used to `skipped`. */
static void skip(struct live_disks *disks, const char *location, bool is_given_up)
{
    struct option_list *list = &disks->skipped;
    list->items = (char **)grow_list((void *)list->items, list->count, &disks->skipped_capacity,
                                     sizeof *list->items);
    char *copy = xstrdup(location);
    list->items[list->count++] = copy;
    if (!is_given_up)
        disks->unavailable = copy;
}

/* Adds the disk to `local` if it is in the volume directory `dir` of this machine. Other machines
 * use the same paths, so a directory counts only if it has the disk's identity. */
static void add_if_local(struct live_disks *disks, struct live_disk *disk, const char *dir,
                         const struct disk_health *health)
{
    SCOPED_BUF path = {}, id = {};
    disks->local = grow_list(disks->local, disks->count, &disks->capacity, sizeof *disk);

    buf_addf(&path, "%s/%s", dir, health->name);
    disk->fd = open(buf_text(&path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disk->fd < 0)
        return;

    disk->reserve = health->free > health->usable ? health->free - health->usable : 0;
    bool is_read =
        *health->id && !fstat(disk->fd, &disk->stat) && !durable_read(disk->fd, ".larder/id", &id);
    if (is_read && !strncmp(buf_text(&id), health->id, IDENTITY_SIZE))
        disks->local[disks->count++] = *disk;
    else
        (void)close(disk->fd);
}

/* Sorts each of the volume's disks into `skipped`, `local` or `remote_ids`. */
static void add_volume(struct live_disks *disks, struct http_fetcher *fetcher,
                       const struct listed_volume *volume)
{
    SCOPED_VOLUME_HEALTH health = {};
    char why[VOLUME_WHY];
    enum status st = ST_UNAVAILABLE;
    if (volume_readable(volume->now.state))
        st = volume_get_health(fetcher, volume->address, 0, &health, why);
    if (st == ST_NOT_FOUND) {
        disks->has_webdav = true; /* Such a volume has no health report. */
        return;
    }
    if (st) {
        skip(disks, volume->name, false);
        return;
    }

    for (size_t i = 0; i < health.disk_count; i++) {
        const struct disk_health *reported = &health.disks[i];
        const struct listed_disk *listed = volume_list_disk(volume, reported->name);
        struct live_disk disk = {.accepts_files = listed && !listed->unused &&
                                                  volume_writable(listed->now.state) &&
                                                  volume_writable(volume->now.state)};
        struct owner owner;
        (void)snprintf(disk.location, sizeof disk.location, "%s%s%s", volume->name,
                       *reported->name ? "/" : "", reported->name);

        if (reported->state == SUBVOLUME_MISSING ||
            (listed && (listed->given_up || !volume_readable(listed->now.state)))) {
            skip(disks, disk.location, listed && listed->given_up);
            continue;
        }

        if (owner_parse(&owner, *reported->owner ? reported->owner : reported->other))
            memcpy(disks->store, owner.store, sizeof disks->store);

        /* The disk can be local only if a running server has locked its volume's directory here. */
        size_t before = disks->count;
        if (old_disk_is_locked(health.dir, "."))
            add_if_local(disks, &disk, health.dir, reported);
        if (disks->count == before)
            buf_addf(&disks->remote_ids, "%s ", reported->id);
    }
}

enum status live_disks_find(struct live_disks *disks, struct client *client)
{
    SCOPED_VOLUME_LIST volumes = {};
    struct http_fetcher *fetcher = response_fetcher_new();
    if (!fetcher)
        return ST_IO;

    enum status st = inventory_fetch_list(&volumes, client);
    for (size_t i = 0; i < volumes.count && !st; i++)
        add_volume(disks, fetcher, &volumes.items[i]);
    http_fetcher_free(fetcher);
    return st;
}

void live_disks_free(struct live_disks *disks)
{
    for (size_t i = 0; i < disks->count; i++)
        (void)close(disks->local[i].fd);
    for (size_t i = 0; i < disks->skipped.count; i++)
        free(disks->skipped.items[i]);
    free((void *)disks->skipped.items);
    free(disks->local);
    buf_free(&disks->remote_ids);
}

uint64_t live_disk_space(const struct live_disk *disk)
{
    struct statvfs fs;

    /* Only root and the owner of the disk's directory can create files as that owner. */
    bool may_write = disk->accepts_files && (!geteuid() || geteuid() == disk->stat.st_uid);
    if (!may_write || fstatvfs(disk->fd, &fs))
        return 0;

    uint64_t bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
    return bytes > disk->reserve ? bytes - disk->reserve : 0;
}
