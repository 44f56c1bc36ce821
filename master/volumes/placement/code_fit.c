/* Says whether the store's volumes can hold an erasure code; see code_fit.h. */
#include "master/volumes/placement/code_fit.h"

#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/lock.h"
#include "master/volumes/disks.h"
#include "master/volumes/layout.h"
#include "master/volumes/volumes_state.h"
#include "master/volumes/webdav_limits.h"

/* --- Single volumes, under the table's lock --- */

/* Returns true if the volume is known not to support fragments. */
static bool is_webdav(const struct volume *volume)
{
    return volume->responded && volume->state != VOLUME_FOREIGN &&
           !(volume->features & FEATURE_FRAGMENTS);
}

/* Returns true if conversions must wait for the volume's first response. They do not wait for a
 * lost volume, because it may never respond again. */
static bool is_awaited(const struct volume *volume)
{
    return !volume->responded && !volume->lost;
}

/* Returns true if the volume has a disk for fragments. A full disk counts, as it does for
 * volume_erasable(), because a conversion may use the reserve. */
static bool has_accepting_disk(const struct volumes *volumes, const struct volume *volume)
{
    for (size_t i = 0; i < volume->subvolume_count; i++) {
        const char *disk = volume->subvolumes[i].name;
        if (layout_holds_objects(volume, volumes->subvolumes, disk) &&
            volume_erasable(volumes_state_of(volume, disk)))
            return true;
    }
    return false;
}

static bool keeps_objects(const struct volumes *volumes, const struct volume *volume,
                          const struct subvolume_report *disk)
{
    return layout_holds_objects(volume, volumes->subvolumes, disk->name) &&
           volumes_keeps_replicas(volume, disk->name);
}

/* Returns true if the disk is the volume's first one that keeps objects on its file system, so that
 * each file system is counted once. */
static bool adds_space(const struct volumes *volumes, const struct volume *volume,
                       const struct subvolume_report *disk)
{
    for (const struct subvolume_report *other = volume->subvolumes; other < disk; other++)
        if (other->device == disk->device && keeps_objects(volumes, volume, other))
            return false;
    return keeps_objects(volumes, volume, disk);
}

/* Returns true if the volume is in the set `which`. Each set adds a condition to those before
 * it. */
static bool is_among(const struct volumes *volumes, const struct volume *volume,
                     enum fragment_volumes which)
{
    return !volume->facts.removed && !is_webdav(volume) &&
           (which < FRAGMENT_KEEPING || volumes_keeps_replicas(volume, NULL)) &&
           (which < FRAGMENT_ACCEPTING || has_accepting_disk(volumes, volume));
}

/* --- The store --- */

struct zone_sizes code_fit_zones(struct volumes *volumes, enum fragment_volumes which)
{
    struct zone_sizes sizes = {};
    SCOPED_READ_LOCK(&volumes->lock);

    /* A zone's number is the position of its first volume, so any other position counts no
     * volumes. */
    for (size_t zone = 0; zone < volumes->count; zone++) {
        unsigned count = 0;
        for (size_t i = zone; volumes->list[zone]->zone == zone && i < volumes->count; i++)
            count += volumes->list[i]->zone == zone && is_among(volumes, volumes->list[i], which);
        zone_sizes_add(&sizes, count);
    }
    return sizes;
}

/* Returns the name of the first member that passes `test`, or NULL. */
static const char *find_member(struct volumes *volumes, bool (*test)(const struct volume *volume))
{
    const char *name = NULL;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count && !name; i++)
        if (!volumes->list[i]->facts.removed && test(volumes->list[i]))
            name = volumes->list[i]->name;
    return name;
}

bool code_fit_has_webdav(struct volumes *volumes, char why[CODE_FIT_WHY])
{
    const char *name = find_member(volumes, is_webdav);
    if (name)
        webdav_explain_lack(name, "fragments", why, CODE_FIT_WHY);
    return name != NULL;
}

/* Returns true if the volumes in the set `which` can hold the code. Otherwise it writes the reason
 * to `why`. */
static bool has_enough(struct volumes *volumes, enum fragment_volumes which, struct code code,
                       unsigned replicas, char why[CODE_FIT_WHY])
{
    struct zone_sizes all = code_fit_zones(volumes, FRAGMENT_MEMBERS);
    struct zone_sizes usable = code_fit_zones(volumes, which);
    SCOPED_BUF text = {};
    char name[CODE_TEXT];
    if (zone_sizes_accept(&usable, &all, code))
        return true;

    bool lacks_zones = usable.volumes >= code_fragments(code);
    buf_addf(&text, "%s needs %u volumes", code_text(code, name), code_fragments(code));
    if (lacks_zones)
        buf_addf(&text, ", with at most %u in each zone or machine", code.parity);
    if (which == FRAGMENT_ACCEPTING) {
        buf_addf(&text, ", but %u of the store's %u cannot accept fragments now",
                 all.volumes - usable.volumes, all.volumes);
    } else {
        if (!lacks_zones)
            buf_addf(&text, ", but the store has only %u", all.volumes);
        buf_addf(&text, "; add volumes%s, or ", lacks_zones ? " in another one" : "");
        zone_sizes_advise(&usable, &all, code, replicas, &text);
    }

    (void)snprintf(why, CODE_FIT_WHY, "%s", buf_text(&text));
    return false;
}

bool code_fit_is_possible(struct volumes *volumes, struct code code, unsigned replicas,
                          char why[CODE_FIT_WHY])
{
    char name[CODE_TEXT];
    if (code_fit_has_webdav(volumes, why) ||
        !has_enough(volumes, FRAGMENT_MEMBERS, code, replicas, why))
        return false;

    if (replicas <= code.parity)
        (void)snprintf(why, CODE_FIT_WHY,
                       "%s needs --replicas %u or more, so that small and new objects survive as "
                       "much as coded ones, but that option is %u; raise it",
                       code_text(code, name), code.parity + 1U, replicas);
    return replicas > code.parity;
}

bool code_fit_check(struct volumes *volumes, struct code code, unsigned replicas,
                    char why[CODE_FIT_WHY])
{
    if (!code_fit_is_possible(volumes, code, replicas, why) ||
        !has_enough(volumes, FRAGMENT_ACCEPTING, code, replicas, why))
        return false;

    const char *name = find_member(volumes, is_awaited);
    if (name)
        (void)snprintf(why, CODE_FIT_WHY,
                       "the volume %s has not responded since the master started, so it is not "
                       "known to support fragments",
                       name);
    return !name;
}

bool code_fit_is_nearly_full(struct volumes *volumes, const char *location)
{
    const char *name;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &name);
    const struct subvolume_report *disk = volume ? volumes_disk_report(volume, name) : NULL;
    return disk && disk->free < disk->total / 10;
}

bool code_fit_is_short_of_space(struct volumes *volumes, uint64_t bytes)
{
    double usable = 0, total = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        for (size_t j = 0; j < volume->subvolume_count; j++) {
            const struct subvolume_report *disk = &volume->subvolumes[j];
            if (!adds_space(volumes, volume, disk))
                continue;
            usable += (double)disk->usable;
            total += (double)disk->total;
        }
    }

    return usable < (double)bytes && usable < total / 2;
}

bool code_fit_was_replaced(struct volumes *volumes, const char *location)
{
    const char *name;
    SCOPED_READ_LOCK(&volumes->lock);
    const struct volume *volume = volumes_by_location(volumes, location, &name);
    const struct disk_facts *disks = volume ? volume->facts.local.disks : NULL;
    size_t number = disks && disks_number(name) < VOLUME_DISKS ? disks_number(name) : 0;
    return disks &&
           (disks[0].replacements || disks[number].replacements || disks_is_in_doubt(volume, name));
}
