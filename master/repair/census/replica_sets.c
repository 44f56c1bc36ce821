/*
 * Counts keys in a table of their sets of replica locations. See replica_sets.h.
 *
 * Each location gets a number. A set is a sorted list of those numbers, with the verdict that
 * replica_counts.h gives for it. The sets lie one after another in one array, and a hash table
 * holds their offsets. replica_sets_update() judges only those sets again that have a location
 * whose condition has changed.
 */
#include "master/repair/census/replica_sets.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/format/erasure/form.h"
#include "common/format/objects/record.h"
#include "master/index/cache/intern.h"
#include "master/repair/census/replica_counts.h"
#include "master/volumes/volumes.h"

enum { SLOTS_MIN = 64 };

struct known_location {
    struct location_condition condition; /* As of the last update, or when it was first seen. */
    uint16_t merged_into; /* The location that stands for this one, which may be itself. */
    bool changed;         /* The last update found a different condition. */
};

/* A compact form of struct object_count (replica_counts.h), which applies to every key of a set. */
struct verdict {
    uint8_t intact, volumes, disks, zones;
    bool doubtful : 1, crowded : 1, coded : 1, lacking : 1;
};

struct set {
    uint32_t keys[KEY_KINDS]; /* The number of keys that have this set. */
    struct verdict verdict;
    /* The remaining members identify the set. */
    uint8_t count; /* The number of members, which is one for each file. */
    bool suspect;
    /* In each member, bit 0 is set if the file is bad, the next 16 bits are the location's number,
     * and the bits from LABEL_SHIFT on are the file's label (pack_label()). */
    uint32_t members[];
};

enum { LABEL_SHIFT = 17 };

static uint32_t pack_label(struct label label)
{
    return (uint32_t)(label.code.data << 8 | label.code.parity << 4 | label.number) << LABEL_SHIFT;
}

static struct label label_of(uint32_t member)
{
    uint32_t bits = member >> LABEL_SHIFT;
    return (struct label){{bits >> 8 & 15, bits >> 4 & 15}, bits & 15};
}

/* Space for a set of any size. */
union any_set {
    struct set set;
    char bytes[sizeof(struct set) + RECORD_REPLICAS_MAX * sizeof(uint32_t)];
};

struct set_table {
    char *sets;
    size_t used, capacity; /* In bytes. */
    uint32_t *slots;       /* The offset of a set plus 1, or 0. At most half are in use. */
    size_t count, slot_count;
};

struct replica_sets {
    struct volumes *volumes;
    unsigned wanted;
    size_t max_bytes;
    uint64_t sweeps; /* redundancy_sweep_fingerprint() when the table was created. */
    struct intern *names;
    struct known_location *locations; /* Location N is at index N - 1. */
    size_t location_count, location_capacity;
    struct set_table table;
    bool merged;    /* Disks in the same condition are merged. */
    bool forgotten; /* Some keys are not in the table. */
};

/* --- The hash table --- */

static size_t size_of(const struct set *set)
{
    return sizeof *set + set->count * sizeof *set->members;
}

static struct set *set_at(const struct set_table *table, size_t offset)
{
    return (struct set *)(void *)(table->sets + offset);
}

/* Returns the slot that has a set equal to `set`, or the empty slot where it belongs. */
static uint32_t *slot_of(const struct set_table *table, const struct set *set)
{
    size_t len = set->count * sizeof *set->members;
    for (uint64_t at = hash_bytes(set->suspect, (const char *)set->members, len);; at++) {
        uint32_t *slot = &table->slots[at & (table->slot_count - 1)];
        const struct set *other = *slot ? set_at(table, *slot - 1) : NULL;
        if (!other || (other->count == set->count && other->suspect == set->suspect &&
                       memcmp(other->members, set->members, len) == 0))
            return slot;
    }
}

static struct set *table_find(const struct set_table *table, const struct set *set)
{
    uint32_t slot = table->count ? *slot_of(table, set) : 0;
    return slot ? set_at(table, slot - 1) : NULL;
}

static void grow_slots(struct set_table *table)
{
    size_t count = table->slot_count ? 2 * table->slot_count : SLOTS_MIN;
    free(table->slots);
    table->slots = xcalloc(count, sizeof *table->slots);
    table->slot_count = count;
    for (size_t at = 0; at < table->used; at += size_of(set_at(table, at)))
        *slot_of(table, set_at(table, at)) = (uint32_t)at + 1;
}

/* Adds a copy of a new set. Returns NULL if the table is full. */
static struct set *table_add(struct set_table *table, const struct set *set, size_t max_bytes)
{
    size_t size = size_of(set);
    if (table->used + size > max_bytes)
        return NULL;
    if (2 * table->count == table->slot_count)
        grow_slots(table);

    if (!table->sets || table->used + size > table->capacity) {
        size_t capacity = 2 * (table->used + size);
        capacity = capacity < max_bytes ? capacity : max_bytes;
        table->sets = xreallocarray(table->sets, capacity, 1);
        table->capacity = capacity;
    }

    *slot_of(table, set) = (uint32_t)table->used + 1;
    struct set *copy = memcpy(table->sets + table->used, set, size);
    table->used += size;
    table->count++;
    return copy;
}

static void table_free(struct set_table *table)
{
    free(table->sets);
    free(table->slots);
}

/* --- Locations --- */

static struct known_location *location_of(const struct replica_sets *sets, uint32_t member)
{
    return &sets->locations[(uint16_t)(member / 2) - 1];
}

/* Merges the location at index `i` into the first one that is in the same condition. */
static void merge_location(struct replica_sets *sets, size_t i)
{
    size_t first = 0;
    while (sets->locations[first].condition.fingerprint != sets->locations[i].condition.fingerprint)
        first++;
    sets->locations[i].merged_into = (uint16_t)(first + 1);
}

/* Returns the location's number, or 0 if there are too many. */
static uint16_t number_of(struct replica_sets *sets, const char *location)
{
    size_t count = sets->location_count;
    sets->locations =
        grow_list(sets->locations, count, &sets->location_capacity, sizeof *sets->locations);

    uint16_t number = intern_number(sets->names, location);
    if (number > count) {
        sets->locations[sets->location_count++] = (struct known_location){
            .condition = redundancy_condition(sets->volumes, location), .merged_into = number};
        if (sets->merged)
            merge_location(sets, count);
    }
    return number;
}

/* Puts the set into the form in which it is stored: merged and sorted. A set with two replicas on
 * one volume is not merged, because it matters whether they share a disk. */
static void normalize(const struct replica_sets *sets, struct set *set)
{
    bool merges = sets->merged;
    for (size_t i = 0; merges && i < set->count; i++)
        for (size_t j = 0; merges && j < i; j++)
            merges = location_of(sets, set->members[i])->condition.volume !=
                     location_of(sets, set->members[j])->condition.volume;

    for (size_t i = 0; i < set->count; i++) {
        uint32_t member = set->members[i];
        if (merges)
            member = 2U * location_of(sets, member)->merged_into + member % 2 +
                     pack_label(label_of(member));

        /* An insertion sort puts the member in its place. */
        size_t at = i;
        for (; at > 0 && set->members[at - 1] > member; at--)
            set->members[at] = set->members[at - 1];
        set->members[at] = member;
    }
}

/* Merges the disks of each volume, and with them the sets. */
static void merge_sets(struct replica_sets *sets)
{
    struct set_table old = sets->table;
    sets->table = (struct set_table){};
    sets->merged = true;
    for (size_t i = 0; i < sets->location_count; i++)
        merge_location(sets, i);

    for (size_t at = 0; at < old.used; at += size_of(set_at(&old, at))) {
        struct set *set = set_at(&old, at);
        normalize(sets, set);
        struct set *same = table_find(&sets->table, set);
        for (size_t kind = 0; same && kind < KEY_KINDS; kind++)
            sets->forgotten |= ckd_add(&same->keys[kind], same->keys[kind], set->keys[kind]);

        if (!same) {
            const struct set *added = table_add(&sets->table, set, sets->max_bytes);
            sets->forgotten |= !added;
        }
    }

    table_free(&old);
}

/* --- Counting --- */

static struct verdict judge(const struct replica_sets *sets, struct file_list files,
                            const struct record *work)
{
    struct object_count object = count_object(sets->volumes, files, work, sets->wanted);
    return (struct verdict){.intact = (uint8_t)object.available,
                            .volumes = (uint8_t)object.redundancy.volumes,
                            .disks = (uint8_t)object.redundancy.disks,
                            .zones = (uint8_t)object.redundancy.zones,
                            .doubtful = object.doubtful,
                            .crowded = object.crowded,
                            .coded = object.code.data != 0,
                            .lacking = object.lacking};
}

/* Computes the set's verdict, by making up a record that has its locations and bad files. */
static void judge_set(const struct replica_sets *sets, struct set *set)
{
    const char *locations[RECORD_REPLICAS_MAX];
    struct label labels[RECORD_REPLICAS_MAX];
    /* The members already show the doubts that depend on when a key became suspect. */
    struct record work = {.suspect = set->suspect, .since = UINT64_MAX};
    for (size_t i = 0; i < set->count; i++) {
        locations[i] = intern_text(sets->names, (uint16_t)(set->members[i] / 2));
        labels[i] = label_of(set->members[i]);

        /* A set of distinct fragments omits their numbers (set_of()), so any distinct ones will
         * do. */
        if (labels[i].code.data && !labels[i].number)
            labels[i].number = (uint8_t)(i + 1);
        work.bad.missing |= (uint64_t)(set->members[i] % 2) << i;
    }

    set->verdict = judge(sets, (struct file_list){locations, labels, set->count}, &work);
}

static void add_keys(struct census_count *count, struct verdict verdict, uint64_t keys)
{
    struct redundancy found = {verdict.volumes, verdict.disks, verdict.zones};
    count->weakest = count->keys ? redundancy_min(count->weakest, found) : found;
    count->keys += keys;
    count->crowded += verdict.crowded ? keys : 0;
    count->confined += verdict.zones == 1 && !verdict.lacking ? keys : 0;
    count->doubtful += verdict.doubtful ? keys : 0;
    count->coded += verdict.coded ? keys : 0;

    if (verdict.coded && verdict.intact)
        count->coded_below += verdict.lacking ? keys : 0;
    else
        count->replicas[verdict.intact < CENSUS_REPLICAS ? verdict.intact : CENSUS_REPLICAS] +=
            keys;
}

/* Returns true if the files are different fragments of one code. Their numbers then do not
 * matter. */
static bool has_only_distinct_fragments(const struct record_view *view)
{
    return view->location_count && label_is_fragment(view->labels[0]) &&
           form_count(view->labels, view->location_count, ALL_FILES, view->labels[0].code) ==
               view->location_count;
}

/* Returns the key's set, which is created if necessary. Returns NULL if it does not fit. */
static struct set *set_of(struct replica_sets *sets, const struct record_view *view,
                          const struct record *work)
{
    union any_set space;
    struct set *set = &space.set;
    uint64_t suspect_ms = record_suspect_since(work), bad = record_bad_bits(work);
    bool omits_numbers = has_only_distinct_fragments(view);
    *set = (struct set){.count = (uint8_t)view->location_count, .suspect = work->suspect};

    for (size_t i = 0; i < view->location_count; i++) {
        const char *location = view->locations[i];
        uint16_t number = number_of(sets, location);
        if (!number)
            return NULL;
        /* A doubt about all replicas on a disk is part of the location's condition instead. */
        bool doubted = suspect_ms && volumes_in_doubt(sets->volumes, location, suspect_ms) &&
                       !volumes_in_doubt(sets->volumes, location, 0);
        struct label label = {view->labels[i].code, omits_numbers ? 0 : view->labels[i].number};
        set->members[i] = 2U * number + (doubted || bad >> i & 1) + pack_label(label);
    }

    if (!sets->merged && sets->table.used + size_of(set) > sets->max_bytes)
        merge_sets(sets);
    normalize(sets, set);

    struct set *found = table_find(&sets->table, set);
    if (found)
        return found;

    found = table_add(&sets->table, set, sets->max_bytes);
    if (found)
        judge_set(sets, found);
    return found;
}

void replica_sets_add(struct replica_sets *sets, const struct record_view *view,
                      const struct record *work, enum key_kind kind,
                      struct census_count counts[KEY_KINDS])
{
    struct set *set = set_of(sets, view, work);
    if (set)
        set->keys[kind]++;
    if (!set || set->keys[kind] == 0) /* The set did not fit, or its count has overflowed. */
        sets->forgotten = true;

    struct verdict verdict = set ? set->verdict : judge(sets, FILES_OF(view), work);
    add_keys(&counts[kind], verdict, 1);
}

/* Reads the condition of every location. Returns false if merged locations have come to differ. */
static bool read_conditions(struct replica_sets *sets)
{
    for (size_t i = 0; i < sets->location_count; i++) {
        struct known_location *location = &sets->locations[i];
        struct location_condition now =
            redundancy_condition(sets->volumes, intern_text(sets->names, (uint16_t)(i + 1)));
        location->changed = now.fingerprint != location->condition.fingerprint ||
                            now.device != location->condition.device;
        location->condition = now;
        if (now.fingerprint != sets->locations[location->merged_into - 1].condition.fingerprint)
            return false;
    }
    return true;
}

/* Besides a table that has forgotten keys or merged disks that now differ, the end of a sweep
 * prevents an update. It moves the doubt from a replaced disk to the keys that the sweep has
 * flagged, and the table does not know which keys those are. */
bool replica_sets_update(struct replica_sets *sets, struct census_count counts[KEY_KINDS])
{
    if (sets->forgotten)
        return false;
    if (!read_conditions(sets))
        return false;
    if (sets->sweeps != redundancy_sweep_fingerprint(sets->volumes))
        return false;

    for (struct census_count *count = counts; count < counts + KEY_KINDS; count++) {
        count->keys = count->doubtful = count->crowded = count->coded = count->coded_below = 0;
        count->confined = 0;
        memset(count->replicas, 0, sizeof count->replicas);
    }

    for (size_t at = 0; at < sets->table.used; at += size_of(set_at(&sets->table, at))) {
        struct set *set = set_at(&sets->table, at);
        bool changed = false;
        /* Whether fragments are complete also depends on the store's other volumes. */
        for (size_t i = 0; i < set->count; i++)
            changed |=
                location_of(sets, set->members[i])->changed || label_of(set->members[i]).code.data;
        if (changed)
            judge_set(sets, set);

        for (size_t kind = 0; kind < KEY_KINDS; kind++)
            if (set->keys[kind])
                add_keys(&counts[kind], set->verdict, set->keys[kind]);
    }
    return true;
}

struct replica_sets *replica_sets_new(struct volumes *volumes, unsigned wanted, size_t max_bytes)
{
    struct replica_sets *sets = xmalloc(sizeof *sets);
    *sets = (struct replica_sets){.volumes = volumes,
                                  .wanted = wanted,
                                  .max_bytes = max_bytes,
                                  .sweeps = redundancy_sweep_fingerprint(volumes),
                                  .names = intern_new()};
    return sets;
}

void replica_sets_free(struct replica_sets *sets)
{
    if (!sets)
        return;

    table_free(&sets->table);
    free(sets->locations);
    intern_free(sets->names);
    free(sets);
}
