/*
 * This file finds the volumes that share a drive, such as its partitions. They form a "drive
 * group", and placement avoids a second replica in a group (larder-design(7), 'Placement').
 */
#include <string.h>
#include <sys/param.h>

#include "master/volumes/layout.h"
#include "master/volumes/volumes_state.h"

/* Returns the drives on which the volume stores objects. The list is empty if the drives of a disk
 * that works are not known. */
static struct drives collect_drives(const struct volumes *volumes, const struct volume *volume)
{
    struct drives all = {};
    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        if (!layout_holds_objects(volume, volumes->subvolumes, disk->name))
            continue;
        if (!disk->drives.count && volume_readable(disk->state))
            return (struct drives){};

        for (size_t n = 0; n < disk->drives.count; n++)
            drives_add(&all, disk->drives.ids[n]);
    }
    return all;
}

static void merge_groups(struct volumes *volumes, size_t a, size_t b)
{
    for (size_t i = 0; a != b && i < volumes->count; i++)
        if (volumes->list[i]->drive_group == MAX(a, b))
            volumes->list[i]->drive_group = MIN(a, b);
}

/* A volume whose drives are not known would seem to share none, and so would get a replica of every
 * object. Placement therefore ignores the groups if such a volume has responded. */
void volumes_group_drives(struct volumes *volumes)
{
    for (size_t i = 0; i < volumes->count; i++) {
        struct volume *volume = volumes->list[i];
        volume->drive_group = i;
        for (size_t j = 0; j < i && !volume->facts.removed; j++) {
            const struct volume *other = volumes->list[j];
            if (!other->facts.removed && drives_overlap(&volume->drives, &other->drives))
                merge_groups(volumes, volume->drive_group, other->drive_group);
        }
    }

    size_t known = 0, groups = 0;
    bool has_unknown = false;
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed)
            continue;
        has_unknown |= volume->hides_drives;
        known += volume->drives.count > 0;
        groups += volume->drives.count > 0 && volume->drive_group == i;
    }
    volumes->has_drive_groups = !has_unknown && groups > 1 && groups < known;
}

static bool has_working_disk(const struct volumes *volumes, const struct volume *volume)
{
    for (size_t i = 0; i < volume->subvolume_count; i++)
        if (volume_readable(volume->subvolumes[i].state) &&
            layout_holds_objects(volume, volumes->subvolumes, volume->subvolumes[i].name))
            return true;
    return volume->subvolume_count == 0; /* A WebDAV server reports no disks. */
}

void volumes_note_drives(struct volumes *volumes, struct volume *volume)
{
    struct drives drives = collect_drives(volumes, volume);
    bool hides_drives = !drives.count;
    if (!has_working_disk(volumes, volume))
        return;
    if (hides_drives == volume->hides_drives &&
        memcmp(&drives, &volume->drives, sizeof drives) == 0)
        return;

    bool had_groups = volumes->has_drive_groups;
    volume->drives = drives;
    volume->hides_drives = hides_drives;
    volumes_group_drives(volumes);
    if (had_groups || volumes->has_drive_groups) {
        volumes->zoning_changes++;
        volumes_reopen_zones(volumes);
    }
}
