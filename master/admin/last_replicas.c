/* Checks whether each key would survive without the leaving volumes; see last_replicas.h. */
#include "master/admin/last_replicas.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/hashes/block_digest.h"
#include "common/base/lock.h"
#include "common/format/erasure/form.h"
#include "common/format/index_keys.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/census/replica_counts.h"
#include "master/replicas/evidence.h"
#include "master/volumes/volumes_state.h"

static bool is_leaving(const struct last_replicas *last, const char *location)
{
    for (const char *name = last->leaving; *name; name += strspn(name, ",")) {
        size_t len = strcspn(name, ",");
        if (!strncmp(location, name, len) && (!location[len] || location[len] == '/'))
            return true;
        name += len;
    }
    return false;
}

static bool has_leaving_replica(const struct last_replicas *last, const struct record *rec)
{
    for (size_t i = 0; i < rec->location_count; i++)
        if (is_leaving(last, rec->locations[i]))
            return true;
    return false;
}

/*
 * What the leaving volumes hold of an object: no useful file, only files that cannot be read now,
 * or at least one that can.
 */
enum holding { HOLDS_NONE, HOLDS_UNREADABLE, HOLDS_READABLE };

/* Returns what `holding` becomes if the leaving volumes also have a file at `location`. */
static enum holding with_file(enum holding holding, struct volumes *volumes, const char *location)
{
    return holding == HOLDS_READABLE || volume_readable(volumes_state(volumes, location))
               ? HOLDS_READABLE
               : HOLDS_UNREADABLE;
}

uint64_t last_replicas_existing(struct volumes *volumes, const struct record *rec)
{
    uint64_t files = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < rec->location_count; i++) {
        const char *disk;
        const struct volume *volume = volumes_by_location(volumes, rec->locations[i], &disk);
        if (!volume || volume->facts.removed)
            continue;
        const struct subvolume_report *report = volumes_disk_report(volume, disk);
        if (!(rec->bad.missing & file_bit(i)) || (report && report->quarantined))
            files |= file_bit(i);
    }
    return files;
}

static bool may_have_block_checksums(const struct master *master, const struct key *key,
                                     const struct record *rec)
{
    SCOPED_BUF text = {};
    struct meta meta;
    return !index_get_meta(master->index, key, rec, &text, &meta) &&
           meta.stored_size > CHECKSUMS_ABOVE;
}

/* Returns a bit for each corrupt or quarantined file that the object needs because too few files
 * are intact. Such files are useful in two cases: a repair can use them if there is one file more
 * than the minimum, and a read can use them if they have block checksums. */
static uint64_t needed_bad_files(const struct master *master, const struct key *key,
                                 const struct record *rec)
{
    uint64_t good = ~record_bad_bits(rec);
    if (form_is_readable(rec->labels, rec->location_count, good))
        return 0;

    uint64_t bad = last_replicas_existing(master->volumes, rec) & ~good;
    unsigned strength = form_strength(rec->labels, rec->location_count, good | bad);
    bool is_useful = strength > 1 || (strength && may_have_block_checksums(master, key, rec));
    return is_useful ? bad : 0;
}

/* Returns whether the leaving volumes hold a useful file of the object, and whether it is readable.
 * A surplus replica on the garbage list also counts, because it may be the only replica left. */
static enum holding leaving_holding(const struct last_replicas *last, struct volumes *volumes,
                                    const struct record *rec, uint64_t needed_bad)
{
    enum holding holding = HOLDS_NONE;
    uint64_t useful = ~record_bad_bits(rec) | needed_bad;
    for (size_t i = 0; i < rec->location_count; i++)
        if (is_leaving(last, rec->locations[i]) && useful >> i & 1)
            holding = with_file(holding, volumes, rec->locations[i]);

    for (size_t i = 0; rec->location_count && i < rec->garbage.count; i++) {
        const struct garbage_entry *file = &rec->garbage.list[i];
        if (file->generation == rec->generation && is_leaving(last, file->location))
            holding = with_file(holding, volumes, file->location);
    }
    return holding;
}

/* Counts the key in `last` if its object would be unreadable without the leaving volumes. If the
 * leaving replica can still be copied, replicas on draining volumes are ignored, because another
 * command may be removing those volumes at the same time. */
static void count_record(struct last_replicas *last, struct volumes *volumes,
                         const struct record *rec, uint64_t needed_bad)
{
    enum holding holding = leaving_holding(last, volumes, rec, needed_bad);
    if (holding == HOLDS_NONE || record_is_acknowledged_loss(rec))
        return;

    /* Find the files that would stay. */
    struct replica_counts counts =
        count_replicas(volumes, (const char *const *)rec->locations, rec->location_count, rec);
    uint64_t staying = 0;
    for (size_t i = 0; i < rec->location_count; i++) {
        const char *location = rec->locations[i];
        bool stays = !is_leaving(last, location) && volumes_has_responded(volumes, location) &&
                     (holding == HOLDS_UNREADABLE || volumes_keeps(volumes, location));
        staying |= (uint64_t)stays << i;
    }

    /*
     * The object survives if the staying files can be read. If one of the files is assumed to be
     * missing, and it is not known which, the object needs one file to spare.
     */
    unsigned strength =
        form_strength(rec->labels, rec->location_count, counts.candidates & staying);
    if (strength > (replica_counts_hide_loss(&counts) ? 1U : 0))
        return;

    last->readable += holding == HOLDS_READABLE;
    last->unreadable += holding == HOLDS_UNREADABLE;
}

/* Reads `rec` again, together with the key's work entry. Leaves `rec` unchanged if the object has
 * been replaced or deleted since the scan began. */
static enum status add_work(const struct master *master, const struct key *key, struct record *rec)
{
    struct record now;
    enum status st = index_get_all(master->index, key, &now);
    bool is_same = !st && now.location_count && now.generation == rec->generation;
    if (is_same) {
        record_free(rec);
        *rec = now;
    } else {
        record_free(&now);
    }
    return st;
}

/* A key can have both a record and a work entry, but must be counted only once. It is counted at
 * its record if the record names a leaving volume, and otherwise at its work entry. */
enum status last_replicas_add(struct last_replicas *last, const struct master *master,
                              const char *name, size_t len, const char *value, size_t value_len)
{
    size_t prefix = strlen(INDEX_WORK);
    bool is_work = len > prefix && memcmp(name, INDEX_WORK, prefix) == 0;
    if (!is_work && name[0] != '/')
        return ST_OK;

    struct key key;
    SCOPED_RECORD rec = {};
    size_t skip = is_work ? prefix : 0;
    bool has_key = !key_from_bytes(&key, name + skip, len - skip);

    enum status st = ST_OK;
    if (!is_work)
        st = record_decode(&rec, value, value_len, NULL, 0);
    else if (has_key)
        st = index_get_all(master->index, &key, &rec);

    /* A record counts if it names a leaving volume, and a work entry counts if the record does
     * not. */
    bool counts = !st && has_leaving_replica(last, &rec) != is_work;
    if (counts && !is_work && has_key && index_may_be_suspect(master->index, &key))
        st = add_work(master, &key, &rec);
    if (counts)
        count_record(last, master->volumes, &rec,
                     has_key ? needed_bad_files(master, &key, &rec) : 0);
    return st;
}
