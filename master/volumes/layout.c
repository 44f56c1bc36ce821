/* This file adds up a volume's free space, and warns if its disks do not match --subvolumes. */
#include "master/volumes/layout.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "master/volumes/disks.h"
#include "master/volumes/volumes_state.h"

enum { NAMES_MAX = 4 }; /* The most disks that a warning names. */

bool layout_uses(unsigned subvolumes, const char *disk)
{
    size_t number = disks_number(disk);
    return subvolumes == 1 ? !*disk : number && number <= subvolumes;
}

bool layout_holds_objects(const struct volume *volume, unsigned subvolumes, const char *disk)
{
    size_t reported = 0;
    if (*disk || subvolumes == 1)
        return layout_uses(subvolumes, disk);

    for (size_t i = 0; i < volume->subvolume_count; i++)
        reported += layout_uses(subvolumes, volume->subvolumes[i].name);
    return reported < subvolumes;
}

/* Returns true if the volume's disk at index `i` holds objects, and has reported its space. */
static bool counts_for_space(const struct volume *volume, unsigned subvolumes, size_t i)
{
    const struct subvolume_report *disk = &volume->subvolumes[i];
    return disk->total && disk->state != VOLUME_DOWN &&
           layout_holds_objects(volume, subvolumes, disk->name);
}

/* Adds up the volume's free and total space, counting each file system once. */
static void sum_space(struct volume *volume, unsigned subvolumes)
{
    volume->free = volume->total = volume->used = volume->usable = 0;
    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        bool first = counts_for_space(volume, subvolumes, i);
        for (size_t j = 0; j < i && first; j++)
            first = volume->subvolumes[j].device != disk->device ||
                    !counts_for_space(volume, subvolumes, j);
        if (!first)
            continue;

        volume->free += disk->free;
        volume->total += disk->total;
        volume->used += disk->used;
        volume->usable += disk->usable;
    }
}

/* Appends a warning if only some of the disk directories have their own file system, so that
 * objects spill onto the root disk. A disk that is down reports no device, and is assumed to have
 * its own file system. */
static void find_spill(const struct volume *volume, unsigned subvolumes, struct buf *out)
{
    const struct subvolume_report *root = &volume->subvolumes[0];
    unsigned mounted = 0, down = 0;
    for (size_t i = 1; i < volume->subvolume_count; i++) {
        const struct subvolume_report *disk = &volume->subvolumes[i];
        if (!layout_uses(subvolumes, disk->name))
            continue;
        down += disk->state == VOLUME_DOWN;
        mounted += disk->state != VOLUME_DOWN && disk->device != root->device;
    }

    if (mounted && root->state != VOLUME_DOWN && mounted + down < subvolumes)
        buf_addf(out,
                 "%s has disks mounted for only %u of its %u subvolumes (--subvolumes %u), so %u%% "
                 "of its objects go to the root disk, which holds its --dir",
                 volume->name, mounted + down, subvolumes, subvolumes,
                 100 * (subvolumes - mounted - down) / subvolumes);
}

/* Appends a warning if the volume has disk directories that placement never uses. */
static void find_unused(const struct volume *volume, unsigned subvolumes, struct buf *out)
{
    size_t count = 0;
    for (size_t i = 1; i < volume->subvolume_count; i++) {
        const char *name = volume->subvolumes[i].name;
        if (!disks_number(name) || layout_uses(subvolumes, name))
            continue;
        if (!count)
            buf_addf(out, "%s has disks that get no objects (%s", volume->name, name);
        else if (count <= NAMES_MAX)
            buf_addf(out, ", %s", count < NAMES_MAX ? name : "...");
        count++;
    }

    if (count && subvolumes == 1)
        buf_adds(out, "), because --subvolumes 1 stores all objects directly in its --dir");
    else if (count)
        buf_addf(out, "), because --subvolumes %u uses only sv00 to sv%02X", subvolumes,
                 subvolumes - 1);
}

/* Replaces a warning with `text`, which is empty if there is no problem, and logs it if it has
 * changed. Frees `text`. */
static void update(struct layout_warning *warning, const char *event, struct buf *text,
                   const char *advice)
{
    if (strncmp(warning->text, buf_text(text), sizeof warning->text - 1) != 0) {
        (void)snprintf(warning->text, sizeof warning->text, "%s", buf_text(text));
        warning->advice = advice;
        if (text->len)
            log_event(LOG_WARN, "volumes", "event=%s error=\"%s\" advice=\"%s\"", event,
                      warning->text, advice);
    }
    buf_free(text);
}

/* If the volume reports no device numbers, the totals that it reported are kept. */
void layout_check(struct volume *volume, unsigned subvolumes)
{
    struct buf spill = {}, unused = {};
    if (volume->subvolume_count && volume->subvolumes[0].device) {
        sum_space(volume, subvolumes);
        find_spill(volume, subvolumes, &spill);
        find_unused(volume, subvolumes, &unused);
    }

    update(&volume->warnings[0], "objects-on-root-disk", &spill,
           "Give every subvolume a disk, or a symbolic link to a directory on one; "
           "see larder-services(7), 'Disks'");
    update(&volume->warnings[1], "unused-disks", &unused,
           "Disk names are hexadecimal: sv09 is followed by sv0A, not by sv10. Mount each disk "
           "under a name that is used; see larder-services(7), 'Disks'");
}
