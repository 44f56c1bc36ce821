/* Decides which files and tombstones of unverified volumes count in a recovery (unverified.h). */
#include "tools/larder/recovery/unverified.h"

#include <stdcountof.h>
#include <string.h>
#include <sys/param.h>

#include "tools/larder/api/info.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"

/* --- Volumes --- */

static bool share_zone(const struct inventory_volume *a, const struct inventory_volume *b)
{
    return a == b || (a->zoning.zone[0] && strcmp(a->zoning.zone, b->zoning.zone) == 0);
}

/* Returns true if the volume shows which keys the store has. An empty replacement does not. */
static bool is_witness(const struct inventory *inventory, const struct inventory_volume *volume)
{
    return !volume->unverified_ms && volume->has_owner && !volume->unswept &&
           !inventory_excludes(inventory, volume->name);
}

bool unverified_trusted_have_all(const struct inventory *inventory, unsigned replicas)
{
    size_t count = inventory_count(inventory), zones = 0, other_zones = 0;

    /* Count each zone at its first volume. `other_zones` has those with more than witnesses. */
    for (size_t i = 0; i < count; i++) {
        bool is_first = true, has_only_witnesses = true;
        for (size_t j = 0; j < count; j++) {
            const struct inventory_volume *other = inventory_volume(inventory, j);
            if (!share_zone(inventory_volume(inventory, i), other))
                continue;
            is_first &= j >= i;
            has_only_witnesses &= is_witness(inventory, other);
        }
        zones += is_first;
        other_zones += is_first && !has_only_witnesses;
    }
    return other_zones < replicas && other_zones < zones;
}

/* --- One key --- */

static bool is_doubtful(const struct inventory *inventory, const struct scan_file *file)
{
    return file->created < inventory_volume(inventory, file->volume)->unverified_ms;
}

/* Both histories may have created the key, so generation 0 alone does not identify a version. */
static bool has_version(const struct scan_file *file, uint64_t generation, const char *md5)
{
    const char *shown = scan_object_md5(file);
    return file->generation == generation &&
           (generation || !*shown || !*md5 || !strcmp(shown, md5));
}

/* Returns true if the earlier index, a trusted file or a tombstone accounts for a doubtful file.
 * Clears the file's UNLINK mark if they have its version, because they show that state too. */
static bool confirm(const struct inventory *inventory, const struct record *known,
                    const struct scan_group *group, struct scan_file *file)
{
    bool is_confirmed = info_is_visible(known) && has_version(file, known->generation, known->md5);
    const struct scan_list *lists[] = {&group->files, &group->quarantined};
    for (size_t i = 0; i < countof(lists); i++) {
        for (size_t j = 0; j < lists[i]->count; j++) {
            const struct scan_file *other = &lists[i]->items[j];
            is_confirmed |= !is_doubtful(inventory, other) &&
                            has_version(file, other->generation, scan_object_md5(other));
        }
    }
    if (is_confirmed)
        file->unlinked = false;

    for (size_t i = 0; i < group->tombstones.count; i++)
        is_confirmed |= group->tombstones.items[i].generation >= file->generation;
    return is_confirmed;
}

static void drop_tombstones(const struct inventory *inventory, struct scan_list *list)
{
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++)
        if (!inventory_volume(inventory, list->items[i].volume)->unverified_ms)
            list->items[kept++] = list->items[i];
    list->count = kept;
}

/* Returns true if the earlier index has deleted the key, or has a version that still has a file.
 * A version without files shows nothing, because a later write has replaced it. */
static bool index_has_evidence(const struct record *known, const struct scan_list *files)
{
    if (!info_is_visible(known))
        return known && known->has_tombstone;

    for (size_t i = 0; i < files->count; i++)
        if (has_version(&files->items[i], known->generation, known->md5))
            return true;
    return false;
}

static uint64_t highest_generation(const struct scan_list *files)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < files->count; i++)
        highest = MAX(highest, files->items[i].generation);
    return highest;
}

bool unverified_filter(const struct inventory *inventory, bool trusted_have_all,
                       const struct record *known, struct scan_group *group)
{
    struct scan_list *files = &group->files;
    size_t doubtful = 0;
    for (size_t i = 0; i < files->count; i++)
        doubtful += is_doubtful(inventory, &files->items[i]);

    drop_tombstones(inventory, &group->tombstones);
    bool has_evidence =
        doubtful < files->count || group->tombstones.count || index_has_evidence(known, files);
    if (!doubtful || (!has_evidence && !trusted_have_all))
        return false;

    /* Only doubtful files are overwritten here, so confirm() still finds all the others. */
    uint64_t newest = highest_generation(files);
    size_t kept = 0;
    for (size_t i = 0; i < files->count; i++) {
        struct scan_file *file = &files->items[i];
        if (!is_doubtful(inventory, file) || confirm(inventory, known, group, file))
            files->items[kept++] = *file;
    }

    bool has_dropped = kept < files->count;
    files->count = kept;

    /* A trusted volume may have missed the newest version, even if that was acknowledged. */
    bool has_dropped_newest = highest_generation(files) < newest;
    return has_dropped_newest || (has_dropped && !(has_evidence && trusted_have_all));
}
