/*
 * Computes a key's record from its files, following the rules in resolve.h.
 *
 * resolve() first applies the tombstones. It then sorts the files, with the newest generation first
 * and each generation in placement order, so that the files of one volume are adjacent. Finally, it
 * chooses a version and makes each file either a replica or garbage.
 *
 * Every file must end up in the record, or it would never be removed from its disk. There are two
 * exceptions. The files of a key without any intact replica become garbage only if they are known
 * to have been deleted or overwritten. And spare_files() leaves out those that may be the object.
 *
 * When in doubt, the code keeps information rather than dropping it. The janitor corrects a record
 * that lists a nonexistent file. By contrast, an omitted location loses a replica, and an omitted
 * tombstone can bring a deleted object back.
 *
 * Throughout this file, `known` is the key's record in the earlier index, and `chosen` is the file
 * that has won the vote on the content. A generation other than 0 is the Unix time of its write in
 * milliseconds, which is why some functions compare it with a file's time.
 */
#include "tools/larder/recovery/resolve.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/version.h"
#include "common/format/placement/host_zones.h"
#include "common/format/placement/placement.h"
#include "common/format/placement/shares.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/content.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/resolve_forms.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/unverified.h"

struct resolver {
    struct resolve_options options;
    const char *const *volumes;
    uint64_t *weights;
    size_t volume_count;
    bool trusted_have_all; /* The result of unverified_trusted_have_all(). */
    /* The remaining members describe the current key. */
    struct location *ranked; /* The key's location on each volume, in placement order. */
    size_t *ranks;           /* Each volume's position in `ranked`. */
    /* The record in the earlier index, or NULL if there is no such index. */
    const struct record *known;
    const struct scan_group *group;
    bool recreated; /* Whether generation 0 was written after the earlier index was saved. */
};

/* Computes the same effective weights as the master. */
static void set_weights(struct resolver *resolver)
{
    struct share *shares = xcalloc(resolver->volume_count + 1, sizeof *shares);
    struct zoned_volume *zoned = xcalloc(resolver->volume_count + 1, sizeof *zoned);

    /* The erasure code is not known here. If it rules out the default zones, a record may list its
     * replicas in another order than the master would, which a rebalance corrects. */
    for (size_t i = 0; i < resolver->volume_count; i++) {
        const struct inventory_volume *volume = inventory_volume(resolver->options.inventory, i);
        zoned[i] = (struct zoned_volume){
            .address = volume->address, .is_larder = volume->is_larder, .given = &volume->zoning};
    }
    (void)host_zones_assign(zoned, resolver->volume_count, NO_CODE);

    for (size_t i = 0; i < resolver->volume_count; i++) {
        shares[i].volume = i;
        shares[i].name = resolver->volumes[i];
        shares[i].zoning = &zoned[i].effective;
    }

    shares_compute(shares, resolver->volume_count, resolver->options.replicas);
    for (size_t i = 0; i < resolver->volume_count; i++)
        resolver->weights[shares[i].volume] = shares[i].effective_weight;
    free(shares);
    free(zoned);
}

struct resolver *resolver_new(const struct resolve_options *options)
{
    struct resolver *resolver = xcalloc(1, sizeof *resolver);
    resolver->options = *options;
    resolver->volumes = inventory_volumes(options->inventory);
    resolver->volume_count = inventory_count(options->inventory);
    resolver->trusted_have_all = unverified_trusted_have_all(options->inventory, options->replicas);
    resolver->ranked = xcalloc(resolver->volume_count + 1, sizeof *resolver->ranked);
    resolver->ranks = xcalloc(resolver->volume_count + 1, sizeof *resolver->ranks);
    resolver->weights = xcalloc(resolver->volume_count + 1, sizeof *resolver->weights);
    set_weights(resolver);
    return resolver;
}

void resolver_free(struct resolver *resolver)
{
    if (!resolver)
        return;
    free(resolver->ranked);
    free(resolver->ranks);
    free(resolver->weights);
    free(resolver);
}

/* Computes the key's placement order. */
static enum status rank_volumes(struct resolver *resolver, const struct key *key)
{
    enum status st =
        placement_rank_weighted(key, resolver->volumes, resolver->weights, resolver->volume_count,
                                resolver->options.subvolumes, resolver->ranked);
    for (size_t i = 0; i < resolver->volume_count && !st; i++)
        resolver->ranks[resolver->ranked[i].volume] = i;
    return st;
}

/* Sorts files by descending generation, and then in placement order. Within one volume, the disk
 * that placement chooses comes first, and the others follow by name. */
static int compare_files(const void *a, const void *b, void *arg)
{
    const struct resolver *resolver = arg;
    const struct scan_file *x = a;
    const struct scan_file *y = b;
    size_t p = resolver->ranks[x->volume];
    size_t q = resolver->ranks[y->volume];
    if (x->generation != y->generation)
        return x->generation > y->generation ? -1 : 1;
    if (p != q)
        return p < q ? -1 : 1;

    const char *wanted = resolver->ranked[p].name;
    int order = (strcmp(x->location, wanted) != 0) - (strcmp(y->location, wanted) != 0);
    if (order == 0)
        order = strcmp(x->location, y->location);
    if (order == 0)
        order = memcmp(&x->label, &y->label, sizeof x->label);
    return order ? order : (int)x->naming - (int)y->naming;
}

/* --- Empty objects --- */

/* Returns whether the key is the marker of a bucket or of a multipart upload. */
static bool is_marker_key(const struct key *key)
{
    static const char buckets[] = KEY_INTERNAL "b/", uploads[] = KEY_UPLOADS "/";
    return strncmp(key->bytes, buckets, strlen(buckets)) == 0 ||
           strncmp(key->bytes, uploads, strlen(uploads)) == 0;
}

/* Returns whether an empty file without attributes is an empty object rather than a truncated one.
 * The markers of buckets and uploads are always empty. Other internal objects and the markers of
 * folders may be, and a larder-volume never leaves an empty file after a crash. */
static bool is_empty_object(const struct resolver *resolver, const struct scan_file *file)
{
    const struct scan_group *group = resolver->group;
    const struct record *known = resolver->known;
    if (is_marker_key(&group->key))
        return true;

    /* No file of the generation may have content, or an attribute that says it should. */
    for (size_t i = 0; i < group->files.count; i++) {
        const struct scan_file *other = &group->files.items[i];
        if (other->generation == file->generation && (other->size || other->expected))
            return false;
    }

    if (info_is_visible(known) && known->generation == file->generation && known->md5[0])
        return strcmp(known->md5, MD5_OF_EMPTY) == 0;

    struct key object;
    (void)version_key_object(&object, &group->key);
    bool is_folder = object.bytes[object.len - 1] == '/';
    return (is_folder || !key_is_client_object(&group->key)) &&
           inventory_volume(resolver->options.inventory, file->volume)->is_larder;
}

static void recognize_empty_objects(const struct resolver *resolver, struct scan_list *files)
{
    for (size_t i = 0; i < files->count; i++) {
        struct scan_file *file = &files->items[i];
        file->is_empty_object = !file->size && !file->has_expected && !file->unreadable &&
                                !label_is_fragment(file->label) && is_empty_object(resolver, file);
    }
}

/* --- What a missing file shows --- */

static bool is_excluded(const struct resolver *resolver, const char *location)
{
    return inventory_excludes(resolver->options.inventory, location);
}

/* Returns whether the earlier index was sure of a replica at a location that was scanned. It was
 * not if the disk was still being refilled, or was being emptied. */
static bool expects_file(const struct resolver *resolver)
{
    const struct record *known = resolver->known;
    for (size_t i = 0; i < known->location_count && !known->suspect; i++) {
        const char *location = known->locations[i];
        const struct inventory_volume *volume =
            inventory_find(resolver->options.inventory, location);
        bool was_bad = record_bad_bits(known) & record_file_bit(known, record_file(known, i));
        if (!was_bad && !is_excluded(resolver, location) && volume && !volume->unswept &&
            volume->listed->now.state != VOLUME_DRAINING)
            return true;
    }
    return false;
}

/* Returns whether the key may have files that the scan could not see. After a takeover, the lost
 * volumes need not be excluded, because they may have been given up or replaced already. */
static bool may_be_elsewhere(const struct resolver *resolver)
{
    return inventory_has_exclusions(resolver->options.inventory) ||
           (resolver->options.is_takeover && info_is_visible(resolver->known) &&
            !expects_file(resolver));
}

/* --- Keys that have started again --- */

/*
 * The amount by which a volume's clock may lag behind the master's. Synchronized clocks differ by
 * much less than this.
 *
 * If the value is too small, a new object on WebDAV volumes can be mistaken for an old one, and be
 * lost. If it is too large, a file written just before the backup can be mistaken for a new
 * object. A deleted object without a tombstone could then reappear.
 */
enum { CLOCK_SKEW_MS = 10 * 1000 };

/* Returns true if the file has kept its attributes, and so presumably its time. */
static bool has_attributes(const struct scan_file *file)
{
    return file->md5[0] || content_awaits_md5(file);
}

/* Returns whether the file may have been created after the time `made_ms`. A key that has been
 * completely removed from the index starts again at generation 0. The new object and the one in the
 * earlier index may then both have generation 0, and only the file's times tell them apart. The
 * object's time is from the master's clock, unless the file was copied without its attributes.
 * Only that time counts for an unsealed fragment, which cannot replace the earlier record's MD5. */
static bool is_newer(const struct scan_file *file, uint64_t made_ms)
{
    return (!file->is_unsealed && file->created + CLOCK_SKEW_MS > made_ms) ||
           (has_attributes(file) && file->modified > made_ms);
}

/* Returns whether generation 0 of the key was written after the earlier index was saved. A
 * tombstone on any volume rules that out, because it shows that the key was never completely
 * removed. */
static bool was_recreated(const struct resolver *resolver, const struct scan_group *group)
{
    uint64_t made_ms = resolver->options.index_ms;
    if (!resolver->known || !made_ms || group->tombstones.count)
        return false;
    for (size_t i = 0; i < group->files.count; i++)
        if (group->files.items[i].generation == 0 && is_newer(&group->files.items[i], made_ms))
            return true;
    return false;
}

/* Returns whether every file shows an object whose MD5 differs from `md5`. */
static bool has_other_content(const struct version *version, const char *md5)
{
    for (size_t i = 0; i < version->count; i++) {
        const char *shown = scan_object_md5(&version->files[i]);
        if (!md5[0] || !shown[0] || strcmp(shown, md5) == 0)
            return false;
    }
    return true;
}

/* Returns whether this is the version in the earlier index, and not a later object with the same
 * generation. It is the same version if even one replica predates that index. Any newer replicas
 * are then just later copies. */
static bool is_known(const struct resolver *resolver, const struct version *version)
{
    uint64_t generation = version->files[0].generation;
    if (!info_is_visible(resolver->known) || resolver->known->generation != generation)
        return false;
    if (generation == 0 && has_other_content(version, resolver->known->md5))
        return false;

    /* If the key has started again, generation 0 is the earlier one only if some replica is old. */
    for (size_t i = 0; i < version->count && resolver->recreated && generation == 0; i++)
        if (!is_newer(&version->files[i], resolver->options.index_ms))
            return true;
    return !resolver->recreated || generation > 0;
}

/* Returns whether a tombstone on a volume covers this generation. */
static bool is_deleted(const struct scan_group *group, uint64_t generation)
{
    for (size_t i = 0; i < group->tombstones.count; i++)
        if (group->tombstones.items[i].generation >= generation)
            return true;
    return false;
}

static const struct scan_file *find_generation(const struct scan_list *list, uint64_t generation)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].generation == generation)
            return &list->items[i];
    return NULL;
}

/* Returns whether the earlier index had deleted or overwritten a generation with this number. */
static bool was_passed(const struct record *known, uint64_t generation)
{
    return known && ((known->has_tombstone && generation <= known->tombstone) ||
                     (info_is_visible(known) && generation < known->generation));
}

/* Returns whether a record has garbage of this generation. */
static bool was_garbage(const struct record *known, uint64_t generation)
{
    for (size_t i = 0; i < known->garbage.count; i++)
        if (known->garbage.list[i].generation == generation)
            return true;
    return false;
}

/* Returns whether a key may have been removed completely, and stored again, since the earlier
 * index. A survivor's index has no time, and lacks only the last few changes. */
static bool may_have_started_again(const struct resolver *resolver)
{
    return resolver->options.index_ms || !resolver->options.is_takeover;
}

/* Returns whether the times of all files of a generation show that it was written after the earlier
 * index was saved. A WebDAV volume reports whole seconds. On a larder-volume, a file without
 * attributes shows only when it was copied. */
static bool is_dated_later(const struct resolver *resolver, uint64_t generation)
{
    const struct scan_list *files = &resolver->group->files;
    if (!resolver->options.index_ms)
        return false;

    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *file = &files->items[i];
        bool on_larder = inventory_volume(resolver->options.inventory, file->volume)->is_larder;
        if (file->generation != generation)
            continue;

        bool lacks_attributes = on_larder && !file->md5[0] && !file->has_expected;
        if (lacks_attributes || file->created + (on_larder ? 0 : 999) < resolver->options.index_ms)
            return false;
    }
    return true;
}

/*
 * Returns whether a generation that the earlier index had passed may have been written after it,
 * because the key has started again:
 *
 * - A key starts again only after all its files are gone.
 * - An index knows of every file before it exists. A generation that it does not list is thus new,
 *   or is an orphan, for example on an older copy of a disk. Unless its time shows that it is new,
 *   it must not displace a version that is in quarantine or may be on an excluded volume.
 * - Generation 0 may be new even if it is listed. If it were old, an acknowledged deletion would
 *   have left a tombstone, provided that the volumes can store one and all were scanned.
 */
static bool may_be_later(const struct resolver *resolver, uint64_t generation)
{
    const struct record *known = resolver->known;
    const struct scan_group *group = resolver->group;
    const struct inventory *inventory = resolver->options.inventory;
    bool has_version = info_is_visible(known);
    if (!may_have_started_again(resolver) ||
        (has_version && find_generation(&group->files, known->generation)))
        return false;

    bool in_doubt = may_be_elsewhere(resolver) ||
                    (has_version && find_generation(&group->quarantined, known->generation));
    if (!was_garbage(known, generation))
        return !in_doubt || is_dated_later(resolver, generation);
    return generation == 0 && !in_doubt &&
           inventory_volume(inventory, find_generation(&group->files, 0)->volume)->is_larder;
}

/* --- Choosing the version --- */

/* Returns whether the files of a generation are known to have been deleted or overwritten. */
static bool is_obsolete(const struct resolver *resolver, uint64_t generation)
{
    if (resolver->recreated && generation == 0)
        return false;
    return is_deleted(resolver->group, generation) ||
           (was_passed(resolver->known, generation) && !may_be_later(resolver, generation));
}

/*
 * Returns the newest version that is not obsolete and has an intact replica or any fragment. If
 * there is none, returns the newest version that is not obsolete. If all are obsolete, the result's
 * count is 0.
 *
 * Skipping a newer version that has no intact replica normally loses no acknowledged write. A PUT
 * is acknowledged only after its replicas are synced, so the skipped version was never
 * acknowledged, unless its disks have failed.
 */
static struct version choose_version(const struct resolver *resolver, const struct scan_list *files,
                                     struct resolution *resolution)
{
    struct version newest = {files->items, 0};
    struct version version;
    for (size_t start = 0; start < files->count; start += version.count) {
        bool any_intact = false;
        version = (struct version){files->items + start, 0};
        while (start + version.count < files->count &&
               version.files[version.count].generation == version.files[0].generation) {
            any_intact |= content_is_intact(&version.files[version.count]);
            version.count++;
        }

        if (is_obsolete(resolver, version.files[0].generation))
            continue;
        if (any_intact || resolve_forms_apply_to(&version)) {
            resolution->fell_back = newest.count > 0;
            return version;
        }
        if (newest.count == 0)
            newest = version;
    }

    resolution->none_intact = newest.count > 0;
    return newest;
}

/* Returns the time since which a replica of the version has been waiting for its MD5, or 0 if none
 * is. */
static uint64_t md5_pending_since(const struct version *version)
{
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        if (content_awaits_md5(file))
            return file->created ? file->created : 1; /* A time of 0 would mean "not pending". */
    }
    return 0;
}

/* Returns the naming that most replicas have. Fragments do not show whether the replicas had
 * minikeyvalue's names, which matters if an old disk brings one back. */
static enum naming choose_naming(const struct resolver *resolver, const struct version *version,
                                 const struct scan_file *chosen)
{
    const struct record *known = resolver->known;
    size_t mkv_names = 0, larder_names = 0;
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        bool counts = !label_is_fragment(file->label) && content_matches(file, chosen);
        mkv_names += counts && file->naming == NAMING_MKV;
        larder_names += counts && file->naming == NAMING_LARDER;
    }

    if (mkv_names + larder_names)
        return mkv_names > larder_names ? NAMING_MKV : NAMING_LARDER;

    /*
     * No replica was counted. Only a fragment of generation 0 leaves the naming open, so take the
     * earlier index's naming, or else the one that its replicas would have had.
     */
    if (chosen->generation || !label_is_fragment(chosen->label))
        return chosen->naming;
    if (info_is_visible(known) && !known->generation)
        return known->naming;
    const struct key *key = &resolver->group->key;
    return name_is_same_in_both(key) ? NAMING_MKV : name_choose_naming(key, 0);
}

/* Sets the record's state, generation, naming scheme and MD5 from the version, and returns the
 * file that all others must match. The key is unlinked if even one replica is marked as
 * unlinked, because a volume that was down during the UNLINK lacks the mark. */
static const struct scan_file *apply_version(const struct resolver *resolver,
                                             const struct version *version,
                                             struct resolution *resolution)
{
    struct record *record = &resolution->record;
    const struct record *known = is_known(resolver, version) ? resolver->known : NULL;
    const struct scan_file *chosen =
        content_vote(version, known ? known->md5 : "", may_be_elsewhere(resolver));

    /* A PUT replaces the replicas of an earlier object with its generation, but no fragments. What
     * is known about that object does not apply to the winner. */
    bool has_fragments = resolve_forms_apply_to(version);
    if (known && has_fragments && has_other_content(&(struct version){chosen, 1}, known->md5))
        known = NULL;

    bool is_unlinked = known && known->state == KEY_UNLINKED;
    /* Report an object of generation 0 that only the earlier index shows as unlinked, if all its
     * files have their attributes. An UNLINK would have marked a replica, so the same content may
     * have been stored again. */
    resolution->may_hide_newer = is_unlinked && chosen->generation == 0;
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        bool differs = content_contradicts(file, chosen);
        is_unlinked = is_unlinked || (file->unlinked && !(has_fragments && differs));
        resolution->may_hide_newer &= has_attributes(file) && !file->unlinked;
        resolution->conflict = resolution->conflict || differs;
    }

    record->state = is_unlinked ? KEY_UNLINKED : KEY_LIVE;
    record->generation = chosen->generation;
    record->naming = choose_naming(resolver, version, chosen);

    /* A key that was deleted and written again can have the same generation and MD5 as before, but
     * different stored headers. So the headers must be read again, unless some replica is older
     * than the earlier index. */
    resolution->reread = has_attributes(chosen) && info_is_visible(resolver->known);
    for (size_t i = 0; i < version->count; i++)
        resolution->reread &= is_newer(&version->files[i], resolver->options.index_ms);

    /* The earlier index supplies the MD5 if the chosen file has none. */
    const char *md5 = scan_object_md5(chosen)[0] || !known ? scan_object_md5(chosen) : known->md5;
    if (naming_is_marker(record->naming) || chosen->is_empty_object)
        md5 = MD5_OF_EMPTY; /* The file may have no attributes. */
    memcpy(record->md5, md5, strlen(md5) + 1);
    bool was_pending = known && known->md5_pending && !has_fragments;
    record->md5_pending = was_pending ? known->md5_pending : md5_pending_since(version);
    return chosen;
}

/*
 * Adds the replicas that match `chosen` to the record's locations, and the other files to its
 * garbage. `chosen` is NULL if there is no version. If the version has no intact replica, its
 * corrupt replicas are added to the locations, and only obsolete files become garbage.
 *
 * Also decides whether the object is under-replicated. Replicas on two disks of one volume count as
 * one, because they can be lost together.
 */
static void assign_files(const struct resolver *resolver, const struct scan_list *files,
                         const struct scan_file *chosen, struct resolution *resolution)
{
    struct record *record = &resolution->record;
    bool none_is_sound = resolution->none_intact;
    size_t volumes = 0, last = SIZE_MAX;

    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *file = &files->items[i];
        bool is_replica = chosen && file->generation == chosen->generation;
        bool is_good = is_replica && (none_is_sound || content_matches(file, chosen));
        resolution->corrupt += is_replica && (none_is_sound || !is_good);
        bool is_location = is_good && file->naming == record->naming;
        if (is_location) {
            volumes += file->volume != last; /* The files of one volume are adjacent. */
            last = file->volume;
        }

        if (is_location && record->location_count < RECORD_REPLICAS_MAX)
            (void)record_add_file(record, scan_object_file(file));
        else if (!none_is_sound || is_obsolete(resolver, file->generation))
            record_add_garbage(record, file->generation, file->naming, scan_object_file(file));
    }

    record->under_replicated = chosen && (none_is_sound || volumes < resolver->options.replicas);
}

/* Lists the version's quarantined files as missing, so that the master can use their intact
 * blocks. A fragment of another object does no harm, because it lacks the manifest's MD5. */
static void list_quarantined(const struct scan_list *quarantined, struct record *record)
{
    for (size_t i = 0; i < quarantined->count; i++) {
        const struct scan_file *file = &quarantined->items[i];
        bool fits = label_is_fragment(file->label)
                        ? record_manifest(record, file->label.code) != NULL
                        : file->is_needed && file->naming == record->naming &&
                              !record_has_fragments(record);
        if (file->generation != record->generation || !fits ||
            record_has_file(record, scan_object_file(file)) ||
            record->location_count == RECORD_REPLICAS_MAX)
            continue;

        record->bad.missing |= UINT64_C(1) << record->location_count;
        record->suspect = true;
        (void)record_add_file(record, scan_object_file(file));
    }
}

/* Replaces assign_files() for a version with fragments. */
static void assign_forms(const struct resolver *resolver, const struct version *version,
                         const struct scan_file *chosen, struct resolution *resolution)
{
    const struct scan_list *files = &resolver->group->files;
    resolve_forms_assign(version, chosen, resolver->known, resolver->options.replicas, resolution);
    if (resolution->lacks_fragments)
        list_quarantined(&resolver->group->quarantined, &resolution->record);

    /* The other generations become garbage. If this version is unreadable, only obsolete ones
     * do. */
    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *file = &files->items[i];
        if (file->generation != chosen->generation &&
            (!resolution->lacks_fragments || is_obsolete(resolver, file->generation)))
            record_add_garbage(&resolution->record, file->generation, file->naming,
                               scan_object_file(file));
    }
}

/* --- Tombstones --- */

/* Gives the record the highest tombstone from the volumes and the earlier index. It also records
 * each location that holds a tombstone, so that the janitor can remove it later. */
static void apply_tombstones(const struct resolver *resolver, const struct scan_list *list,
                             struct record *record)
{
    bool had_tombstone = resolver->known && resolver->known->has_tombstone;
    record->has_tombstone = list->count || had_tombstone;
    record->tombstone = had_tombstone ? resolver->known->tombstone : 0;

    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].generation > record->tombstone)
            record->tombstone = list->items[i].generation;
        record_add_holder(record, list->items[i].location);
    }
}

/* Keeps only the tombstones on the volumes, because the key has started again. */
static void forget_earlier_tombstone(const struct scan_list *list, struct record *record)
{
    record->has_tombstone = list->count > 0;
    record->tombstone = list->count ? list->items[list->count - 1].generation : 0;
}

/* Sets the state of a key that has no visible version. If the earlier index had a version and the
 * key still has garbage, the record gets a tombstone, which keeps those files from counting as a
 * version until they are removed. The record needs no tombstone if there is no garbage and no
 * volume holds one. It must not cover a version that an excluded volume may still have. */
static void set_absent(const struct resolver *resolver, struct record *record)
{
    if (!record->has_tombstone && record->garbage.count && info_is_visible(resolver->known)) {
        record->has_tombstone = true;
        record->tombstone = resolver->known->generation;

        /* A tombstone one generation lower leaves the earlier index's version uncovered. */
        if (record->tombstone && may_be_elsewhere(resolver))
            record->tombstone--;
    }

    if (record->garbage.count + record->holder_count == 0)
        record->has_tombstone = false;
    record->state = record->has_tombstone ? KEY_DELETED : KEY_ABSENT;
}

/* --- Quarantined files --- */

/* Returns whether one of the files has the path that a quarantined file had. */
static bool is_path_in_use(const struct scan_list *files, const struct scan_file *quarantined)
{
    for (size_t i = 0; i < files->count; i++)
        if (files->items[i].generation == quarantined->generation &&
            object_file_equal(scan_object_file(&files->items[i]), scan_object_file(quarantined)))
            return true;
    return false;
}

/* Returns whether the store has another file in place of a quarantined one: a file of its version,
 * or of a later write. A key can start again at generation 0, so with `by_time` the times count
 * too, although they prove nothing. */
static bool is_replaced(const struct scan_list *files, const struct scan_file *quarantined,
                        bool by_time)
{
    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *file = &files->items[i];
        if (file->is_needed || !(content_is_intact(file) || label_is_fragment(file->label)))
            continue;
        if (file->generation >= quarantined->generation ||
            (by_time && has_attributes(file) && file->modified > quarantined->generation &&
             file->modified > quarantined->modified))
            return true;
    }
    return false;
}

/* Lets the quarantined files that are still needed stand in for their versions. */
static void add_stand_ins(struct scan_group *group)
{
    for (size_t i = 0; i < group->quarantined.count; i++) {
        const struct scan_file *file = &group->quarantined.items[i];
        if (file->is_needed && !is_replaced(&group->files, file, true) &&
            !is_path_in_use(&group->files, file))
            scan_list_add(&group->files, file);
    }
}

/* Marks all files of a version that was made from stand-ins as missing. */
static void remember_loss(struct resolution *resolution)
{
    struct record *record = &resolution->record;
    record->bad = (struct bad_replicas){};
    for (size_t i = 0; i < record->location_count; i++)
        record->bad.missing |= UINT64_C(1) << i;
    record->suspect = true;
    record->md5_pending = 0;
    resolution->quarantined = resolution->is_remembered = true;
    resolution->lacks_fragments = false;
}

/* Adds the quarantined files that were deleted or replaced to the garbage. Their volumes would
 * otherwise never get a DELETE, and a later rebuild would take the files for a lost object. If only
 * the times suggest that a needed file was replaced, it stays, and is reported as uncertain. */
static void retire_quarantined(const struct scan_group *group, struct record *record)
{
    for (size_t i = 0; i < group->quarantined.count; i++) {
        const struct scan_file *file = &group->quarantined.items[i];
        bool is_listed = file->generation == record->generation &&
                         record_has_file(record, scan_object_file(file));
        if (is_listed || is_path_in_use(&group->files, file))
            continue;
        if (is_deleted(group, file->generation) ||
            is_replaced(&group->files, file, !file->is_needed))
            record_add_garbage(record, file->generation, file->naming, scan_object_file(file));
    }
}

/* Returns whether the key's newest version is in quarantine and is not known to have been deleted.
 * Quarantined files stay on disk even after their key is overwritten or deleted. They are therefore
 * ignored if a newer version exists or a tombstone covers them. */
static bool is_quarantined(const struct scan_group *group, const struct record *known,
                           const struct record *record)
{
    size_t count = group->quarantined.count;
    uint64_t generation = count ? group->quarantined.items[count - 1].generation : 0;
    if (!count || is_deleted(group, generation) ||
        (known && known->has_tombstone && known->tombstone >= generation))
        return false;

    if (info_is_visible(record))
        return generation > record->generation &&
               !is_replaced(&group->files, &group->quarantined.items[count - 1], true);
    return !info_is_visible(known) || generation >= known->generation;
}

/* --- Locations excluded by --without --- */

/* If the key has a tombstone, adds garbage for each excluded location at which placement would put
 * the key. A replica or fragment may remain there, and it would bring the deleted object back at
 * the next rebuild. */
static void add_excluded_garbage(const struct resolver *resolver, const struct key *key,
                                 struct record *record)
{
    struct version_parts parts;
    bool is_history = version_key_split(key->bytes, key->len, &parts);
    enum naming naming = NAMING_LARDER;
    if (parts.id.kind == VERSION_OBJECT)
        naming = NAMING_VERSION;
    else if (parts.id.kind == VERSION_MARKER)
        naming = NAMING_MARKER;

    for (size_t i = 0; i < resolver->volume_count && record->has_tombstone; i++) {
        const char *location = resolver->ranked[i].name;
        if (!is_excluded(resolver, location))
            continue;
        record_add_garbage(record, record->tombstone, naming, replica_at(location));

        /* The volume may also have a file with a minikeyvalue name, which only generation 0 can
         * have. */
        if (!is_history && !name_is_same_in_both(key))
            record_add_garbage(record, 0, NAMING_MKV, replica_at(location));

        struct label_set labels = resolver->group->store_labels;
        struct object_file fragment = {.location = location};
        while (!naming_is_marker(naming) && label_set_take(&labels, &fragment.label))
            record_add_garbage(record, record->tombstone, naming, fragment);
    }
}

/*
 * Copies the earlier record's information about excluded locations, which could not be scanned:
 *
 * - A replica of the visible version stays a replica. Other replicas become garbage.
 * - Garbage stays garbage, unless it has the visible generation. Such a file was being written when
 *   the index was saved, and may be a replica by now. The same is true of a version's file that
 *   is listed under its object's key.
 * - A location that had a tombstone file, or may have had one, is added to the record's `maybes`,
 *   so that the janitor later asks it to remove that file.
 */
static void keep_excluded(const struct resolver *resolver, const struct key *key,
                          const struct record *known, struct record *record)
{
    bool is_internal = key_is_internal(key->bytes, key->len);
    bool visible = info_is_visible(record);

    for (size_t i = 0; i < known->location_count && info_is_visible(known); i++) {
        if (!is_excluded(resolver, known->locations[i]))
            continue;
        if (!visible || record->generation != known->generation)
            record_add_garbage(record, known->generation, known->naming, record_file(known, i));
        else
            resolve_forms_keep(record, known, i);
    }

    for (size_t i = 0; i < known->garbage.count; i++) {
        const struct garbage_entry *copy = &known->garbage.list[i];
        if (is_excluded(resolver, copy->location) &&
            (is_internal || naming_is_null(copy->naming)) &&
            !(visible && copy->generation == record->generation))
            record_add_garbage(record, copy->generation, copy->naming, garbage_file(copy));
    }

    /* This loop covers the `holders` first, and then the `maybes`. */
    for (size_t i = 0; i < known->holder_count + known->maybe_count; i++) {
        const char *location =
            i < known->holder_count ? known->holders[i] : known->maybes[i - known->holder_count];
        if (is_excluded(resolver, location))
            record_add_maybe(record, location);
    }
}

/* --- Files that may be the object after all --- */

/* Returns whether the scan may have missed a tombstone. Its absence then casts no doubt on a
 * deletion that the earlier index has recorded. */
static bool may_miss_tombstone(const struct resolver *resolver)
{
    for (size_t i = 0; i < resolver->known->holder_count; i++)
        if (is_excluded(resolver, resolver->known->holders[i]))
            return true;
    return resolver->options.is_takeover;
}

/* Returns whether a file that lost to `chosen`, which may be NULL, could be from a later write,
 * because the key has started again. */
static bool may_be_newest(const struct resolver *resolver, const struct scan_file *file,
                          const struct scan_file *chosen)
{
    const struct record *known = resolver->known;
    if (!content_is_intact(file) || is_deleted(resolver->group, file->generation))
        return false;

    /* A lower generation may be the latest if its file was written later. The higher generation is
     * then a deleted object, on an older copy of a disk. */
    if (chosen && file->generation <= chosen->generation)
        return file->generation < chosen->generation && has_attributes(file) &&
               file->modified > chosen->modified && file->modified > chosen->generation;

    /* Otherwise may_be_later() has ruled the file out, perhaps only because of its time. */
    return known && may_have_started_again(resolver) &&
           (!was_garbage(known, file->generation) ||
            (file->generation == 0 && !may_miss_tombstone(resolver) &&
             inventory_volume(resolver->options.inventory, file->volume)->is_larder));
}

static bool has_work(const struct record *record)
{
    return record->garbage.count || record->holder_count || record->maybe_count ||
           record->has_tombstone || record->under_replicated || record->suspect ||
           record->md5_pending;
}

/* Keeps the janitor from removing a generation, and from covering it with a tombstone. */
static void spare(const struct scan_group *group, struct record *record, uint64_t generation)
{
    for (size_t i = record->garbage.count; i-- > 0;)
        if (record->garbage.list[i].generation == generation)
            record_drop_file(record, &record->garbage.list[i]);
    if (record->has_tombstone && record->tombstone >= generation)
        forget_earlier_tombstone(&group->tombstones, record);
    if (!info_is_visible(record) && !record->has_tombstone)
        record->state = has_work(record) ? KEY_PENDING : KEY_ABSENT;
}

/* Returns whether a deletion that was unfinished in a backup has ended. The master removes the
 * tombstones only after all files, so a file that an excluded volume has now is a new object. */
static bool deletion_has_ended(const struct resolver *resolver)
{
    const struct record *known = resolver->known;
    const struct scan_group *group = resolver->group;
    if (resolver->options.is_takeover || info_is_visible(known) || group->tombstones.count)
        return false;

    /* A scanned disk that had a tombstone shows that the tombstones were removed. */
    for (size_t i = 0; i < known->holder_count; i++) {
        const struct inventory_volume *volume =
            inventory_find(resolver->options.inventory, known->holders[i]);
        if (volume && !volume->unswept && !is_excluded(resolver, known->holders[i]))
            return group->files.count == 0;
    }
    /* A deletion that had only begun would have written tombstones since, if any volume can store
     * one. Their absence then shows the same. */
    for (size_t i = 0; !known->holder_count && i < resolver->volume_count; i++)
        if (inventory_volume(resolver->options.inventory, i)->is_larder)
            return group->files.count == 0;
    return false;
}

/* Returns whether garbage in a backup may be the intent of a write that then succeeded, but only on
 * excluded volumes. */
static bool may_have_succeeded(const struct resolver *resolver, const struct garbage_entry *file,
                               const struct record *record)
{
    const struct record *known = resolver->known;
    return !resolver->options.is_takeover && is_excluded(resolver, file->location) &&
           was_garbage(record, file->generation) &&
           (!record->has_tombstone || file->generation > record->tombstone) &&
           (!info_is_visible(known) || file->generation > known->generation) &&
           (!info_is_visible(record) || file->generation > record->generation);
}

/* Takes files off the garbage list if the only evidence against them is a clock or a missing file.
 * The audit leaves them alone too, because they are older than the recovery. */
static void spare_files(const struct resolver *resolver, const struct scan_file *chosen,
                        struct resolution *resolution)
{
    const struct scan_group *group = resolver->group;
    const struct record *known = resolver->known;
    for (size_t i = 0; i < group->files.count; i++) {
        if (may_be_newest(resolver, &group->files.items[i], chosen)) {
            spare(group, &resolution->record, group->files.items[i].generation);
            resolution->may_hide_newer = true;
        }
    }

    /* The remaining cases concern files that the scan could not see. */
    if (!known || !may_be_elsewhere(resolver))
        return;
    for (size_t i = 0; i < known->garbage.count; i++) {
        if (may_have_succeeded(resolver, &known->garbage.list[i], &resolution->record)) {
            spare(group, &resolution->record, known->garbage.list[i].generation);
            resolution->may_hide_newer = true;
        }
    }

    if (was_garbage(&resolution->record, 0) && deletion_has_ended(resolver)) {
        spare(group, &resolution->record, 0);
        resolution->may_hide_newer = true;
    }

    /* Keep the earlier index's version, if neither a tombstone nor a higher generation replaces
     * it. */
    if (info_is_visible(known) && resolution->change != RESOLVE_KEPT &&
        !is_deleted(group, known->generation) &&
        (!chosen || chosen->generation < known->generation))
        spare(group, &resolution->record, known->generation);
}

/* --- Comparing with the earlier index --- */

/* Returns whether two records have the same files, with the same MD5s. Their order is ignored,
 * because placement can change without any replica moving. */
static bool same_files(const struct record *a, const struct record *b)
{
    if (a->location_count != b->location_count)
        return false;
    for (size_t i = 0; i < a->location_count; i++)
        if (!record_has_file(b, record_file(a, i)) ||
            strcmp(record_file_md5(a, a->labels[i]), record_file_md5(b, a->labels[i])) != 0)
            return false;
    return true;
}

/* Returns the most significant difference between the earlier record and the new one. The naming
 * scheme is ignored if both schemes give the same path. */
static enum resolve_change classify_change(const struct key *key, const struct record *known,
                                           const struct record *record)
{
    bool same_names =
        record->naming == known->naming || (record->generation == 0 && name_is_same_in_both(key));

    if (info_is_visible(record) && !info_is_visible(known))
        return RESOLVE_NEW;
    if (!info_is_visible(record) && info_is_visible(known))
        return RESOLVE_DELETED;
    if (record->generation != known->generation)
        return RESOLVE_OVERWRITTEN;
    if (record->state == KEY_UNLINKED && known->state == KEY_LIVE)
        return RESOLVE_UNLINKED;
    if (!same_files(known, record) || !same_names || strcmp(record->md5, known->md5) != 0)
        return RESOLVE_MOVED;
    if (has_work(known) || has_work(record) || known->state != record->state)
        return RESOLVE_WORK;
    return RESOLVE_SAME;
}

/* Returns whether the survivor of a takeover seems to have missed the deletion of a version that
 * has no files. Sidecars and settings protect other objects, and the master can write them again,
 * so they are kept. */
static bool missed_deletion(const struct resolver *resolver, const struct key *key)
{
    return resolver->options.is_takeover && !key_is_sidecar(key) && !key_is_settings(key) &&
           expects_file(resolver);
}

/* Returns whether the earlier index had already found all replicas missing from their volumes. That
 * they are still missing is then no sign of a deletion. */
static bool was_lost(const struct resolver *resolver)
{
    const struct record *known = resolver->known;
    if (known->loss_acknowledged)
        return true;

    /* Every bad file must have been missing, and none corrupt. This does not apply to sidecars. */
    if (!record_is_lost(known) || known->bad.corrupt || key_is_sidecar(&resolver->group->key))
        return false;

    /* At least one of the files must belong on a volume that the store still has. */
    for (size_t i = 0; i < known->location_count; i++)
        if (inventory_find(resolver->options.inventory, known->locations[i]))
            return true;
    return false;
}

/* Copies a record that has a version into `to`, which must be empty. */
static enum status copy_record(struct record *to, const struct key *key, const struct record *from)
{
    SCOPED_BUF value = {}, work = {};
    bool has_value = record_encode(from, key, &value);
    bool has_work = record_encode_work(from, &work);
    return record_decode(to, has_value ? buf_text(&value) : NULL, value.len,
                         has_work ? buf_text(&work) : NULL, work.len);
}

/*
 * Adds the earlier record's information about excluded locations, and classifies the change.
 *
 * If the earlier index has a version but none was found, the key is normally considered deleted.
 * The result is RESOLVE_KEPT instead if the version is in quarantine, was already lost, or may be
 * on a volume that was not scanned.
 */
static enum status merge_known(const struct resolver *resolver, const struct scan_group *group,
                               const struct record *known, struct resolution *resolution)
{
    struct record *record = &resolution->record;
    bool is_gone = info_is_visible(known) && !info_is_visible(record);
    bool in_doubt = may_be_elsewhere(resolver) && !is_deleted(group, known->generation) &&
                    !missed_deletion(resolver, &group->key);
    bool is_unexplained = is_gone && !is_deleted(group, known->generation);
    resolution->was_lost = is_unexplained && was_lost(resolver);

    if (is_gone && (resolution->quarantined || in_doubt || resolution->was_lost)) {
        resolution->change = RESOLVE_KEPT;
        record_free(record);
        return copy_record(record, &group->key, known);
    }

    resolution->presumed_deleted = is_unexplained;

    /* An operator's acknowledgement stays while the same version is lost. */
    if (known->loss_acknowledged && record->generation == known->generation &&
        record_is_lost(record))
        record->loss_acknowledged = record->suspect = true;

    keep_excluded(resolver, &group->key, known, record);
    /* A KEY_ABSENT record is not stored, so a record that still has work for the janitor must be
     * KEY_PENDING instead. */
    if (record->state == KEY_ABSENT && has_work(record))
        record_move(record, KEY_PENDING);
    resolution->change = classify_change(&group->key, known, record);
    return ST_OK;
}

/* --- Lost sidecars and settings --- */

/* Returns whether the quarantine has the newest version of a sidecar or of settings. A generation
 * is the time of its write. A version with a later creation time is therefore newer, whatever its
 * own generation, and the key has been deleted in between. */
static bool quarantine_has_newest(const struct scan_group *group,
                                  const struct resolution *resolution,
                                  const struct scan_file *chosen)
{
    const struct scan_list *list = &group->quarantined;
    return resolution->quarantined && !(chosen && chosen->generation == 0 &&
                                        chosen->created > list->items[list->count - 1].generation);
}

/* Returns whether a sidecar or settings have vanished since the earlier index. Settings are never
 * deleted, and a sidecar only together with its version. If that version had generation 0, another
 * object may have taken its place. */
static bool has_vanished(const struct resolver *resolver, const struct scan_group *group,
                         const struct record *record)
{
    struct version_parts parts;
    bool is_sidecar = version_key_split(group->key.bytes, group->key.len, &parts);
    return info_is_visible(resolver->known) && !info_is_visible(record) &&
           !is_deleted(group, resolver->known->generation) && !may_be_elsewhere(resolver) &&
           (!is_sidecar || parts.id.generation);
}

/* Gives the record a version whose replicas are all missing. If the earlier index has that very
 * version, it keeps its MD5, so that the master can write it again from that index. */
static void record_loss(const struct resolver *resolver, const struct scan_group *group,
                        struct resolution *resolution)
{
    const struct scan_list *list = &group->quarantined;
    const struct record *known = resolver->known;
    struct record *record = &resolution->record;

    /* Any files of the version that was chosen become garbage. */
    for (size_t i = 0; i < record->location_count; i++)
        record_add_garbage(record, record->generation, record->naming, record_file(record, i));
    record_clear_files(record);

    if (resolution->quarantined) {
        record->generation = list->items[list->count - 1].generation;
        record->naming = list->items[list->count - 1].naming;
        for (size_t i = 0; i < list->count && record->location_count < RECORD_REPLICAS_MAX; i++)
            if (list->items[i].generation == record->generation)
                (void)record_add_file(record, replica_at(list->items[i].location));
    } else { /* It may have been changed before it vanished, so it gets a new generation. */
        record->generation = known->generation + 1;
        record->naming = NAMING_LARDER;
        record_copy_files(record, known);
    }

    for (size_t i = 0; i < record->location_count; i++) {
        record_drop_garbage(record, record->generation, record_file(record, i));
        record->bad.missing |= UINT64_C(1) << i;
    }

    bool is_same = info_is_visible(known) && known->generation == record->generation;
    (void)snprintf(record->md5, sizeof record->md5, "%s", is_same ? known->md5 : "");
    record->state = KEY_LIVE;
    record->suspect = true;
    resolution->lost = true;
    resolution->reread = false;
}

enum status resolve(struct resolver *resolver, struct scan_group *group, const struct record *known,
                    struct resolution *resolution)
{
    struct record *record = &resolution->record;
    const struct scan_file *chosen = NULL;
    memset(resolution, 0, sizeof *resolution);
    resolver->known = known;
    resolver->group = group;
    resolution->may_be_abandoned =
        unverified_filter(resolver->options.inventory, resolver->trusted_have_all, known, group);

    enum status st = rank_volumes(resolver, &group->key);
    if (st)
        return st;

    apply_tombstones(resolver, &group->tombstones, record);
    resolve_forms_drop_unsealed(&group->files, known, may_be_elsewhere(resolver), record);
    add_stand_ins(group);

    resolver->recreated = was_recreated(resolver, group);
    if (group->files.count)
        qsort_r(group->files.items, group->files.count, sizeof *group->files.items, compare_files,
                resolver);
    recognize_empty_objects(resolver, &group->files);
    struct version version = choose_version(resolver, &group->files, resolution);
    if (version.count)
        chosen = apply_version(resolver, &version, resolution);

    if (chosen && resolve_forms_apply_to(&version))
        assign_forms(resolver, &version, chosen, resolution);
    else
        assign_files(resolver, &group->files, chosen, resolution);

    /* If the chosen generation had been deleted or overwritten, the key has started again. */
    if (chosen && was_passed(known, chosen->generation)) {
        forget_earlier_tombstone(&group->tombstones, record);
        resolution->may_be_old = !is_dated_later(resolver, chosen->generation);
    }

    add_excluded_garbage(resolver, &group->key, record);
    if (chosen && record->under_replicated && !record_has_fragments(record))
        list_quarantined(&group->quarantined, record);
    retire_quarantined(group, record);
    if (!chosen)
        set_absent(resolver, record);

    resolution->quarantined = is_quarantined(group, known, record);
    if (chosen && chosen->is_needed)
        remember_loss(resolution);
    if (key_is_sidecar(&group->key) || key_is_settings(&group->key)) {
        resolution->quarantined = quarantine_has_newest(group, resolution, chosen);
        if (resolution->quarantined || has_vanished(resolver, group, record))
            record_loss(resolver, group, resolution);
    }

    if (known)
        st = merge_known(resolver, group, known, resolution);
    if (!st && !resolution->lost)
        spare_files(resolver, chosen, resolution);
    return st;
}
