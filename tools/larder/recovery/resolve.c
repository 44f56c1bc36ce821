/*
 * The rules stand in the header; here is the order in which they are applied: resolve → the
 * tombstones → (files sorted) → choose_version → take_version (vote) → take_files → what may be
 * where nobody looked → what has become of it.
 *
 * After the sort, files of one generation stand together, newest first, and within one the best
 * placed first, copies of one volume side by side; each step is a pass over that row.
 *
 * Invariant: each file of the group ends either as a place of the record or in its garbage; one
 * that was in neither would stay on its disk for good. Only of a key that has no sound copy nothing
 * is given up but what is past.
 *
 * Forgetting costs more than remembering: a place too many is mended by the janitor, which looks,
 * one too few is a copy that nobody knows of, and a tombstone too few a deleted value that comes
 * back.
 */
#include "tools/larder/recovery/resolve.h"

#include <stdlib.h>
#include <string.h>

#include "common/format/placement.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"

struct resolver {
    struct resolve_options options;
    const char *const *volumes;
    size_t volume_count;
    /* Of the key at hand: */
    struct place *ranked;       /* a place on each volume, in the order of placement */
    size_t *ranks;              /* where each volume stands there */
    const struct record *known; /* NULL: nothing is */
    bool recreated;             /* a version 0 came after `known`, of a key that was gone by then */
};

/* The copies of one generation, in the order of placement; part of a group's row of files. */
struct version {
    const struct scan_file *files;
    size_t count;
};

struct resolver *resolver_new(const struct resolve_options *options)
{
    struct resolver *resolver = calloc(1, sizeof *resolver);
    if (!resolver)
        return NULL;
    resolver->options = *options;
    resolver->volumes = inventory_volumes(options->inventory, &resolver->volume_count);
    resolver->ranked = calloc(resolver->volume_count + 1, sizeof *resolver->ranked);
    resolver->ranks = calloc(resolver->volume_count + 1, sizeof *resolver->ranks);
    if (resolver->ranked && resolver->ranks)
        return resolver;
    resolver_free(resolver);
    return NULL;
}

void resolver_free(struct resolver *resolver)
{
    if (!resolver)
        return;
    free(resolver->ranked);
    free(resolver->ranks);
    free(resolver);
}

static enum status rank_volumes(struct resolver *resolver, const struct key *key)
{
    enum status st = placement_rank(key, resolver->volumes, resolver->volume_count,
                                    resolver->options.subvolumes, resolver->ranked);
    for (size_t i = 0; i < resolver->volume_count && !st; i++)
        resolver->ranks[resolver->ranked[i].volume] = i;
    return st;
}

/* Newer generations first, then in the order of placement; of one volume the disk that placement
 * wants, then by name. */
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
    int order = (strcmp(x->place, wanted) != 0) - (strcmp(y->place, wanted) != 0);
    if (order == 0)
        order = strcmp(x->place, y->place);
    return order ? order : (int)x->naming - (int)y->naming;
}

/* --- which content --- */

/* Whether the file is whole, as far as a listing tells; its bytes are for `verify --deep`. */
static bool is_intact(const struct scan_file *file)
{
    return file->has_expected ? file->expected == file->size : file->size > 0;
}

/* How much speaks for what a copy says. */
struct votes {
    bool is_known;   /* what a client was told outweighs any number of copies */
    bool has_md5;    /* a plain server cannot tell more than the size */
    size_t replicas; /* that say the same */
    uint64_t newest; /* of them: a copy that was left behind on a volume which was away is older */
};

static bool is_better(const struct votes *a, const struct votes *b)
{
    if (a->is_known != b->is_known)
        return a->is_known;
    if (a->has_md5 != b->has_md5)
        return a->has_md5;
    if (a->replicas != b->replicas)
        return a->replicas > b->replicas;
    return a->newest > b->newest;
}

/* The copy whose content is taken, of a version that has a sound one. Copies stand in the order of
 * placement, so a full tie goes to that. `known` is the MD5 that an earlier index has of it, or "".
 */
static const struct scan_file *vote(const struct version *version, const char *known)
{
    const struct scan_file *best = NULL;
    struct votes most = {0};
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        struct votes votes = {.has_md5 = file->md5[0],
                              .is_known = file->md5[0] && strcmp(file->md5, known) == 0};
        if (!is_intact(file))
            continue;
        for (size_t j = 0; j < version->count; j++) {
            const struct scan_file *other = &version->files[j];
            if (!is_intact(other) || !scan_files_match(other, file))
                continue;
            votes.replicas++;
            votes.newest = other->created > votes.newest ? other->created : votes.newest;
        }
        if (!best || is_better(&votes, &most)) {
            best = file;
            most = votes;
        }
    }
    return best;
}

/* A copy without an MD5 is judged by its size alone. */
static bool matches(const struct scan_file *file, const struct scan_file *chosen)
{
    return is_intact(file) && file->size == chosen->size &&
           (!chosen->md5[0] || !file->md5[0] || strcmp(file->md5, chosen->md5) == 0);
}

/* True for a copy that is whole, and says another thing. */
static bool contradicts(const struct scan_file *file, const struct scan_file *chosen)
{
    return is_intact(file) && !matches(file, chosen) && (file->md5[0] || !chosen->md5[0]);
}

/* --- generation 0 --- */

/* Allowance for volumes whose clocks are behind the master's. At worst it brings back what was
 * written so shortly before the backup, and deleted with no volume having taken the tombstone; too
 * small a one loses a value that was acknowledged. Clocks that are kept at all differ by less. */
enum { CLOCK_SKEW_MS = 10 * 1000 };

/* Generation 0 is given again to a key of which nothing is left in the index. So a record of an
 * earlier index may speak of another version 0 than the one that is on the volumes; only the time
 * at which files were made tells them apart. */
static bool is_newer(const struct scan_file *file, uint64_t made_ms)
{
    return file->created + CLOCK_SKEW_MS > made_ms;
}

/* True where a version 0 of the key came after the earlier index. A tombstone on any volume says
 * that something was left of the key. */
static bool was_recreated(const struct resolver *resolver, const struct scan_group *group)
{
    uint64_t made_ms = resolver->options.made_ms;
    if (!resolver->known || !made_ms || group->tombstones.count)
        return false;
    for (size_t i = 0; i < group->files.count; i++)
        if (group->files.items[i].generation == 0 && is_newer(&group->files.items[i], made_ms))
            return true;
    return false;
}

/* Whether the earlier index shows this very version, and no other of its number: one copy that is
 * as old as that index says so of all, as the others were made of it. */
static bool is_known(const struct resolver *resolver, const struct version *version)
{
    uint64_t generation = version->files[0].generation;
    if (!info_is_visible(resolver->known) || resolver->known->generation != generation)
        return false;
    for (size_t i = 0; i < version->count && resolver->recreated && generation == 0; i++)
        if (!is_newer(&version->files[i], resolver->options.made_ms))
            return true;
    return !resolver->recreated || generation > 0;
}

/* --- which version --- */

/* Deleted or replaced, as far as is known. */
static bool is_obsolete(const struct resolver *resolver, const struct record *record,
                        uint64_t generation)
{
    if (resolver->recreated && generation == 0)
        return false;
    if (record->has_tombstone && generation <= record->tombstone)
        return true;
    return info_is_visible(resolver->known) && generation < resolver->known->generation;
}

/* The version that readers should see, of those that are not past; count 0: none. A PUT is
 * acknowledged when its copies are synced, so a newest version without one sound copy was none yet,
 * or its disks failed. */
static struct version choose_version(const struct resolver *resolver, const struct scan_list *files,
                                     struct resolution *resolution)
{
    struct version newest = {files->items, 0};
    struct version version;
    for (size_t start = 0; start < files->count; start += version.count) {
        bool any_intact = false;
        version = (struct version){files->items + start, 0};
        while (start + version.count < files->count &&
               version.files[version.count].generation == version.files[0].generation)
            any_intact = is_intact(&version.files[version.count++]) || any_intact;
        if (is_obsolete(resolver, &resolution->record, version.files[0].generation))
            continue;
        if (any_intact) {
            resolution->fell_back = newest.count > 0;
            return version;
        }
        if (newest.count == 0)
            newest = version;
    }
    resolution->none_is_sound = newest.count > 0;
    return newest;
}

/* What the record says of the version; its places are take_files()'. An UNLINK is acknowledged when
 * the index has it; a volume that was down then missed it. So one copy that knows of it is enough.
 * Returns the copy that all good ones are like. */
static const struct scan_file *apply_version(const struct resolver *resolver,
                                             const struct version *version,
                                             struct resolution *resolution)
{
    struct record *record = &resolution->record;
    const struct record *known = is_known(resolver, version) ? resolver->known : NULL;
    const struct scan_file *chosen = version->files;
    size_t mkv_names = 0, larder_names = 0;
    if (!resolution->none_is_sound)
        chosen = vote(version, known ? known->md5 : "");
    bool is_unlinked = known && known->state == KEY_UNLINKED;
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        is_unlinked = is_unlinked || file->unlinked;
        resolution->conflict = resolution->conflict || contradicts(file, chosen);
        mkv_names += matches(file, chosen) && file->naming == NAMING_MKV;
        larder_names += matches(file, chosen) && file->naming == NAMING_LARDER;
    }
    record->state = is_unlinked ? KEY_UNLINKED : KEY_LIVE;
    record->generation = chosen->generation;
    record->naming = resolution->none_is_sound  ? chosen->naming
                     : mkv_names > larder_names ? NAMING_MKV
                                                : NAMING_LARDER;
    /* A key that was deleted and written again can reach the same generation and MD5 with other
     * metadata. Only a copy that is older than the index rules that out. */
    resolution->reread = chosen->md5[0] && info_is_visible(resolver->known);
    for (size_t i = 0; i < version->count; i++)
        resolution->reread &= is_newer(&version->files[i], resolver->options.made_ms);
    const char *md5 = chosen->md5[0] || !known ? chosen->md5 : known->md5;
    memcpy(record->md5, md5, strlen(md5) + 1);
    return chosen;
}

/* Good copies of the version become places, in their order, all else garbage. Two disks of one
 * volume are lost together: they count as one copy. `chosen` NULL: there is no version. */
static enum status assign_files(const struct resolver *resolver, const struct scan_list *files,
                                const struct scan_file *chosen, struct resolution *resolution)
{
    struct record *record = &resolution->record;
    bool none_is_sound = resolution->none_is_sound;
    enum status st = ST_OK;
    size_t volumes = 0, last = SIZE_MAX;
    for (size_t i = 0; i < files->count && !st; i++) {
        const struct scan_file *file = &files->items[i];
        bool is_replica = chosen && file->generation == chosen->generation;
        bool is_good = is_replica && (none_is_sound || matches(file, chosen));
        resolution->damaged += is_replica && (none_is_sound || !is_good);
        bool is_place = is_good && file->naming == record->naming;
        if (is_place) {
            volumes += file->volume != last; /* copies of one volume stand together */
            last = file->volume;
        }
        if (is_place && record->place_count < RECORD_COPIES_MAX)
            st = record_add_place(record, file->place);
        else if (!none_is_sound || is_obsolete(resolver, record, file->generation))
            st = record_add_garbage(record, file->generation, file->naming, file->place);
    }
    record->few_copies = chosen && (none_is_sound || volumes < resolver->options.replicas);
    return st;
}

/* --- tombstones --- */

/* The highest counts; every volume that keeps one is remembered, so that the janitor can have it
 * dropped. */
static enum status apply_tombstones(const struct resolver *resolver, const struct scan_list *list,
                                    struct record *record)
{
    enum status st = ST_OK;
    bool had_tombstone = resolver->known && resolver->known->has_tombstone;
    record->has_tombstone = list->count || had_tombstone;
    record->tombstone = had_tombstone ? resolver->known->tombstone : 0;
    for (size_t i = 0; i < list->count && !st; i++) {
        if (list->items[i].generation > record->tombstone)
            record->tombstone = list->items[i].generation;
        st = record_add_holder(record, list->items[i].place);
    }
    return st;
}

/* No version is to be seen. What is left of older ones than the earlier index shows needs a
 * tombstone until it is gone; a tombstone that speaks of nothing is none. */
static void set_absent(const struct resolver *resolver, struct record *record)
{
    if (!record->has_tombstone && record->garbage.count && info_is_visible(resolver->known)) {
        record->has_tombstone = true;
        record->tombstone = resolver->known->generation;
    }
    if (record->garbage.count + record->holder_count == 0)
        record->has_tombstone = false;
    record->state = record->has_tombstone ? KEY_DELETED : KEY_ABSENT;
}

static bool is_deleted(const struct scan_group *group, uint64_t generation)
{
    for (size_t i = 0; i < group->tombstones.count; i++)
        if (group->tombstones.items[i].generation >= generation)
            return true;
    return false;
}

/* True where a version in quarantine is newer than the one that the record has come to, or where
 * that has none, and nothing tells that it was deleted. What is laid aside stays there for people
 * to look at, also when its key is overwritten or deleted afterwards: so an older version counts
 * for nothing, nor does one that a tombstone covers. */
static bool is_quarantined(const struct scan_group *group, const struct record *known,
                           const struct record *record)
{
    size_t count = group->quarantined.count;
    uint64_t generation = count ? group->quarantined.items[count - 1].generation : 0;
    if (!count || is_deleted(group, generation) ||
        (known && known->has_tombstone && known->tombstone >= generation))
        return false;
    if (info_is_visible(record))
        return generation > record->generation;
    return !info_is_visible(known) || generation >= known->generation;
}

/* --- where nobody looked --- */

static bool is_excluded(const struct resolver *resolver, const char *place)
{
    return inventory_excludes(resolver->options.inventory, place);
}

/* A deleted key may have a copy there. Without this a volume that was left out would bring the
 * deleted value back at the next rebuild. */
static enum status add_excluded_garbage(const struct resolver *resolver, const struct key *key,
                                        struct record *record)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < resolver->volume_count && record->has_tombstone && !st; i++) {
        const char *place = resolver->ranked[i].name;
        if (!is_excluded(resolver, place))
            continue;
        st = record_add_garbage(record, record->tombstone, NAMING_LARDER, place);
        /* Old namings exist of the first generation only; a place keeps one entry a generation. */
        if (!st && record->tombstone > 0 && !name_same(key))
            st = record_add_garbage(record, 0, NAMING_MKV, place);
    }
    return st;
}

/* What the earlier index says of such places: copies of the version that is to be seen stay places,
 * all others are garbage. Its garbage of that version is a copy by now, or was one that was being
 * made (resolve.h). Holders become `maybe`: they were that at the time. */
static enum status keep_excluded(const struct resolver *resolver, const struct record *known,
                                 struct record *record)
{
    enum status st = ST_OK;
    bool visible = info_is_visible(record);
    for (size_t i = 0; i < known->place_count && info_is_visible(known) && !st; i++) {
        const char *place = known->places[i];
        if (!is_excluded(resolver, place))
            continue;
        if (!visible || record->generation != known->generation)
            st = record_add_garbage(record, known->generation, known->naming, place);
        else if (!record_has_place(record, place))
            st = record_add_place(record, place);
    }
    for (size_t i = 0; i < known->garbage.count && !st; i++) {
        const struct copy *copy = &known->garbage.list[i];
        if (is_excluded(resolver, copy->place) &&
            !(visible && copy->generation == record->generation))
            st = record_add_garbage(record, copy->generation, copy->naming, copy->place);
    }
    for (size_t i = 0; i < known->holder_count + known->maybe_count && !st; i++) {
        const char *place =
            i < known->holder_count ? known->holders[i] : known->maybes[i - known->holder_count];
        if (is_excluded(resolver, place))
            st = record_add_maybe(record, place);
    }
    return st;
}

/* --- what has become of it --- */

/* In any order: that is placement's, and may have changed without any copy moving. */
static bool same_places(const struct record *a, const struct record *b)
{
    if (a->place_count != b->place_count)
        return false;
    for (size_t i = 0; i < a->place_count; i++)
        if (!record_has_place(b, a->places[i]))
            return false;
    return true;
}

static bool has_work(const struct record *record)
{
    return record->garbage.count || record->holder_count || record->maybe_count ||
           record->has_tombstone || record->few_copies || record->suspect;
}

/* The gravest change names it: a key that has a newer version mostly has its copies elsewhere, too.
 * Both namings of a first version may give the same path: then it does not matter which is said. */
static enum resolve_end classify_change(const struct key *key, const struct record *known,
                                        const struct record *record)
{
    bool same_names =
        record->naming == known->naming || (record->generation == 0 && name_same(key));
    if (info_is_visible(record) && !info_is_visible(known))
        return RESOLVE_NEW;
    if (!info_is_visible(record) && info_is_visible(known))
        return RESOLVE_DELETED;
    if (record->generation != known->generation)
        return RESOLVE_VERSION;
    if (record->state == KEY_UNLINKED && known->state == KEY_LIVE)
        return RESOLVE_HIDDEN;
    if (!same_places(known, record) || !same_names || strcmp(record->md5, known->md5) != 0)
        return RESOLVE_MOVED;
    return has_work(known) || has_work(record) || known->state != record->state ? RESOLVE_WORK
                                                                                : RESOLVE_SAME;
}

/* The choice was made as if all places had been looked at; now what the earlier index knows of
 * those that were not is put back into it, and only then the two are compared. A key that was
 * there, and of which nothing was found, is not said to be deleted where not everything was looked
 * at: that would be to delete it, should a copy be there. */
static enum status merge_known(const struct resolver *resolver, const struct scan_group *group,
                               const struct record *known, struct resolution *resolution)
{
    struct record *record = &resolution->record;
    bool is_gone = info_is_visible(known) && !info_is_visible(record);
    bool in_doubt = inventory_has_exclusions(resolver->options.inventory) &&
                    !is_deleted(group, known->generation);
    resolution->end = RESOLVE_KEPT;
    if (is_gone && (resolution->laid_aside || in_doubt))
        return ST_OK;
    enum status st = keep_excluded(resolver, known, record);
    /* An absent record is not stored, and its work would be lost with it. */
    if (!st && record->state == KEY_ABSENT && has_work(record))
        record_move(record, KEY_PENDING);
    resolution->end = classify_change(&group->key, known, record);
    return st;
}

/* Tombstones first: they decide which files count. */
enum status resolve(struct resolver *resolver, struct scan_group *group, const struct record *known,
                    struct resolution *resolution)
{
    struct record *record = &resolution->record;
    const struct scan_file *chosen = NULL;
    memset(resolution, 0, sizeof *resolution);
    record_init(record);
    resolver->known = known;
    resolver->recreated = was_recreated(resolver, group);
    enum status st = rank_volumes(resolver, &group->key);
    if (!st)
        st = apply_tombstones(resolver, &group->tombstones, record);
    if (st)
        return st;
    if (group->files.count)
        qsort_r(group->files.items, group->files.count, sizeof *group->files.items, compare_files,
                resolver);
    struct version version = choose_version(resolver, &group->files, resolution);
    if (version.count)
        chosen = apply_version(resolver, &version, resolution);
    st = assign_files(resolver, &group->files, chosen, resolution);
    if (chosen && chosen->generation == 0)
        record->has_tombstone = false; /* one of `known`, of which nothing was left since */
    if (!st)
        st = add_excluded_garbage(resolver, &group->key, record);
    if (!st && !chosen)
        set_absent(resolver, record);
    resolution->laid_aside = is_quarantined(group, known, record);
    return st || !known ? st : merge_known(resolver, group, known, resolution);
}
