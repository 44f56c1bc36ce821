/* Compares the master's list of volumes with this machine's directories. See live_disks.h. */
#include "tools/larder/recovery/recover/live_disks.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/table.h"
#include "common/format/owner.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/volume_health.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/old_disk.h"

/* Adds a volume or a disk that cannot be used to `skipped`. */
static enum status skip(struct live_disks *disks, const char *location, bool is_given_up)
{
    struct option_list *list = &disks->skipped;
    char **items = (char **)grow_list((void *)list->items, list->count, &disks->skipped_capacity,
                                      sizeof *items);
    if (!items)
        return ST_NO_MEMORY;
    list->items = items;
    char *copy = strdup(location);
    items[list->count++] = copy;
    if (!is_given_up)
        disks->unavailable = copy;
    return copy ? ST_OK : ST_NO_MEMORY;
}

/* Adds the disk to `local` if it is in the volume directory `dir` of this machine. Other machines
 * use the same paths, so a directory counts only if it has the disk's identity. */
static enum status add_if_local(struct live_disks *disks, struct live_disk *disk, const char *dir,
                                const struct disk_health *health)
{
    SCOPED_BUF path = {}, id = {};
    struct live_disk *list = grow_list(disks->local, disks->count, &disks->capacity, sizeof *list);
    if (!list)
        return ST_NO_MEMORY;
    disks->local = list;

    buf_addf(&path, "%s/%s", dir, health->name);
    disk->fd = open(buf_text(&path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disk->fd < 0)
        return ST_OK;

    disk->reserve = health->free > health->usable ? health->free - health->usable : 0;
    bool is_read =
        *health->id && !fstat(disk->fd, &disk->stat) && !durable_read(disk->fd, ".larder/id", &id);
    if (is_read && !strncmp(buf_text(&id), health->id, IDENTITY_SIZE))
        list[disks->count++] = *disk;
    else
        (void)close(disk->fd);
    return ST_OK;
}

/* Sorts each of the volume's disks into `skipped`, `local` or `remote_ids`. */
static enum status add_volume(struct live_disks *disks, struct http_fetcher *fetcher,
                              const struct listed_volume *volume)
{
    SCOPED_VOLUME_HEALTH health = {};
    char why[VOLUME_WHY];
    enum status st = ST_UNAVAILABLE;
    if (volume_readable(volume->now.state))
        st = volume_get_health(fetcher, volume->address, 0, &health, why);
    if (st == ST_NOT_FOUND) {
        disks->has_webdav = true; /* Such a volume has no health report. */
        return ST_OK;
    }
    if (st)
        return skip(disks, volume->name, false);

    for (size_t i = 0; i < health.disk_count && !st; i++) {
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
            st = skip(disks, disk.location, listed && listed->given_up);
            continue;
        }

        if (owner_parse(&owner, *reported->owner ? reported->owner : reported->other))
            memcpy(disks->store, owner.store, sizeof disks->store);

        /* The disk can be local only if a running server has locked its volume's directory here. */
        size_t before = disks->count;
        if (old_disk_is_locked(health.dir, "."))
            st = add_if_local(disks, &disk, health.dir, reported);
        if (disks->count == before)
            buf_addf(&disks->remote_ids, "%s ", reported->id);
    }

    return buf_ok(&disks->remote_ids) ? st : ST_NO_MEMORY;
}

enum status live_disks_find(struct live_disks *disks, struct client *client)
{
    SCOPED_VOLUME_LIST volumes = {};
    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher)
        return ST_NO_MEMORY;

    enum status st = inventory_fetch_list(&volumes, client);
    for (size_t i = 0; i < volumes.count && !st; i++)
        st = add_volume(disks, fetcher, &volumes.items[i]);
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
